"""Divides the file descriptors of a process, so that the shares of a node add up to less than its limit."""

from __future__ import annotations

import resource
from contextlib import suppress
from typing import NamedTuple

CEILING = 65_536  # a process does not raise its limit beyond this
OWN = 64  # for the event loop, the node's own log files, jobs, and the connections between nodes
NATIVE = 1_024  # left for the connections of native clients, or an eighth if that is less
METRICS_DESCRIPTORS = 64  # of the share of Kafka clients: for the connections of scrapers, and a client of the cluster
LEAST_SHARE = 16

MAX_OPEN_FILES = 4_096
"""The files that a node keeps open. It opens the others when it needs them."""


class DescriptorBudget(NamedTuple):
    """The shares of one node."""

    files: int  # open files; flushes and deleted files may need as many descriptors again
    connections: int  # of Kafka clients


def descriptor_budget(sharers: int = 1) -> DescriptorBudget:
    """Return the shares of a node that has an equal part of this process with `sharers` - 1 others."""
    usable = raise_descriptor_limit() // sharers - OWN
    files = max(LEAST_SHARE, min(MAX_OPEN_FILES, usable // 5))
    return DescriptorBudget(files, max(LEAST_SHARE, usable - min(NATIVE, usable // 8) - 2 * files))


def descriptor_limit() -> int:
    """Return how many descriptors this process may have now."""
    soft = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return CEILING if soft == resource.RLIM_INFINITY else soft


def raise_descriptor_limit() -> int:
    """Raise the limit of this process as far as the system allows, and return it."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    wanted = CEILING if hard == resource.RLIM_INFINITY else min(hard, CEILING)
    while wanted > descriptor_limit():  # macOS reports "unlimited", but refuses more than kern.maxfilesperproc
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
        wanted //= 2
    return descriptor_limit()
