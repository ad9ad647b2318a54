"""The admin client for asyncio, with the same methods as `Admin`."""

# The methods need their own `timeout`, because they also send it to the cluster. `asyncio.timeout` around a call would
# not do that.
# ruff: noqa: ASYNC109

from __future__ import annotations

from collections.abc import Mapping, Sequence
from types import TracebackType
from typing import Self

from ..actors.messages.admin import (
    ConfigEntry,
    InvalidCertificate,
    LogDescription,
    PartitionOutcome,
    QuorumDescribed,
    Reassignment,
)
from ..actors.messages.describe_cluster import Described, TopicDescription
from ..actors.messages.envelope import Partition, TopicId
from .arguments import ConfigValue
from .asyncio_admin_groups import AsyncAdminGroups
from .asyncio_admin_security import AsyncAdminSecurity
from .asyncio_admin_transactions import AsyncAdminTransactions
from .internals.admin_core import broker_name, config_changes
from .internals.quorum_core import QuorumCore
from .internals.signatures import checked


@checked()
class AsyncAdmin(AsyncAdminGroups, AsyncAdminTransactions, AsyncAdminSecurity, QuorumCore):
    """The admin client for asyncio. Arguments, results and exceptions are those of `Admin`.

    A client belongs to the event loop that first used it. After a fork the child process needs a new one. Cancelling a
    call does not cancel the change in the cluster.
    """

    async def create_topic(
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
        return await self._bridge.answer(self._create_topic(name, partitions, replication, configs, timeout))

    async def delete_topic(self, name: str, timeout: float = 30.0) -> None:
        """Delete a topic and all its records. Raises UnknownTopic if the topic does not exist."""
        await self._bridge.answer(self._delete_topic(name, timeout))

    async def delete_records(
        self, topic: str, offsets: Mapping[int, int | None], timeout: float = 30.0
    ) -> dict[int, int]:
        """Delete the records below the given offset of each partition (None: all committed records). Return the new log
        start offset of each partition.

        Returns when the deletion is on disk at every replica whose broker is up. Raises UnknownTopic, OffsetOutOfRange
        if an offset is above the high watermark, and Refused (POLICY_VIOLATION) if the topic is only compacted. After
        an exception, the records of some partitions may be deleted; the call can safely be repeated.
        """
        return await self._bridge.answer(self._delete_records(topic, offsets, timeout))

    async def list_topics(self, timeout: float = 30.0) -> list[str]:
        """Return the names of all topics, sorted."""
        return await self._bridge.answer(self._list_topics(timeout))

    async def describe_topics(
        self, names: Sequence[str] | None = None, timeout: float = 30.0
    ) -> list[TopicDescription]:
        """Describe these topics, in the given order, or all topics (None). Raises UnknownTopic."""
        return await self._bridge.answer(self._describe_topics(names, timeout))

    async def describe_cluster(self, timeout: float = 30.0) -> Described:
        """Describe the brokers, the controller and all topics, all at the same metadata offset."""
        return await self._bridge.answer(self._describe_cluster(timeout))

    async def add_partitions(self, topic: str, total: int, timeout: float = 30.0) -> None:
        """Increase the number of partitions to `total`, and return when every partition has a leader. Afterwards, keys
        may belong to other partitions.

        Raises UnknownTopic, or InvalidTopic if the topic already has so many partitions.
        """
        await self._bridge.answer(self._add_partitions(topic, total, timeout))

    async def alter_configs(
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
        await self._bridge.answer(self._alter_configs("topic", topic, changes, timeout))

    async def alter_broker_configs(
        self,
        broker: int | None = None,
        configs: Mapping[str, ConfigValue] | None = None,
        delete: Sequence[str] = (),
        timeout: float = 30.0,
    ) -> None:
        """Change configs of one broker, or those that apply to all brokers (None). Raises InvalidTopic or Refused."""
        changes = config_changes(configs, delete, None, None)
        await self._bridge.answer(self._alter_configs("broker", broker_name(broker), changes, timeout))

    async def describe_configs(self, topic: str, timeout: float = 30.0) -> list[ConfigEntry]:
        """Describe the configs of a topic: each with its value, its default and the source of the value. Raises
        UnknownTopic.
        """
        return await self._bridge.answer(self._describe_configs("topic", topic, timeout))

    async def describe_broker_configs(self, broker: int | None = None, timeout: float = 30.0) -> list[ConfigEntry]:
        """Describe the configs of one broker, or those that apply to all brokers (None). Raises Refused if the broker
        does not exist.
        """
        return await self._bridge.answer(self._describe_configs("broker", broker_name(broker), timeout))

    async def reassign(
        self, targets: Mapping[tuple[str, int], Sequence[int] | None], timeout: float = 30.0
    ) -> list[PartitionOutcome]:
        """Start to move partitions to these brokers; the first broker is the preferred leader. None cancels a move.

        Returns when the moves have started; `reassignments` lists those that are not finished. The result has the
        partitions that the controller refused to move, each with the reason. The other partitions move all the same.
        """
        return await self._bridge.steps(self._reassign(targets, timeout))

    async def reassignments(self, timeout: float = 30.0) -> list[Reassignment]:
        """List the partitions that are being moved, each with the replicas that it gains and loses."""
        return await self._bridge.answer(self._reassignments(timeout))

    async def elect_leaders(
        self, partitions: Sequence[tuple[str, int]] | None = None, timeout: float = 30.0
    ) -> list[PartitionOutcome]:
        """Make the preferred replica the leader of these partitions, or of all partitions where that is possible
        (None). Returns one outcome for each partition.
        """
        return await self._bridge.answer(self._elect_leaders(partitions, timeout))

    async def elect_unclean(
        self, leaders: Mapping[tuple[str, int], int], timeout: float = 30.0
    ) -> list[PartitionOutcome]:
        """Elect these brokers as leaders of partitions without a leader, although their logs may lack committed
        records.

        The missing records are lost. Call `describe_logs` first to find the replica with the most records. Returns one
        outcome for each partition.
        """
        return await self._bridge.answer(self._elect_unclean(leaders, timeout))

    async def decommission(self, broker: int, cancel: bool = False, timeout: float = 30.0) -> None:
        """Decommission a broker: the controller starts to move its replicas to other brokers. `cancel` stops this.

        Returns when the controller has recorded the request. The broker is drained when no partition has a replica on
        it. Raises Refused if too few brokers would remain.
        """
        await self._bridge.answer(self._decommission(broker, cancel, timeout))

    async def remove_broker(self, broker: int, timeout: float = 30.0) -> None:
        """Unregister a broker. Raises Refused while the broker has replicas or is running."""
        await self._bridge.answer(self._remove_broker(broker, timeout))

    async def upgrade_cluster(
        self, level: int | None = None, validate_only: bool = False, timeout: float = 30.0
    ) -> None:
        """Raise the cluster level (None: to the newest that this client knows). This cannot be undone.

        Raises Refused unless all nodes run and know the level. With `validate_only`, it only checks this.
        """
        await self._bridge.answer(self._upgrade_cluster(level, validate_only, timeout))

    async def describe_quorum(self, timeout: float = 30.0) -> QuorumDescribed:
        """Describe the voters and the observers among the controllers, as the active one sees them. Raises Refused if
        the cluster has no majority.
        """
        return await self._bridge.steps(self._describe_quorum(timeout))

    async def add_controller(self, controller: int, timeout: float = 30.0) -> None:
        """Let a controller vote that runs as an observer, as soon as it has caught up.

        Raises Refused if the id votes already (DUPLICATE_VOTER), or if the observer does not run, the voters have no
        majority or another change is under way (OPERATION_NOT_ATTEMPTED).
        """
        await self._bridge.steps(self._add_controller(controller, timeout))

    async def remove_controller(self, controller: int, timeout: float = 30.0) -> None:
        """Take the vote from a controller. If it runs, it becomes an observer.

        Raises Refused if it does not vote (VOTER_NOT_FOUND), if it is the last voter, or if the other voters that run
        would be no majority.
        """
        await self._bridge.steps(self._remove_controller(controller, timeout))

    async def replace_controller(self, controller: int, timeout: float = 30.0) -> bool:
        """Move the vote of a controller to its new data directory, with which it runs as an observer. Return False if
        it runs with the directory that votes. After an exception, the call can safely be repeated. Raises Refused.
        """
        return await self._bridge.steps(self._replace_controller(controller, timeout))

    async def describe_logs(
        self, broker: int, partitions: Sequence[Partition] | None = None, timeout: float = 30.0
    ) -> list[LogDescription]:
        """Describe the logs of these partitions on one broker (None: all its logs), by topic id and partition index."""
        return await self._bridge.answer(self._describe_logs(broker, partitions, timeout))

    async def usable_bytes(self, broker: int, timeout: float = 30.0) -> int:
        """Return how many bytes of records one broker can still store.

        At 0 the broker refuses new records, and producers try again.
        """
        return await self._bridge.answer(self._usable_bytes(broker, timeout))

    async def invalid_certificates(self, broker: int, timeout: float = 30.0) -> list[InvalidCertificate]:
        """Return the certificates of the broker's Kafka listeners that have expired or have not begun."""
        return await self._bridge.answer(self._invalid_certificates(broker, timeout))

    async def probe_disk(self, broker: int, timeout: float = 30.0) -> bool:
        """Let one broker flush its disk. Return True when it has, and False at once if its last flush hangs."""
        return await self._bridge.answer(self._probe_disk(broker, timeout))

    async def close(self) -> None:
        """Cancel the calls that still wait, and end the client. A second call does nothing."""
        await self._close_and_await()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        await self.close()
