"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..metrics import PROBED_SCRAPES, MetricsReport, measure, run

__all__ = ["PROBED_SCRAPES", "MetricsReport", "measure", "run"]
