"""Follows one record from a producer to a consumer, and measures the time of each step.

    with Tracer("127.0.0.1:4711") as tracer:
        for step in tracer.trace("orders", 0).steps:
            print(step.at_ms, step.sentence)

All times are in milliseconds since the record was sent, by the clock of this process. The tracer asks each replica
repeatedly for its offsets. So a step happened in an interval: it begins with the request of the last answer that did
not show the step (`after_ms`), and ends with the first answer that did (`at_ms`). The record is a real one: consumers
of the topic get it.
"""

from __future__ import annotations

from collections.abc import Sequence
from types import TracebackType
from typing import NamedTuple, Self
from uuid import uuid4

import msgspec

from ..actors.clients.commands import Failure
from ..actors.clients.tracer import Trace, TracerActor
from ..actors.messages.describe_cluster import PartitionDescription
from ..actors.messages.metrics import ReplicaMeasure
from ..transport.clock import monotonic
from .access import AccessFile, Bootstrap, chosen_access
from .errors import error_of
from .internals.core import ClientCore, Reply
from .internals.fork_guard import ForkGuard
from .internals.signatures import checked
from .runtime import Runtime, endpoints


class TraceStep(msgspec.Struct, frozen=True):
    """One step of the record. It happened between `after_ms` and `at_ms`."""

    at_ms: float
    after_ms: float
    what: str  # sent, appended, durable, committed, acknowledged, consumed or known
    broker: int  # the broker of this step; 0: a client
    sentence: str


class RecordTrace(msgspec.Struct, frozen=True):
    """All steps of a record. `round_trip_ms` is the median time between a request to a broker and its answer."""

    topic: str
    partition: int
    offset: int
    leader: int
    leader_epoch: int
    isr: list[int]
    bytes: int
    round_trip_ms: float
    steps: list[TraceStep]


class _Answer(NamedTuple):
    asked: float  # when the request was sent
    came: float  # when the answer arrived
    measure: ReplicaMeasure | None


class _TraceRecorder:
    """Notes the time of each event of a trace on the I/O thread."""

    def __init__(self) -> None:
        self.end = Reply()  # set when the client has closed
        self.begin(Reply())

    def begin(self, reply: Reply) -> None:
        self._reply = reply
        self.description: PartitionDescription | None = None
        self.sent_at = self.acknowledged_at = self.consumed_at = 0.0
        self.offset = -1
        self.answers: dict[int, list[_Answer]] = {}
        self._asked: dict[int, float] = {}

    def began(self, description: PartitionDescription) -> None:
        self.description = description

    def asked(self, broker: int) -> None:
        self._asked[broker] = monotonic()

    def answered(self, broker: int, measure: ReplicaMeasure | None) -> None:
        self.answers.setdefault(broker, []).append(_Answer(self._asked[broker], monotonic(), measure))

    def sent(self) -> None:
        self.sent_at = monotonic()

    def acknowledged(self, offset: int) -> None:
        self.acknowledged_at, self.offset = monotonic(), offset

    def consumed(self) -> None:
        self.consumed_at = monotonic()

    def done(self) -> None:
        self._reply.set()

    def failed(self, failure: Failure) -> None:
        self._reply.set(error=error_of(failure))

    def closed(self) -> None:
        self.end.set()


@checked()
class Tracer(ClientCore):
    """Traces records. `bootstrap` and `access` are those of `Admin`. The module's docstring has an example.

    Only one trace may run at a time. After a fork the child process needs a new tracer.
    """

    def __init__(
        self, bootstrap: Bootstrap | None = None, *, access: AccessFile | None = None, runtime: Runtime | None = None
    ) -> None:
        access = chosen_access(bootstrap, access)
        places = endpoints(access.bootstrap)
        self._callbacks = _TraceRecorder()
        self._open(
            ForkGuard("tracer"), access, runtime, self._callbacks.end, lambda: TracerActor(places, self._callbacks)
        )

    def trace(self, topic: str, partition: int = 0, size: int = 100, timeout: float = 10.0) -> RecordTrace:
        """Send one record of `size` bytes and follow it. Raises UnknownTopic, Refused or DeliveryTimeout."""
        value = f"trace {uuid4()}".encode().ljust(size, b".")

        def begin(reply: Reply) -> Trace:
            self._callbacks.begin(reply)
            return Trace(topic, partition, value, int(timeout * 1000))

        self._ask(begin, timeout, lambda _: None).wait()
        return _record_trace(topic, partition, len(value), self._callbacks)

    def close(self) -> None:
        """Close the tracer. A second call does nothing."""
        self._close_and_wait()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        self.close()


def _record_trace(topic: str, partition: int, size: int, seen: _TraceRecorder) -> RecordTrace:
    description, offset = seen.description, seen.offset
    assert description is not None, "a finished trace has the description of its partition"

    def since(moment: float) -> float:
        return round((moment - seen.sent_at) * 1000, 3)

    leader = f"broker {description.leader}"
    sent = f"a producer sent it to {leader}, the leader in epoch {description.leader_epoch}"
    steps = [
        TraceStep(0.0, 0.0, "sent", 0, sent),
        _trace_step(
            since(seen.acknowledged_at),
            "acknowledged",
            "the producer got the acknowledgement: every in-sync replica has it",
        ),
        _trace_step(since(seen.consumed_at), "consumed", f"a consumer that waited at {leader} has it"),
    ]
    for broker, answers in seen.answers.items():
        for what, field, sentence in _stages(broker, description):
            found = _first(answers, field, offset)
            if found is not None:
                after, came = found
                steps.append(TraceStep(since(came), max(0.0, since(after)), what, broker, sentence))
    trips = sorted(answer.came - answer.asked for answers in seen.answers.values() for answer in answers)
    return RecordTrace(
        topic, partition, offset, description.leader, description.leader_epoch, list(description.isr), size,
        round(trips[len(trips) // 2] * 1000, 3), sorted(steps, key=lambda step: (step.at_ms, step.what)),
    )  # fmt: skip


def _trace_step(moment: float, what: str, sentence: str) -> TraceStep:
    return TraceStep(moment, moment, what, 0, sentence)


def _stages(broker: int, description: PartitionDescription) -> list[tuple[str, str, str]]:
    """Return the steps that can be observed at a replica: for each step its name, the offset that shows it, and a
    sentence.
    """
    if broker == description.leader:
        return [
            ("appended", "end", f"broker {broker}, the leader, has appended it"),
            ("durable", "durable", f"broker {broker} has it on disk"),
            ("committed", "hw", f"the high watermark at broker {broker} has passed it: it is committed"),
        ]
    return [
        ("appended", "end", f"broker {broker} has fetched it from the leader and appended it"),
        ("durable", "durable", f"broker {broker} has it on disk"),
        ("known", "hw", f"broker {broker} knows that it is committed"),
    ]


def _first(answers: Sequence[_Answer], field: str, offset: int) -> tuple[float, float] | None:
    """Return when the last answer without this step was requested, and when the first answer with it arrived."""
    asked = answers[0].asked
    for answer in answers:
        if answer.measure is None:
            continue
        if getattr(answer.measure, field) > offset:
            return asked, answer.came
        asked = answer.asked
    return None
