"""Answers read-only requests about the cluster and about this broker's logs.

A broker that is still starting answers with an error, because its metadata may be older than what the client knows.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from msgspec.structs import replace

from ...storage.disk.interface import Generation
from ..controller.admin_dispatch import answer_admin_query
from ..controller.configs import takes_new_topic
from ..errors import ErrorCode
from ..kernel import Address, Context, Message
from ..messages.admin import (
    AdminQuery,
    DescribeLogs,
    InvalidCertificate,
    LogDescription,
    LogsDescribed,
    MetadataQuery,
)
from ..messages.describe_cluster import Describe, Described
from ..messages.envelope import Partition
from ..messages.leadership import FetchLeadership, Leadership
from ..metadata.follower import MetadataFollower
from ..metadata.service import describe, leadership
from ..replication.replica import Replica
from .lifecycle import BrokerLifecycle
from .voter_probes import VoterProbes
from .writes import room_for_records

Query = FetchLeadership | Describe | AdminQuery


class BrokerQueries:
    """Answers the requests to one broker."""

    def __init__(
        self,
        me: int,
        cluster_id: str,
        lifecycle: BrokerLifecycle,
        metadata: MetadataFollower,
        replicas: Mapping[Partition, Replica],
        probe_disk: Callable[[Context], Generation | None],
    ) -> None:
        self._me = me
        self._cluster_id = cluster_id
        self._lifecycle = lifecycle
        self._probe_disk = probe_disk
        self._metadata = metadata
        self._replicas = replicas
        self.voter_probes = VoterProbes(lifecycle.controllers)
        self.invalid_certificates: Callable[[], list[InvalidCertificate]] = list  # a node with TLS replaces it

    def answer(self, sender: Address, query: Query, serving: bool, majority_lost_at: int, ctx: Context) -> None:
        """Answer a request, or return an error if the broker does not serve yet."""
        answer = self._known(query, ctx) if serving else _too_early(query)
        if majority_lost_at >= 0 and isinstance(answer, Described):
            answer = replace(answer, controller=-1, majority_lost_at=majority_lost_at)
        elif self._lifecycle.troubles and isinstance(answer, Described):
            answer = replace(answer, troubles=self._lifecycle.troubles)
        if isinstance(answer, Leadership) and not self._lifecycle.holds_lease(ctx.now):
            answer = replace(answer, stale=True)
        if isinstance(query, DescribeLogs) and query.controllers_ms > 0 and serving:
            assert isinstance(answer, LogsDescribed)
            self.voter_probes.begin(sender, answer, self._metadata.image, query.controllers_ms, ctx)
            return
        after = None
        if isinstance(query, DescribeLogs) and query.probe and isinstance(answer, LogsDescribed):
            answer = replace(answer, hangs=ctx.lateness.stalls.flush_hangs(ctx.now))
            after = None if answer.hangs else self._probe_disk(ctx)
        ctx.send(sender, answer, after=after)

    def _known(self, query: Query, ctx: Context) -> Message:
        image = self._metadata.image
        match query:
            case FetchLeadership():
                known = self._lifecycle.controllers
                return leadership(image, query, self._cluster_id, known.endpoints, known.broadcasts)
            case Describe():
                return replace(describe(image, query, self._cluster_id), takes_new_topic=takes_new_topic(image))
            case MetadataQuery():
                return answer_admin_query(image, query)
            case DescribeLogs():
                return self._logs(query, ctx)
            case _:
                raise AssertionError(f"no function answers {query!r}")

    def _logs(self, query: DescribeLogs, ctx: Context) -> LogsDescribed:
        wanted = sorted(self._replicas) if query.partitions is None else query.partitions
        found = [self._replicas[partition] for partition in wanted if partition in self._replicas]
        logs = [_log(replica) for replica in found]
        room, invalid = room_for_records(ctx.disk), self.invalid_certificates()
        return LogsDescribed(query.id, ErrorCode.NONE, self._me, logs, room, invalid_certificates=invalid)


def _log(replica: Replica) -> LogDescription:
    log = replica.log
    return LogDescription(
        replica.partition,
        log.start,
        log.end,
        log.durable_end,
        replica.hw,
        log.last_epoch,
        replica.leader_epoch,
        log.size_bytes,
    )


def _too_early(query: Query) -> Message:
    error = ErrorCode.BROKER_NOT_AVAILABLE
    match query:
        case FetchLeadership():
            return Leadership(query.id, error)
        case Describe():
            return Described(query.id, error)
        case AdminQuery():
            return query.answer_type(query.id, error)
