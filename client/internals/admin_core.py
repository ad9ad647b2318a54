"""The part of the admin clients that never waits: each method sends a request, and defines how to read the response."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Protocol, TypeVar, cast

from msgspec.structs import replace

from ...actors.clients.admin import AdminActor, RecordsRemoved
from ...actors.clients.commands import (
    AlterCluster,
    DescribeCluster,
    QueryBroker,
    RemoveRecords,
)
from ...actors.clients.leadership_cache import LeadershipCache
from ...actors.errors import ErrorCode
from ...actors.kernel import Incarnation
from ...actors.levels import HIGHEST_LEVEL
from ...actors.messages.admin import (
    MAX_PER_REQUEST,
    MAX_PROBE_MS,
    AdminQuery,
    AdminRequest,
    AlterConfigs,
    ConfigChange,
    ConfigEntry,
    ConfigKind,
    ConfigResource,
    ConfigsDescribed,
    ControllersProbed,
    CreatePartitions,
    CreateTopic,
    DeleteTopic,
    DescribeConfigs,
    DescribeLogs,
    DrainBroker,
    ElectLeaders,
    InvalidCertificate,
    ListReassignments,
    LogDescription,
    PartitionOutcome,
    PartitionTarget,
    RaiseLevel,
    Reassign,
    Reassignment,
    RemoveBroker,
)
from ...actors.messages.consume import LATEST
from ...actors.messages.describe_cluster import Described, TopicDescription
from ...actors.messages.envelope import Partition, TopicId
from ..access import AccessFile, Bootstrap, chosen_access
from ..arguments import ConfigValue, config_texts
from ..errors import Refused, UnknownTopic
from ..runtime import Runtime, endpoints
from .core import ClientCore, PendingRequest, Reply, ReplyCallbacks, Steps, no_result
from .fork_guard import ForkGuard

NO_ID = 0
NO_CLIENT = Incarnation(0)

T = TypeVar("T")
A = TypeVar("A")
A_co = TypeVar("A_co", covariant=True)


class _Request(Protocol[A_co]):
    """A request as the type checker sees it: `answer_type` decides what the function that reads the answer gets."""

    @property
    def answer_type(self) -> type[A_co]: ...


class _AdminCallbacks(ReplyCallbacks):
    """Also receives the end of the admin actor."""

    def __init__(self) -> None:
        self.end = Reply()  # set when the client has closed

    def closed(self) -> None:
        self.end.set()


class AdminCore(ClientCore):
    """The common part of the blocking and the asyncio admin. `bootstrap` lists the first brokers to contact:
    "host:port,host:port", or a sequence of these.
    """

    def __init__(
        self, bootstrap: Bootstrap | None = None, *, access: AccessFile | None = None, runtime: Runtime | None = None
    ) -> None:
        access = chosen_access(bootstrap, access)
        places = endpoints(access.bootstrap)
        callbacks = _AdminCallbacks()
        self._open(
            ForkGuard("admin client"),
            access,
            runtime,
            callbacks.end,
            lambda: AdminActor(LeadershipCache(places), callbacks),
        )

    # --- The two kinds of requests. Callers leave the ids at NO_ID and NO_CLIENT, and the actor fills them in.

    def _change(
        self, of: str, request: _Request[A], timeout: float, read: Callable[[A], T], partitions: int = 0
    ) -> PendingRequest[T]:
        """Send a request to the active controller. `AlterCluster` explains `of` and `partitions`."""

        def numbered(request_id: int, client: Incarnation) -> AdminRequest:
            return replace(cast(AdminRequest, request), id=request_id, client=client)

        ms, typed = int(timeout * 1000), _reader(request.answer_type, read)
        return self._ask(lambda reply: AlterCluster(reply, of, numbered, ms, partitions), timeout, typed)

    def _query(self, query: _Request[A], timeout: float, read: Callable[[A], T], broker: int = -1) -> PendingRequest[T]:
        """Send a query to a broker (-1: any broker)."""

        def numbered(request_id: int) -> AdminQuery:
            return replace(cast(AdminQuery, query), id=request_id)

        ms, typed = int(timeout * 1000), _reader(query.answer_type, read)
        return self._ask(lambda reply: QueryBroker(reply, numbered, ms, broker), timeout, typed)

    # --- Topics

    def _create_topic(
        self, name: str, partitions: int, replication: int, configs: Mapping[str, ConfigValue] | None, timeout: float
    ) -> PendingRequest[TopicId]:
        request = CreateTopic(NO_ID, NO_CLIENT, name, partitions, replication, config_texts(configs))
        return self._change(name, request, timeout, lambda done: done.topic_id, partitions=1)

    def _delete_topic(self, name: str, timeout: float) -> PendingRequest[None]:
        return self._change(name, DeleteTopic(NO_ID, NO_CLIENT, name), timeout, no_result)

    def _add_partitions(self, topic: str, total: int, timeout: float) -> PendingRequest[None]:
        return self._change(topic, CreatePartitions(NO_ID, NO_CLIENT, topic, total), timeout, no_result, total)

    def _delete_records(
        self, topic: str, offsets: Mapping[int, int | None], timeout: float
    ) -> PendingRequest[dict[int, int]]:
        wanted = {index: LATEST if offset is None else offset for index, offset in offsets.items()}
        read = _reader(RecordsRemoved, lambda removed: removed.starts)
        return self._ask(lambda reply: RemoveRecords(reply, topic, wanted, int(timeout * 1000)), timeout, read)

    def _describe(self, names: list[str] | None, timeout: float, read: Callable[[Described], T]) -> PendingRequest[T]:
        ms = int(timeout * 1000)
        return self._ask(lambda reply: DescribeCluster(reply, names, ms), timeout, _reader(Described, read))

    def _describe_cluster(self, timeout: float) -> PendingRequest[Described]:
        return self._describe(None, timeout, lambda cluster: cluster)

    def _list_topics(self, timeout: float) -> PendingRequest[list[str]]:
        return self._describe(None, timeout, lambda cluster: sorted(topic.name for topic in cluster.topics))

    def _describe_topics(self, names: Sequence[str] | None, timeout: float) -> PendingRequest[list[TopicDescription]]:
        wanted = None if names is None else list(names)

        def topics(cluster: Described) -> list[TopicDescription]:
            found = {topic.name: topic for topic in cluster.topics}
            if wanted is None:
                return [found[name] for name in sorted(found)]
            for name in wanted:
                if name not in found:
                    raise UnknownTopic(f"there is no topic {name}: create it first, or check its name")
            return [found[name] for name in wanted]

        return self._describe(wanted, timeout, topics)

    # --- Configs

    def _alter_configs(
        self, kind: ConfigKind, name: str, changes: Sequence[ConfigChange], timeout: float
    ) -> PendingRequest[None]:
        of = name if kind == "topic" else f"broker {name}" if name else "all brokers"
        return self._change(of, AlterConfigs(NO_ID, NO_CLIENT, kind, name, list(changes)), timeout, no_result)

    def _describe_configs(self, kind: ConfigKind, name: str, timeout: float) -> PendingRequest[list[ConfigEntry]]:
        def read(answer: ConfigsDescribed) -> list[ConfigEntry]:
            [description] = answer.resources
            if description.error is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                raise UnknownTopic(description.reason, description.error)
            if description.error is not ErrorCode.NONE:
                raise Refused(description.reason, description.error)
            return description.entries

        return self._query(DescribeConfigs(NO_ID, [ConfigResource(kind, name)]), timeout, read)

    # --- Brokers and the cluster

    def _decommission(self, broker: int, cancel: bool, timeout: float) -> PendingRequest[None]:
        return self._change(f"broker {broker}", DrainBroker(NO_ID, NO_CLIENT, broker, cancel), timeout, no_result)

    def _remove_broker(self, broker: int, timeout: float) -> PendingRequest[None]:
        return self._change(f"broker {broker}", RemoveBroker(NO_ID, NO_CLIENT, broker), timeout, no_result)

    def _upgrade_cluster(self, level: int | None, validate_only: bool, timeout: float) -> PendingRequest[None]:
        request = RaiseLevel(NO_ID, NO_CLIENT, HIGHEST_LEVEL if level is None else level, validate_only)
        return self._change("the cluster level", request, timeout, no_result)

    def _describe_logs(
        self, broker: int, partitions: Sequence[Partition] | None, timeout: float
    ) -> PendingRequest[list[LogDescription]]:
        query = DescribeLogs(NO_ID, None if partitions is None else list(partitions))
        return self._query(query, timeout, lambda answer: answer.logs, broker)

    def _usable_bytes(self, broker: int, timeout: float) -> PendingRequest[int]:
        return self._query(DescribeLogs(NO_ID, []), timeout, lambda answer: answer.usable, broker)

    def _invalid_certificates(self, broker: int, timeout: float) -> PendingRequest[list[InvalidCertificate]]:
        return self._query(DescribeLogs(NO_ID, []), timeout, lambda answer: answer.invalid_certificates, broker)

    def _probe_disk(self, broker: int, timeout: float) -> PendingRequest[bool]:
        return self._query(DescribeLogs(NO_ID, [], probe=True), timeout, lambda answer: not answer.hangs, broker)

    def _probe_controllers(self, broker: int, wait: float, timeout: float) -> PendingRequest[ControllersProbed | None]:
        query = DescribeLogs(NO_ID, [], controllers_ms=max(1, int(min(wait * 1000, MAX_PROBE_MS))))
        return self._query(query, timeout, lambda answer: answer.controllers, broker)

    # --- Placement and leaders of partitions

    def _reassign(
        self, targets: Mapping[tuple[str, int], Sequence[int] | None], timeout: float
    ) -> Steps[list[PartitionOutcome]]:
        """Start the moves, with as many requests as their number needs. Returns only the refused partitions."""
        every = [
            PartitionTarget(topic, index, None if replicas is None else list(replicas))
            for (topic, index), replicas in targets.items()
        ]
        refused: list[PartitionOutcome] = []
        for first in range(0, len(every), MAX_PER_REQUEST):
            request = Reassign(NO_ID, NO_CLIENT, every[first : first + MAX_PER_REQUEST])
            outcomes = yield from self._change("the partitions", request, timeout, lambda done: done.outcomes)
            refused += [outcome for outcome in outcomes if outcome.error is not ErrorCode.NONE]
        return refused

    def _reassignments(self, timeout: float) -> PendingRequest[list[Reassignment]]:
        return self._query(ListReassignments(NO_ID), timeout, lambda answer: answer.reassignments)

    def _elect_leaders(
        self, partitions: Sequence[tuple[str, int]] | None, timeout: float
    ) -> PendingRequest[list[PartitionOutcome]]:
        request = ElectLeaders(NO_ID, NO_CLIENT, None if partitions is None else list(partitions))
        return self._change("the partitions", request, timeout, lambda done: done.outcomes)

    def _elect_unclean(
        self, leaders: Mapping[tuple[str, int], int], timeout: float
    ) -> PendingRequest[list[PartitionOutcome]]:
        named = [(topic, index, leader) for (topic, index), leader in sorted(leaders.items())]
        request = ElectLeaders(NO_ID, NO_CLIENT, sorted(leaders), True, named)
        return self._change("the partitions", request, timeout, lambda done: done.outcomes)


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


def _reader(answer_type: type[A], read: Callable[[A], T]) -> Callable[[object], T]:
    """Return a function that checks the type of an answer, and then reads it."""

    def checked_read(answer: object) -> T:
        assert isinstance(answer, answer_type), f"the answer must be {answer_type.__name__}, and is {answer!r}"
        return read(answer)

    return checked_read
