"""The blocking admin client: changes and describes topics, configs, partitions, brokers and groups."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import TracebackType
from typing import Self

from ..actors.messages.admin import (
    ConfigEntry,
    ControllersProbed,
    InvalidCertificate,
    LogDescription,
    PartitionOutcome,
    QuorumDescribed,
    Reassignment,
)
from ..actors.messages.describe_cluster import Described, TopicDescription
from ..actors.messages.envelope import Partition, TopicId
from .admin_groups import AdminGroups
from .admin_security import AdminSecurity
from .admin_transactions import AdminTransactions
from .arguments import ConfigValue
from .internals.admin_core import broker_name, config_changes
from .internals.core import wait_for_steps
from .internals.quorum_core import QuorumCore
from .internals.signatures import checked


@checked()
class Admin(AdminGroups, AdminTransactions, AdminSecurity, QuorumCore):
    """The blocking admin client. Several threads may share one. After a fork the child process needs a new one.

    `bootstrap` lists the first brokers to contact: "host:port,host:port", or a sequence of these. `access` is the
    access file for a secure cluster (default: $BARNABAS_ACCESS); it has addresses too. `runtime` replaces the client's
    I/O thread in tests. A `with` statement closes the client. `AsyncAdmin` is the same for asyncio.

    Timeouts are in seconds, and apply to each request of a call. Besides the exceptions that a method names, it may
    raise NoBrokers, OperationTimeout, Closed and ForkedClient. A method that changes something may also raise
    UnknownOutcome: then check whether the cluster made the change.
    """

    def create_topic(
        self,
        name: str,
        partitions: int = -1,
        replication: int = -1,
        configs: Mapping[str, ConfigValue] | None = None,
        timeout: float = 30.0,
    ) -> TopicId:
        """Create a topic, and return when every partition has a leader. -1 means the cluster's default.

        `configs` has Kafka's names, such as "retention.ms". Returns the id of the topic. Raises TopicExists or
        InvalidTopic.
        """
        return self._create_topic(name, partitions, replication, configs, timeout).wait()

    def delete_topic(self, name: str, timeout: float = 30.0) -> None:
        """Delete a topic and all its records. Raises UnknownTopic if the topic does not exist."""
        self._delete_topic(name, timeout).wait()

    def delete_records(self, topic: str, offsets: Mapping[int, int | None], timeout: float = 30.0) -> dict[int, int]:
        """Delete the records below the given offset of each partition (None: all committed records). Return the new log
        start offset of each partition.

        Returns when the deletion is on disk at every replica whose broker is up. Raises UnknownTopic, OffsetOutOfRange
        if an offset is above the high watermark, and Refused (POLICY_VIOLATION) if the topic is only compacted. After
        an exception, the records of some partitions may be deleted; the call can safely be repeated.
        """
        return self._delete_records(topic, offsets, timeout).wait()

    def list_topics(self, timeout: float = 30.0) -> list[str]:
        """Return the names of all topics, sorted."""
        return self._list_topics(timeout).wait()

    def describe_topics(self, names: Sequence[str] | None = None, timeout: float = 30.0) -> list[TopicDescription]:
        """Describe these topics, in the given order, or all topics (None). Raises UnknownTopic."""
        return self._describe_topics(names, timeout).wait()

    def describe_cluster(self, timeout: float = 30.0) -> Described:
        """Describe the brokers, the controller and all topics, all at the same metadata offset."""
        return self._describe_cluster(timeout).wait()

    def add_partitions(self, topic: str, total: int, timeout: float = 30.0) -> None:
        """Increase the number of partitions to `total`, and return when every partition has a leader. Afterwards, keys
        may belong to other partitions.

        Raises UnknownTopic, or InvalidTopic if the topic already has so many partitions.
        """
        self._add_partitions(topic, total, timeout).wait()

    def alter_configs(
        self,
        topic: str,
        configs: Mapping[str, ConfigValue] | None = None,
        delete: Sequence[str] = (),
        append: Mapping[str, ConfigValue] | None = None,
        subtract: Mapping[str, ConfigValue] | None = None,
        timeout: float = 30.0,
    ) -> None:
        """Change configs of a topic: all of them or, after an error, none. Raises UnknownTopic or InvalidTopic.

        `configs` sets values. `delete` resets configs to their defaults. `append` and `subtract` change configs that
        are lists.
        """
        changes = config_changes(configs, delete, append, subtract)
        self._alter_configs("topic", topic, changes, timeout).wait()

    def alter_broker_configs(
        self,
        broker: int | None = None,
        configs: Mapping[str, ConfigValue] | None = None,
        delete: Sequence[str] = (),
        timeout: float = 30.0,
    ) -> None:
        """Change configs of one broker, or those that apply to all brokers (None). Raises InvalidTopic or Refused."""
        changes = config_changes(configs, delete, None, None)
        self._alter_configs("broker", broker_name(broker), changes, timeout).wait()

    def describe_configs(self, topic: str, timeout: float = 30.0) -> list[ConfigEntry]:
        """Describe the configs of a topic: each with its value, its default and the source of the value. Raises
        UnknownTopic.
        """
        return self._describe_configs("topic", topic, timeout).wait()

    def describe_broker_configs(self, broker: int | None = None, timeout: float = 30.0) -> list[ConfigEntry]:
        """Describe the configs of one broker, or those that apply to all brokers (None). Raises Refused if the broker
        does not exist.
        """
        return self._describe_configs("broker", broker_name(broker), timeout).wait()

    def reassign(
        self, targets: Mapping[tuple[str, int], Sequence[int] | None], timeout: float = 30.0
    ) -> list[PartitionOutcome]:
        """Start to move partitions to these brokers; the first broker is the preferred leader. None cancels a move.

        Returns when the moves have started; `reassignments` lists those that are not finished. The result has the
        partitions that the controller refused to move, each with the reason. The other partitions move all the same.
        """
        return wait_for_steps(self._reassign(targets, timeout))

    def reassignments(self, timeout: float = 30.0) -> list[Reassignment]:
        """List the partitions that are being moved, each with the replicas that it gains and loses."""
        return self._reassignments(timeout).wait()

    def elect_leaders(
        self, partitions: Sequence[tuple[str, int]] | None = None, timeout: float = 30.0
    ) -> list[PartitionOutcome]:
        """Make the preferred replica the leader of these partitions, or of all partitions where that is possible
        (None). Returns one outcome for each partition.
        """
        return self._elect_leaders(partitions, timeout).wait()

    def elect_unclean(self, leaders: Mapping[tuple[str, int], int], timeout: float = 30.0) -> list[PartitionOutcome]:
        """Elect these brokers as leaders of partitions without a leader, although their logs may lack committed
        records.

        The missing records are lost. Call `describe_logs` first to find the replica with the most records. Returns one
        outcome for each partition.
        """
        return self._elect_unclean(leaders, timeout).wait()

    def decommission(self, broker: int, cancel: bool = False, timeout: float = 30.0) -> None:
        """Decommission a broker: the controller starts to move its replicas to other brokers. `cancel` stops this.

        Returns when the controller has recorded the request. The broker is drained when no partition has a replica on
        it. Raises Refused if too few brokers would remain.
        """
        self._decommission(broker, cancel, timeout).wait()

    def remove_broker(self, broker: int, timeout: float = 30.0) -> None:
        """Unregister a broker. Raises Refused while the broker has replicas or is running."""
        self._remove_broker(broker, timeout).wait()

    def upgrade_cluster(self, level: int | None = None, validate_only: bool = False, timeout: float = 30.0) -> None:
        """Raise the cluster level (None: to the newest that this client knows). This cannot be undone.

        Raises Refused unless all nodes run and know the level. With `validate_only`, it only checks this.
        """
        self._upgrade_cluster(level, validate_only, timeout).wait()

    def describe_quorum(self, timeout: float = 30.0) -> QuorumDescribed:
        """Describe the voters and the observers among the controllers, as the active one sees them. Raises Refused if
        the cluster has no majority.
        """
        return wait_for_steps(self._describe_quorum(timeout))

    def add_controller(self, controller: int, timeout: float = 30.0) -> None:
        """Let a controller vote that runs as an observer, as soon as it has caught up.

        Raises Refused if the id votes already (DUPLICATE_VOTER), or if the observer does not run, the voters have no
        majority or another change is under way (OPERATION_NOT_ATTEMPTED).
        """
        wait_for_steps(self._add_controller(controller, timeout))

    def remove_controller(self, controller: int, timeout: float = 30.0) -> None:
        """Take the vote from a controller. If it runs, it becomes an observer.

        Raises Refused if it does not vote (VOTER_NOT_FOUND), if it is the last voter, or if the other voters that run
        would be no majority.
        """
        wait_for_steps(self._remove_controller(controller, timeout))

    def replace_controller(self, controller: int, timeout: float = 30.0) -> bool:
        """Move the vote of a controller to its new data directory, with which it runs as an observer. Return False if
        it runs with the directory that votes. After an exception, the call can safely be repeated. Raises Refused.
        """
        return wait_for_steps(self._replace_controller(controller, timeout))

    def describe_logs(
        self, broker: int, partitions: Sequence[Partition] | None = None, timeout: float = 30.0
    ) -> list[LogDescription]:
        """Describe the logs of these partitions on one broker (None: all its logs), by topic id and partition index."""
        return self._describe_logs(broker, partitions, timeout).wait()

    def usable_bytes(self, broker: int, timeout: float = 30.0) -> int:
        """Return how many bytes of records one broker can still store.

        At 0 the broker refuses new records, and producers try again.
        """
        return self._usable_bytes(broker, timeout).wait()

    def invalid_certificates(self, broker: int, timeout: float = 30.0) -> list[InvalidCertificate]:
        """Return the certificates of the broker's Kafka listeners that have expired or have not begun."""
        return self._invalid_certificates(broker, timeout).wait()

    def probe_disk(self, broker: int, timeout: float = 30.0) -> bool:
        """Let one broker flush its disk. Return True when it has, and False at once if its last flush hangs."""
        return self._probe_disk(broker, timeout).wait()

    def probe_controllers(self, broker: int, wait: float = 2.0, timeout: float = 30.0) -> ControllersProbed | None:
        """Let one broker ask the voters to flush their disks, and wait up to `wait` seconds (at most 60) for them.

        The result has the ids `flushed`, `silent` and `down`, and `majority`. It is None if the broker runs 0.3.0 or
        an earlier release. A voter of such a release counts as flushed if it answers.
        """
        return self._probe_controllers(broker, wait, timeout).wait()

    def close(self) -> None:
        """Cancel the calls that still wait, and end the client. A second call does nothing."""
        self._close_and_wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self.close()
