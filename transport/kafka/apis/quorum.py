"""DescribeQuorum, AddRaftVoter and RemoveRaftVoter (KIP-595, KIP-853). The active controller answers them."""

from __future__ import annotations

from functools import partial

from ....actors.clients.commands import AlterCluster
from ....actors.errors import ErrorCode
from ....actors.messages.admin import QuorumDescribed, QuorumReplica
from ....actors.messages.voters import AddVoter, DescribeQuorum, RemoveVoter
from ....storage.uuids import format_uuid, parse_uuid
from ..gateway import forward
from ..messages.add_raft_voter import AddRaftVoterRequest, AddRaftVoterResponse
from ..messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    Listener,
    Node,
    PartitionDataResponse,
    ReplicaState,
    TopicDataResponse,
)
from ..messages.remove_raft_voter import RemoveRaftVoterRequest, RemoveRaftVoterResponse
from ..request_context import RequestContext
from ..wire import NO_UUID
from .topics import kafka_error

METADATA_LOG = "__cluster_metadata"
LISTENER = "CONTROLLER"  # the usual name in Kafka; the address is the controller's native one
TIMEOUT_MS = 10_000  # for requests without one, and the longest time for which the controller holds a change


async def describe_quorum(request: DescribeQuorumRequest, context: RequestContext) -> DescribeQuorumResponse:
    asked = [(topic.topic_name, [each.partition_index for each in topic.partitions]) for topic in request.topics]
    if asked != [(METADATA_LOG, [0])]:
        unknown = partial(PartitionDataResponse, error_code=ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return DescribeQuorumResponse(topics=[TopicDataResponse(name, [*map(unknown, its)]) for name, its in asked])
    [outcome] = await forward(context, [lambda token: AlterCluster(token, "the quorum", DescribeQuorum, TIMEOUT_MS)])
    if outcome.failure is not None:
        error, _ = kafka_error(outcome.failure)
        return DescribeQuorumResponse(error_code=error, error_message="No active controller has described the quorum.")
    quorum = outcome.answer
    assert isinstance(quorum, QuorumDescribed), f"the answer to DescribeQuorum is {quorum!r}"
    partition = PartitionDataResponse(
        leader_id=quorum.leader,
        leader_epoch=quorum.epoch,
        high_watermark=quorum.hw,
        current_voters=[*map(_state, quorum.voters)],
        observers=[*map(_state, quorum.observers)],
    )
    return DescribeQuorumResponse(
        topics=[TopicDataResponse(METADATA_LOG, [partition])], nodes=[*map(_node, quorum.voters)]
    )


def _state(replica: QuorumReplica) -> ReplicaState:
    directory = parse_uuid(replica.directory_id)
    return ReplicaState(replica.id, directory, replica.log_end, replica.fetched_at, replica.caught_up_at)


def _node(voter: QuorumReplica) -> Node:
    host, _, port = voter.endpoint.removeprefix("tcp://").rpartition(":")
    return Node(voter.id, [Listener(LISTENER, host.strip("[]"), int(port))] if port.isdecimal() else [])


async def add_raft_voter(request: AddRaftVoterRequest, context: RequestContext) -> AddRaftVoterResponse:
    """The listeners of the request lack a broadcast address, so the controller takes both from the observer. The answer
    always waits for the commit.
    """
    error, sentence = await _change(AddVoter, request, max(request.timeout_ms, 0), context)
    return AddRaftVoterResponse(error_code=error, error_message=sentence)


async def remove_raft_voter(request: RemoveRaftVoterRequest, context: RequestContext) -> RemoveRaftVoterResponse:
    error, sentence = await _change(RemoveVoter, request, TIMEOUT_MS, context)
    return RemoveRaftVoterResponse(error_code=error, error_message=sentence)


async def _change(
    kind: type[AddVoter | RemoveVoter],
    request: AddRaftVoterRequest | RemoveRaftVoterRequest,
    timeout_ms: int,
    context: RequestContext,
) -> tuple[ErrorCode, str | None]:
    if request.cluster_id not in (None, context.view.cluster_id):
        return ErrorCode.INCONSISTENT_CLUSTER_ID, f"This is the cluster {context.view.cluster_id}."
    if request.voter_id < 0 or request.voter_directory_id == NO_UUID:
        return ErrorCode.INVALID_REQUEST, "A voter needs an id that is not negative, and a directory id."
    change = partial(
        kind,
        voter=request.voter_id,
        directory_id=format_uuid(request.voter_directory_id),
        wait_ms=min(timeout_ms // 2, TIMEOUT_MS),
    )
    of = f"controller {request.voter_id}"
    [outcome] = await forward(context, [lambda token: AlterCluster(token, of, change, timeout_ms)])
    if outcome.failure is None:
        return ErrorCode.NONE, None
    error, sentence = kafka_error(outcome.failure)
    return ErrorCode.REQUEST_TIMED_OUT if error is ErrorCode.OPERATION_NOT_ATTEMPTED else error, sentence
