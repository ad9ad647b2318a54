"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..registry import CONNECTIONS, STRIDE, LookUps, RegistryReport, measure, run

__all__ = ["CONNECTIONS", "STRIDE", "LookUps", "RegistryReport", "measure", "run"]
