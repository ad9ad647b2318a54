"""Keeps names of release 0.1.0 at this path. New code imports them from where they are defined."""

from .messages.admin import ConfigEntry, ConfigSource, ConfigSynonym, PartitionOutcome, Reassignment
from .messages.admin import LogDescription as LogPicture

__all__ = ["ConfigEntry", "ConfigSource", "ConfigSynonym", "LogPicture", "PartitionOutcome", "Reassignment"]
