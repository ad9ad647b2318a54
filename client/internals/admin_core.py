"""The part of the admin clients that never waits: each method sends a request, and defines how to read the response."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TypeVar

from ...actors.clients.admin import AdminActor, RecordsRemoved
from ...actors.clients.commands import (
    AlterCluster,
    DescribeCluster,
    Failure,
    QueryBroker,
    RemoveRecords,
)
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.errors import ErrorCode
from ...actors.kernel import Incarnation, Message
from ...actors.levels import HIGHEST_LEVEL
from ...actors.messages.admin import (
    MAX_PER_REQUEST,
    AdminDone,
    AdminRequest,
    AlterConfigs,
    ConfigChange,
    ConfigEntry,
    ConfigKind,
    ConfigResource,
    ConfigsDescribed,
    CreatePartitions,
    DeleteTopic,
    DescribeConfigs,
    DescribeLogs,
    DrainBroker,
    ElectLeaders,
    ListReassignments,
    LogDescription,
    LogsDescribed,
    PartitionOutcome,
    PartitionsDone,
    PartitionTarget,
    RaiseLevel,
    Reassign,
    Reassignment,
    ReassignmentsListed,
    RemoveBroker,
)
from ...actors.messages.consume import LATEST
from ...actors.messages.describe_cluster import Described, TopicDescription
from ...actors.messages.envelope import Partition, TopicId
from ..arguments import ConfigValue, config_texts
from ..errors import Refused, UnknownTopic, error_of
from ..runtime import Runtime, endpoints
from .core import ClientCore, PendingRequest, Reply
from .fork_guard import ForkGuard

T = TypeVar("T")


class _Outlet:
    """Receives responses on the I/O thread, and passes them to the waiting callers."""

    def __init__(self) -> None:
        self.end = Reply()

    def answered(self, token: object, answer: Message) -> None:
        assert isinstance(token, Reply)
        token.set(answer)

    def failed(self, token: object, failure: Failure) -> None:
        assert isinstance(token, Reply)
        token.set(error=error_of(failure))

    def closed(self) -> None:
        self.end.set()


class AdminCore(ClientCore):
    """The common part of the blocking and the asyncio admin. `bootstrap` lists the first brokers to contact:
    "host:port,host:port", or a sequence of these.
    """

    def __init__(self, bootstrap: str | Sequence[str], *, runtime: Runtime | None = None) -> None:
        places = endpoints(bootstrap)
        callbacks = _Outlet()
        self._open(
            ForkGuard("admin client"), runtime, callbacks.end, lambda: AdminActor(LeadershipCache(places), callbacks)
        )

    def _create(
        self, name: str, partitions: int, replication: int, configs: Mapping[str, ConfigValue] | None, timeout: float
    ) -> PendingRequest[TopicId]:
        given = config_texts(configs)
        ms = int(timeout * 1000)
        return self._ask(
            lambda reply: AlterCluster.create_topic(reply, name, partitions, replication, given, ms), timeout, _topic_id
        )

    def _delete(self, name: str, timeout: float) -> PendingRequest[None]:
        return self._change(name, lambda n, me: DeleteTopic(n, me, name), timeout)

    def _delete_records(
        self, topic: str, offsets: Mapping[int, int | None], timeout: float
    ) -> PendingRequest[dict[int, int]]:
        wanted = {index: LATEST if offset is None else offset for index, offset in offsets.items()}
        return self._ask(lambda reply: RemoveRecords(reply, topic, wanted, int(timeout * 1000)), timeout, _starts)

    def _look(self, timeout: float) -> PendingRequest[Described]:
        return self._ask(lambda reply: DescribeCluster(reply, None, int(timeout * 1000)), timeout, _description)

    def _list(self, timeout: float) -> PendingRequest[list[str]]:
        def names(answer: object) -> list[str]:
            return sorted(topic.name for topic in _description(answer).topics)

        return self._ask(lambda reply: DescribeCluster(reply, None, int(timeout * 1000)), timeout, names)

    def _describe(self, names: Sequence[str] | None, timeout: float) -> PendingRequest[list[TopicDescription]]:
        asked = None if names is None else list(names)

        def topics(answer: object) -> list[TopicDescription]:
            found = {topic.name: topic for topic in _description(answer).topics}
            if asked is None:
                return [found[name] for name in sorted(found)]
            for name in asked:
                if name not in found:
                    raise UnknownTopic(f"there is no topic {name}: create it first, or check its name")
            return [found[name] for name in asked]

        return self._ask(lambda reply: DescribeCluster(reply, asked, int(timeout * 1000)), timeout, topics)

    # --- Changes to topics and brokers

    def _change(
        self, of: str, request: Callable[[int, Incarnation], AdminRequest], timeout: float, partitions: int = 0
    ) -> PendingRequest[None]:
        def make(reply: Reply) -> Message:
            return AlterCluster(reply, of, request, int(timeout * 1000), partitions)

        return self._ask(make, timeout, lambda answer: None)

    def _add_partitions(self, topic: str, total: int, timeout: float) -> PendingRequest[None]:
        return self._change(topic, lambda n, me: CreatePartitions(n, me, topic, total), timeout, total)

    def _alter_configs(
        self, kind: ConfigKind, name: str, changes: Sequence[ConfigChange], timeout: float
    ) -> PendingRequest[None]:
        of = name if kind == "topic" else f"broker {name}" if name else "all brokers"
        return self._change(of, lambda n, me: AlterConfigs(n, me, kind, name, list(changes)), timeout)

    def _describe_configs(self, kind: ConfigKind, name: str, timeout: float) -> PendingRequest[list[ConfigEntry]]:
        def read(answer: object) -> list[ConfigEntry]:
            assert isinstance(answer, ConfigsDescribed)
            [description] = answer.resources
            if description.error is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise UnknownTopic(description.reason, description.error)
            if description.error is not ErrorCode.NONE:
                raise Refused(description.reason, description.error)
            return description.entries

        return self._inquire(lambda n: DescribeConfigs(n, [ConfigResource(kind, name)]), timeout, read)

    def _drain(self, broker: int, cancel: bool, timeout: float) -> PendingRequest[None]:
        return self._change(f"broker {broker}", lambda n, me: DrainBroker(n, me, broker, cancel), timeout)

    def _remove(self, broker: int, timeout: float) -> PendingRequest[None]:
        return self._change(f"broker {broker}", lambda n, me: RemoveBroker(n, me, broker), timeout)

    def _upgrade(self, level: int | None, validate_only: bool, timeout: float) -> PendingRequest[None]:
        wanted = HIGHEST_LEVEL if level is None else level
        return self._change("the cluster level", lambda n, me: RaiseLevel(n, me, wanted, validate_only), timeout)

    # --- Placement and leaders of partitions

    def _reassign(self, targets: Sequence[PartitionTarget], timeout: float) -> PendingRequest[list[PartitionOutcome]]:
        """Start the moves. The response lists only the refused partitions."""
        return self._outcomes(lambda n, me: Reassign(n, me, list(targets)), timeout, refused_only=True)

    def _elect(
        self,
        partitions: Sequence[tuple[str, int]] | None,
        leaders: Mapping[tuple[str, int], int] | None,
        timeout: float,
    ) -> PendingRequest[list[PartitionOutcome]]:
        """With `leaders`, request an unclean election of these brokers."""
        if leaders is not None:
            named = [(topic, index, leader) for (topic, index), leader in sorted(leaders.items())]
            return self._outcomes(lambda n, me: ElectLeaders(n, me, sorted(leaders), True, named), timeout)
        asked = None if partitions is None else list(partitions)
        return self._outcomes(lambda n, me: ElectLeaders(n, me, asked), timeout)

    def _outcomes(
        self, request: Callable[[int, Incarnation], AdminRequest], timeout: float, *, refused_only: bool = False
    ) -> PendingRequest[list[PartitionOutcome]]:
        def read(answer: object) -> list[PartitionOutcome]:
            assert isinstance(answer, PartitionsDone)
            return [one for one in answer.outcomes if not refused_only or one.error is not ErrorCode.NONE]

        return self._ask(
            lambda reply: AlterCluster(reply, "the partitions", request, int(timeout * 1000)), timeout, read
        )

    def _reassignments(self, timeout: float) -> PendingRequest[list[Reassignment]]:
        def read(answer: object) -> list[Reassignment]:
            assert isinstance(answer, ReassignmentsListed)
            return answer.reassignments

        return self._inquire(ListReassignments, timeout, read)

    def _logs(
        self, broker: int, partitions: Sequence[Partition] | None, timeout: float
    ) -> PendingRequest[list[LogDescription]]:
        def read(answer: object) -> list[LogDescription]:
            assert isinstance(answer, LogsDescribed)
            return answer.logs

        asked = None if partitions is None else list(partitions)
        return self._inquire(lambda n: DescribeLogs(n, asked), timeout, read, broker)

    def _usable(self, broker: int, timeout: float) -> PendingRequest[int]:
        def read(answer: object) -> int:
            assert isinstance(answer, LogsDescribed)
            return answer.usable

        return self._inquire(lambda n: DescribeLogs(n, []), timeout, read, broker)

    def _inquire(
        self, make_request: Callable[[int], Message], timeout: float, read: Callable[[object], T], broker: int = -1
    ) -> PendingRequest[T]:
        return self._ask(lambda reply: QueryBroker(reply, make_request, int(timeout * 1000), broker), timeout, read)


def config_changes(
    configs: Mapping[str, ConfigValue] | None,
    delete: Sequence[str],
    append: Mapping[str, ConfigValue] | None,
    subtract: Mapping[str, ConfigValue] | None,
) -> list[ConfigChange]:
    """Convert the arguments of `alter_configs` to the form that the cluster expects."""
    changes = [ConfigChange(name, "set", value) for name, value in config_texts(configs).items()]
    changes += [ConfigChange(name, "delete") for name in delete]
    changes += [ConfigChange(name, "append", value) for name, value in config_texts(append).items()]
    changes += [ConfigChange(name, "subtract", value) for name, value in config_texts(subtract).items()]
    return changes


def broker_name(broker: int | None) -> str:
    """Return the resource name of a broker in config requests; "" stands for all brokers."""
    return "" if broker is None else str(broker)


def in_parts(
    targets: Mapping[tuple[str, int], Sequence[int] | None],
) -> Iterator[list[PartitionTarget]]:
    """Split the targets into lists that are small enough for one request each."""
    every = [
        PartitionTarget(topic, index, None if replicas is None else list(replicas))
        for (topic, index), replicas in targets.items()
    ]
    for first in range(0, len(every), MAX_PER_REQUEST):
        yield every[first : first + MAX_PER_REQUEST]


def _topic_id(answer: object) -> TopicId:
    assert isinstance(answer, AdminDone), "CreateTopic is answered with AdminDone"
    return answer.topic_id


def _starts(answer: object) -> dict[int, int]:
    assert isinstance(answer, RecordsRemoved), "RemoveRecords is answered with RecordsRemoved"
    return answer.starts


def _description(answer: object) -> Described:
    assert isinstance(answer, Described), "Describe is answered with Described"
    return answer
