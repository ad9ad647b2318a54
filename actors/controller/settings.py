"""The configuration of a controller, and the description of its state."""

from __future__ import annotations

import msgspec

USUAL_REPLICATION = 3  # of topics, if nobody sets it and there are so many brokers


class ControllerConfig(msgspec.Struct, frozen=True):
    """The configuration of a controller."""

    id: int
    cluster_id: str
    session_ms: int = 3000
    heartbeat_ms: int = 250
    snapshot_records: int = 20_000  # the number of metadata records between two snapshots
    default_partitions: int = 1
    default_replication: int = 1
    default_configs: dict[str, str] = {}
    internal_configs: dict[str, str] = {}  # configs of internal topics, which replace those in `internal_topics`
    static_configs: dict[str, str] = {}  # the broker configs in the cluster file
    first_level: int = 1  # the cluster level of a new cluster
    wanted_level: int = 1  # the controller raises the cluster level to this one as soon as all nodes know it
    grown_min_insync: int | None = None  # the default when there are enough brokers; None: the defaults do not grow


class ControllerDescription(msgspec.Struct, frozen=True):
    """The state of a controller for dashboards and tests."""

    id: int
    active: bool
    epoch: int
    leader: int  # the id of the quorum's leader; -1: not known
    applied: int  # the offset up to which it has applied the metadata log
    waiting: int  # the length of its write queue
