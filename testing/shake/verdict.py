"""Judges a run with a fault beside the clean run.

A failed test is not enough for a finding, because a test may just wait too briefly for a client that recovers. The
requests must also show a repeat, a loss, a stall or an exit.
"""

import re
from collections.abc import Sequence
from typing import Literal, NamedTuple

from ...transport.kafka.faults.request_log import Request
from .plan import LATE_ACK, REFUSED_RECORD, REMOVED_MEMBER, Options, Shot
from .traffic import COMMITS, batches, offsets, streams, succeeded, work_of

Kind = Literal["passed", "missed", "unclear", "repeat", "loss", "stall", "exit"]
FINDINGS = ("repeat", "loss", "stall", "exit")

AS_MEMBER_S = 3.0  # this long without a commit is a stall, if the member is back in its group or has not tried to be
RECOVERY_S = 8.0  # the same after other faults, where the client library may back off

_CLIENT_ERROR = re.compile(
    r"kafka\.errors\.|Kafka\w*(Error|Exception)|CommitFailed|UNKNOWN_MEMBER|NOT_(LEADER|COORDINATOR)"
    r"|\b(Broker|Local): [A-Z]"  # the texts of librdkafka, which a framework keeps in an exception of its own
)
_TIMEOUT = re.compile(r"time[d_ ]*out(Error|Exception|\b)", re.IGNORECASE)


class Run(NamedTuple):
    """One run of a test or a command."""

    requests: Sequence[Request]
    passed: bool
    finished: float  # when it passed, failed or was ended; like `Request.time`
    ended: bool = False  # by us, because it made no progress
    complaint: str = ""  # the test's exception, or the command's last lines
    output: str = ""
    brokers: int = 3

    @property
    def seconds(self) -> float:
        """The time since the first request."""
        return max(0.0, self.finished - self.requests[0].time) if self.requests else 0.0


class Verdict(NamedTuple):
    """The result of a run. `what` describes the application's behaviour, or the reason for an unclear result."""

    kind: Kind
    what: str = ""
    request: Request | None = None  # that got the fault; None: there is none
    name: str = ""  # of its topic or group


def judge(shot: Shot, clean: Run, run: Run, options: Options) -> Verdict:
    stream = next((each for each in streams(run.requests) if (each.api, each.position) == shot[1:3]), None)
    struck = next((each for each in stream.requests if each.fault), None) if stream else None
    if stream is None or struck is None:
        return Verdict("missed", "the request did not come again")
    if shot.fault.holds and succeeded(struck):
        return Verdict("missed", "the request succeeded all the same")
    if struck.time > run.finished:
        return Verdict("missed", "the test failed before the request")
    if run.passed:
        later = [each for each in stream.requests if each.time > struck.time]
        twice = 0 if shot.fault.at_commit or options.repeats else _stored_twice(struck, stream.name, later)
        return Verdict("passed", f"{stream.name} has {_records(twice)} twice" if twice else "")
    kind, what = _explain(shot, struck, stream.name, clean, run, options)
    return Verdict("passed") if kind == "repeat" and options.repeats else Verdict(kind, what, struck, stream.name)


def _explain(shot: Shot, struck: Request, name: str, clean: Run, run: Run, options: Options) -> tuple[Kind, str]:
    usual, done = work_of(clean.requests, options.spare), work_of(run.requests, options.spare)
    one_for_each = shot.fault is REFUSED_RECORD and usual.written == usual.committed
    if done.written < usual.written and (
        0 < usual.committed <= done.committed or (one_for_each and done.written < done.committed)
    ):
        return "loss", (
            f"committed past {_records(done.committed)} and wrote {done.written}; "
            f"without the fault, {usual.committed} and {usual.written}"
        )
    if shot.fault is REFUSED_RECORD:
        return "passed", ""  # a test must fail here
    if struck.body.get("acks") == 0:
        return "loss", "had asked for no answer, and did not learn that the write was refused"

    later = [each for each in run.requests if each.time > struck.time and each.client_id == struck.client_id]
    same = [each for each in later if name in (each.groups if shot.fault.at_commit else each.topics)]
    tries = [each for each in same if each.api == struck.api or (each.api in COMMITS and shot.fault.at_commit)]
    went_on = any(map(succeeded, tries))
    if not went_on and _CLIENT_ERROR.search(run.complaint) and not _TIMEOUT.search(run.complaint):
        return "exit", "ended with the client's error, and did not try again"

    since = struck.answered or struck.time
    active = any(each.time > max(since + AS_MEMBER_S, run.finished - RECOVERY_S) for each in same)
    unfinished = done.written < usual.written
    if shot.fault.at_commit:  # an application that has handled everything may leave without its last commit
        last = sum(offsets(struck).values()) >= usual.committed
        unfinished |= done.committed < usual.committed and (active or not last)
    joins = [each for each in same if each.api in ("JoinGroup", "SyncGroup")]
    waited = run.finished - ((joins[-1].answered or run.finished) if joins else since)
    if unfinished and not tries and waited >= (AS_MEMBER_S if shot.fault is REMOVED_MEMBER else RECOVERY_S):
        return (
            "stall",
            f"{'committed' if shot.fault.at_commit else 'wrote'} nothing more in {run.finished - since:.0f} s",
        )
    if unfinished and run.ended and active and waited >= RECOVERY_S:
        return "stall", "tried again, but did not finish its work"

    if not shot.fault.at_commit and (twice := _stored_twice(struck, name, tries)):
        return "repeat", f"sent the write again without idempotence, so the topic has {_records(twice)} twice"
    if done.written > usual.written:
        return "repeat", f"wrote {_records(done.written)}; without the fault, {usual.written}"
    if shot.fault is REMOVED_MEMBER and went_on and _read_again(struck, later):
        return "repeat", "joined again, and got the records since its last commit a second time"
    reason = "may not wait that long" if shot.fault is LATE_ACK else "failed"
    return "unclear", f"the test {reason}, but the requests show no repeat, loss or stall: {run.complaint}"


def _stored_twice(struck: Request, name: str, tries: Sequence[Request]) -> int:
    again = {(topic, index, batch["crc"]) for each in tries for topic, index, batch in batches(each)}
    return sum(
        batch["count"]
        for topic, index, batch in batches(struck)
        if topic == name and batch["producer_id"] < 0 and (topic, index, batch["crc"]) in again
    )


def _read_again(commit: Request, later: Sequence[Request]) -> bool:
    handled = offsets(commit)
    return any(
        result.offsets[0] < handled.get((result.topic, result.partition), 0)
        for request in later
        if request.api == "Fetch"
        for result in request.results
        if result.offsets
    )


def _records(count: int) -> str:
    return f"{count} record{'s' * (count != 1)}"
