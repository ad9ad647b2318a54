"""`run --doctor`."""

import argparse

from ..cluster.directory.layout import FormattedCluster


def after_command(formatted: FormattedCluster, arguments: argparse.Namespace, code: int) -> int:
    """Return the exit code of `run`, whose command has ended with `code`."""
    return code
