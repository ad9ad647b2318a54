"""Finds the cluster of a data directory, without importing the code that starts or runs nodes."""

from pathlib import Path

from .layout import ClusterRefused, FormattedCluster, read_formatted
from .process_registry import living, supervisor_of


def existing(directory: Path) -> FormattedCluster:
    """Return the cluster in this data directory, running or not. Raises ClusterRefused if there is none."""
    formatted = read_formatted(directory)
    if formatted is None:
        raise ClusterRefused(
            f"there is no cluster in {directory.absolute()}: start one with `barnabas up`, or say where it is with "
            "--data or --bootstrap."
        )
    return formatted


def find(directory: Path) -> FormattedCluster:
    """Return the cluster that runs from this data directory. Raises ClusterRefused if none is running."""
    formatted = existing(directory)
    if not living(directory.absolute()) and supervisor_of(directory.absolute()) is None:
        raise ClusterRefused(
            f"the cluster in {directory.absolute()} is not running: start it with `barnabas up --data {directory}`."
        )
    return formatted
