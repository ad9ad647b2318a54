"""The common rules of all admin requests: refusals are sentences, and answers are remembered.

A function that decides a request returns an `AdminResult` or raises `AdminRequestRefused`. The controller writes the
answer to the metadata log, in the same batch as the change. So if the client repeats the request within ten minutes, it
gets the same answer, also from a new controller, and the change is not made twice.

Answers without a change are remembered too. The network may deliver a copy of a request long after the first one, and
then the same request could have a different effect. There are two exceptions. Retriable errors are not remembered,
since the client is expected to send the same request again. And a request that only validates changes nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from ..errors import ErrorCode
from ..kernel import Context, Message
from ..messages.acls import Acl
from ..messages.admin import (
    AdminOutcome,
    AdminRequest,
    PartitionOutcome,
)
from ..messages.envelope import TopicId
from ..metadata.image import MetadataImage
from ..metadata.records import MetadataRecord, RequestDone
from ..metadata.state import TopicState
from .write_queue import ControllerResult

NO_TOPIC = TopicId("")
MAX_REASON_CHARS = 2_000  # a reason may quote the request, and each node keeps it in memory


class AdminRequestRefused(Exception):
    """A request cannot be granted. The reason depends only on the request and the image, so it becomes an answer."""

    def __init__(self, error: ErrorCode, reason: str, topic_id: TopicId = NO_TOPIC) -> None:
        super().__init__(reason)
        self.error, self.reason, self.topic_id = error, reason, topic_id
        self.outcomes: Sequence[PartitionOutcome] = ()
        self.remembered = True  # whether the answer is written to the metadata log


class AdminResult(NamedTuple):
    """A granted request: the records to write, their cause, and further fields of the answer."""

    records: Sequence[MetadataRecord]
    cause: str
    topic_id: TopicId = NO_TOPIC
    outcomes: Sequence[PartitionOutcome] = ()
    tried: bool = False  # the request only validates: write nothing, and answer what would change
    acls: Sequence[Acl] = ()


def decide_once(
    image: MetadataImage, request: AdminRequest, rule: Callable[[], AdminResult], ctx: Context
) -> ControllerResult:
    """Decide a request. If it was answered before, return the same answer; otherwise call `rule`."""

    def reply(outcome: AdminOutcome) -> Callable[[], Message]:
        return lambda: request.answer_type.of(request.id, outcome, image.controller, image.end)

    known = image.requests.get((request.client, request.id))
    if known is not None:
        remembered = AdminOutcome(ErrorCode(known.error), known.reason, known.topic_id, known.outcomes, known.acls)
        return ControllerResult([], reply=reply(remembered))
    error, reason = ErrorCode.NONE, ""
    try:
        ruling = rule()
    except AdminRequestRefused as refused:
        error, reason = refused.error, refused.reason[:MAX_REASON_CHARS]
        ruling = AdminResult((), "", refused.topic_id, refused.outcomes, tried=not refused.remembered)
    _, cause, topic_id, outcomes, tried, acls = ruling
    outcome = AdminOutcome(error, reason, topic_id, outcomes, acls)
    if tried or (error.retriable and error not in FINAL):
        return ControllerResult([], reply=reply(outcome))
    done = RequestDone(request.client, request.id, error, reason, topic_id, ctx.wall, list(outcomes), list(acls))
    return ControllerResult([*ruling.records, done], cause, reply(outcome))


FINAL = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID)
"""These errors are retriable for a producer, whose metadata may be newer than the broker's. Here they are final,
because the controller knows all topics.
"""


def topic_named(image: MetadataImage, name: str) -> TopicState:
    """Return the topic with this name. Raises `AdminRequestRefused` if it does not exist."""
    topic = image.topic(name)
    if topic is None:
        raise AdminRequestRefused(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"There is no topic {name!r}.")
    return topic
