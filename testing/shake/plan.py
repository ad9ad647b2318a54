"""The faults of shake, and the choice of those that fit the requests of a clean run."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from msgspec.structs import replace

from ...client.arguments import FOREVER, MAX_INT32, as_amount, as_whole
from ...transport.kafka.faults.error_names import ERRORS
from ...transport.kafka.faults.request_log import Request
from ...transport.kafka.faults.rules import FaultRule
from .traffic import Stream, of_application

_HOLD = FaultRule("delay", "", "received", delay_ms=20_000)  # until the cluster has changed, and the rule is removed


class Fault(NamedTuple):
    """Something that Kafka may do. `story` has a place for the topic or group."""

    name: str
    at_commit: bool  # else at a write
    rule: FaultRule
    story: str

    @property
    def holds(self) -> bool:
        """Whether the rule only holds the request. The cluster changes meanwhile, and then gives its own answer."""
        return self.rule is _HOLD


LOST_ACK = Fault(
    "lost-ack",
    False,
    FaultRule("disconnect", "", "handled"),
    "stored a write to {}, and lost the connection before its answer",
)
REMOVED_MEMBER = Fault(
    "removed-member", True, _HOLD, "removed the members of the group {} before a commit, as after a session timeout"
)
REFUSED_RECORD = Fault(
    "refused-record",
    False,
    FaultRule("error", "", "received", error=ERRORS["INVALID_RECORD"]),
    "refused a write to {} for good",
)
LATE_ACK = Fault(
    "late-ack",
    False,
    FaultRule("delay", "", "handled", delay_ms=2_500),
    "stored a write to {}, and answered 2.5 s late",
)
MOVED_LEADER = Fault("moved-leader", False, _HOLD, "gave a partition of {} another leader before a write")
MOVED_COORDINATOR = Fault("moved-coordinator", True, _HOLD, "gave the group {} another coordinator before a commit")

FAULTS = {
    fault.name: fault for fault in (LOST_ACK, REMOVED_MEMBER, REFUSED_RECORD, LATE_ACK, MOVED_LEADER, MOVED_COORDINATOR)
}


@dataclass(frozen=True)
class Options:
    """The keywords of the marker, and the options of `run --shake`."""

    repeats: bool = False  # whether the application may handle a record twice
    without: Sequence[str] = ()  # names of faults
    spare: Sequence[str] | None = None  # patterns for the client ids of the test itself; None: guess
    limit: int = 6  # of the faults for one test
    patience: float = 10.0  # seconds without progress, beyond the time of the clean run, that make a stall
    only: str | None = None  # the name of a fault or of a shot; None: all

    def __post_init__(self) -> None:
        for name, words in (("without", self.without), ("spare", self.spare or ())):
            if not isinstance(words, list | tuple) or not all(isinstance(word, str) for word in words):
                raise TypeError(f"{name} is {words!r}, expected a list of names")
        for name in (*self.without, *([] if self.only is None else [self.only.partition(":")[0]])):
            if name not in FAULTS:
                raise ValueError(f"{name!r} is not a fault, expected one of: {', '.join(FAULTS)}")
        if self.only is not None and not re.fullmatch(r"[^:]+(:t?[1-9][0-9]{0,8}\.[1-9][0-9]{0,8})?", self.only):
            raise ValueError(f"{self.only!r} is not an aim, expected for example lost-ack or lost-ack:2.1")
        if not isinstance(self.repeats, bool):
            raise TypeError(f"repeats is {self.repeats!r}, expected True or False")
        as_whole("limit", self.limit, 1, MAX_INT32)
        as_amount("patience", self.patience, 1, FOREVER)


class Shot(NamedTuple):
    """A fault that is aimed at one request of a stream."""

    fault: Fault
    api: str
    stream: int
    skip: int = 0

    @property
    def name(self) -> str:
        """Such as "lost-ack:2.1": the first request of the second stream."""
        return f"{self.fault.name}:{'t' * (self.api == 'TxnOffsetCommit')}{self.stream + 1}.{self.skip + 1}"

    @property
    def rule(self) -> FaultRule:
        return replace(self.fault.rule, api=self.api, stream=self.stream, skip=self.skip)


def plan(requests: Sequence[Request], brokers: int, options: Options) -> list[Shot]:
    """Return all shots that fit, without regard to the limit. Each fault comes once before any comes again."""
    own = of_application(requests, options.spare)
    commits = any(stream.api != "Produce" for stream in own)
    ranked: list[tuple[int, Shot]] = []
    for fault in FAULTS.values():
        fitting = [each for each in own if _fits(fault, each, brokers, commits=commits)]
        shots = [Shot(fault, each.api, each.position) for each in fitting]
        if fault in (LOST_ACK, REMOVED_MEMBER):  # again in the middle of the work
            long = [each for each in fitting if len(each.requests) > 2]
            shots += [Shot(fault, each.api, each.position, len(each.requests) // 2) for each in long]
        if options.only is not None:
            # The middle moves with the batches of a run, so a name counts even if this plan lacks it.
            if number := options.only.partition(".")[2]:
                shots = [Shot(fault, each.api, each.position, int(number) - 1) for each in fitting]
            shots = [shot for shot in shots if options.only in (shot.name, fault.name)]
        if fault.name not in options.without:
            ranked += enumerate(shots)
    return [shot for _, shot in sorted(ranked, key=lambda pair: pair[0])]


def _fits(fault: Fault, stream: Stream, brokers: int, *, commits: bool) -> bool:
    body = stream.requests[0].body
    if fault.at_commit == (stream.api == "Produce"):
        return False
    if fault in (MOVED_LEADER, MOVED_COORDINATOR):
        return brokers > 1
    if fault is REMOVED_MEMBER:
        return bool(body["member_id"])
    return body["acks"] != 0 and (commits or fault is not REFUSED_RECORD)  # only a commit can show that as a loss
