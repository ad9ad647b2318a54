"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..secure import KINDS, USER, SecureReport, measure, run

__all__ = ["KINDS", "USER", "SecureReport", "measure", "run"]
