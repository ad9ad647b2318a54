"""Topics for single tests: each has a name that no other test has."""

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from ..actors.errors import ErrorCode
from ..client import Admin
from ..client.arguments import ConfigValue
from ..client.errors import BarnabasError, UnknownTopic
from ..cluster.cluster import Cluster
from ..cluster.launch.readiness import await_metadata


@contextmanager
def temporary_topic(
    cluster: Cluster, partitions: int = -1, replication: int = -1, configs: Mapping[str, ConfigValue] | None = None
) -> Iterator[str]:
    """Create a topic with a unique name, and delete it at the end. -1 means the cluster's default."""
    name = unique_name("test")
    cluster.create_topic(name, partitions, replication, configs)
    try:
        yield name
    finally:
        with unless_gone_or_kept():
            cluster.delete_topic(name)


@contextmanager
def unless_gone_or_kept() -> Iterator[None]:
    """Let the deletion of a topic fail if the test has deleted it, or if `delete.topic.enable` is false."""
    try:
        yield
    except BarnabasError as error:
        if not isinstance(error, UnknownTopic) and error.code is not ErrorCode.POLICY_VIOLATION:
            raise


def unique_name(test: str) -> str:
    """Return a valid topic name that begins like the name of the test. It is unique even if tests seed `random`."""
    return "-".join([*re.findall(r"[A-Za-z0-9]+", test[:60]), os.urandom(6).hex()])


def create_on_all_replicas(
    admin: Admin,
    name: str,
    partitions: int = -1,
    replication: int = -1,
    configs: Mapping[str, ConfigValue] | None = None,
) -> None:
    """Create a topic, and wait until each broker knows it."""
    admin.create_topic(name, partitions, replication, configs)
    await_metadata(admin)
