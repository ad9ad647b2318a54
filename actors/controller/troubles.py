"""Finds nodes that run but cannot work, and moves their roles to nodes that can.

A heartbeat proves only that a loop runs. So heartbeats and the fetches of voters also say how long the node waits for
its disk and its loop (`stalls`), and which leaders do not answer it. There is one rule: if the other replicas could
serve a partition, they do.

- A broker that has stalled for a session leaves the ISR, and with it the leadership, where at least min.insync other
  members are much quicker. They must have proved that with a flush, which they make on request (`probing`). When all
  nodes are slow alike, none is much quicker, and nothing changes.
- A leader gives way to the replicas that it does not answer, if they are enough for min.insync and the others are not.
- The active controller resigns if it has stalled for a session, and a majority of the voters is much quicker.

The records are those of a fencing, for single partitions. So only members of the ISR or the ELR are elected, and no
committed record is lost. Nothing else is stored: a new active controller has the same reports after one heartbeat.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from ..events.controller import NodeInTrouble, NodeRecovered
from ..kernel import Context, Millis
from ..messages.brokers import BrokerHeartbeat
from ..messages.troubles import Pace, Trouble
from ..metadata.image import MetadataImage
from ..metadata.records import MetadataRecord, PartitionChanged
from ..metadata.state import PartitionState
from .partition_elections import give_way, hosted
from .write_queue import ControllerResult, Quorum, WriteRequest

LEAST_PATIENCE_MS = 3_000  # a shorter session is meant for dead nodes; healthy disks pause for a second or two
CURRENT_MS = 1_000  # an older report says nothing about the present
RETURN_MS = 30_000  # a broker that fails again sooner gets no leaderships, which it would only lose again
_QUICK = Pace()


class _Report(NamedTuple):
    at: Millis
    pace: Pace
    silent_leaders: dict[int, int]


class Troubles:
    """The nodes in trouble, as the active controller knows them in one epoch."""

    def __init__(self, me: int, image: MetadataImage, raft: Quorum, session_ms: int) -> None:
        self.present: dict[int, Trouble] = {}  # by node
        self._me = me
        self._image = image
        self._raft = raft
        self._patience_ms = max(session_ms, LEAST_PATIENCE_MS)
        self._reports: dict[int, _Report] = {}  # by broker: its last heartbeat
        self._cut_off_at: dict[int, Millis] = {}  # by broker: the last sign that it is cut off from other brokers
        self._recovered_at: dict[int, Millis] = {}
        self._probing_until = Millis(-1)

    def on_heartbeat(self, beat: BrokerHeartbeat, now: Millis) -> None:
        pace = beat.pace or _QUICK
        self._reports[beat.broker] = _Report(now, pace, dict(beat.silent_leaders))
        if pace.lost_ms:
            self._probing_until = Millis(now + LEAST_PATIENCE_MS)

    def probing(self, now: Millis) -> bool:
        """Whether all brokers should flush, also idle ones, so that their disks can be compared."""
        return now < self._probing_until

    def replaced(self, now: Millis) -> set[int]:
        """Return the brokers that have given way to quicker ones, or would have to. A new active controller knows only
        the latter.
        """
        paces = {node: each.pace for node, each in self._reports.items() if self._reports_now(node, now)}
        stalled = {node: pace for node, pace in paces.items() if pace.lost_ms >= self._patience_ms}
        outdone = {node for node, slow in stalled.items() if any(pace.outdoes(slow) for pace in paces.values())}
        return outdone | {node for node, trouble in self.present.items() if trouble.replaced}

    def avoided(self, now: Millis) -> set[int]:
        """Return the brokers that must not get their leaderships back yet."""
        return {*self.present, *(node for node, at in self._recovered_at.items() if now - at < RETURN_MS)}

    def review(self, ctx: Context) -> list[WriteRequest]:
        """Name the nodes in trouble, and return the decision that follows. The controller calls this once a second."""
        if ctx.time.frozen:
            return []
        found = self._stalled(ctx) | self._cut_off(ctx)
        for node in sorted(self.present.keys() - found.keys()):
            self._recovered_at[node] = ctx.now
            if self._reports_now(node, ctx.now) or node in self._voter_paces(ctx):
                cause = "it has reported no stall and no silent leader for some seconds"
                ctx.emit(NodeRecovered(node=node, cause=cause))
        for node, trouble in sorted(found.items()):
            if node in self.present and self.present[node].kind == trouble.kind:
                found[node] = self.present[node]
            else:
                cause = f"that has lasted for {max(0, ctx.wall - trouble.since)} ms"
                ctx.emit(NodeInTrouble(node=node, kind=trouble.kind, since=trouble.since, cause=cause))
        self.present = dict(sorted(found.items()))
        return [WriteRequest(self._give_way, key=("troubles",))] if found else []

    def reason_to_resign(self, ctx: Context) -> str:
        """Return why other voters should lead the quorum; empty if they should not."""
        term, trouble = self._raft.leader_state, self.present.get(self._me)
        if term is None or trouble is None or trouble.kind == "network" or ctx.time.frozen:
            return ""
        paces = self._voter_paces(ctx)
        own, durable = paces[self._me], term.durable(self._me)
        quicker = [
            voter
            for voter, pace in paces.items()
            # A voter that has not flushed more than this one may have an idle disk that is as slow.
            if pace.outdoes(own) and (not own.in_flush or term.durable(voter) > durable)
        ]
        return trouble.sentence() if own.lost_ms and self._raft.voters.is_majority(quicker) else ""

    # --- Finding troubles

    def _reports_now(self, broker: int, now: Millis) -> bool:
        return broker in self._reports and now - self._reports[broker].at <= CURRENT_MS

    def _voter_paces(self, ctx: Context) -> dict[int, Pace]:
        paces, term = {self._me: Pace.of(ctx.lateness.stalls, ctx.now)}, self._raft.leader_state
        for key, progress in () if term is None else term.followers.items():
            if (
                progress.origin is not None
                and self._raft.voters.has(*key)
                and ctx.now - progress.heard_at <= CURRENT_MS
            ):
                paces[key.id] = progress.origin.pace or _QUICK
        return paces

    def _stalled(self, ctx: Context) -> dict[int, Trouble]:
        """A node whose loop stalls reports seldom, so its last report counts for as long as a session."""
        paces = {node: each.pace for node, each in self._reports.items() if ctx.now - each.at <= self._patience_ms}
        return {
            node: Trouble(node, "disk" if pace.in_flush else "loop", ctx.wall - pace.stalled_ms)
            for node, pace in (self._voter_paces(ctx) | paces).items()
            if pace.lost_ms >= self._patience_ms
        }

    def _cut_off(self, ctx: Context) -> dict[int, Trouble]:
        """A leader that has given way has no followers that could report it. It then reports its own leaders."""
        for broker in list(self._cut_off_at):
            if self._reports_now(broker, ctx.now) and self._reports[broker].silent_leaders:
                self._cut_off_at[broker] = ctx.now
            elif ctx.now - self._cut_off_at[broker] > 2 * self._patience_ms:
                del self._cut_off_at[broker]
        for leader in {leader for report in self._reports.values() for leader in report.silent_leaders}:
            unanswered = self._unanswered(leader, ctx)
            if unanswered and any(self._could_serve(state, unanswered) for state in self._led_by(leader)):
                self._cut_off_at[leader] = ctx.now
        return {broker: Trouble(broker, "network", ctx.wall - self._patience_ms) for broker in self._cut_off_at}

    def _unanswered(self, leader: int, ctx: Context) -> set[int]:
        """Return the brokers that get no answers from a leader, although neither side has stalled for so long."""
        if not self._reports_now(leader, ctx.now):
            return set()  # the end of its session decides
        limit_ms = self._patience_ms + ctx.lateness.slack_ms + self._reports[leader].pace.longest_ms
        return {
            broker
            for broker, report in self._reports.items()
            if report.silent_leaders.get(leader, 0) >= limit_ms + report.pace.longest_ms
            and self._reports_now(broker, ctx.now)
        }

    def _led_by(self, leader: int) -> list[PartitionState]:
        return [state for state in hosted(self._image, {leader}) if state.leader == leader]

    def _could_serve(self, state: PartitionState, unanswered: set[int]) -> bool:
        """Whether only the replicas that the leader does not answer are enough for writes."""
        running = {replica for replica in state.replicas if self._image.may_lead_partition(state, replica)}
        return len(running & unanswered) >= self._image.min_insync(state) > len(running - unanswered)

    # --- Giving way

    def _give_way(self, ctx: Context) -> ControllerResult:
        """Decide for the first node that can give way. The next review takes the next one."""
        for node, trouble in self.present.items():
            if node not in self._reports or ctx.time.frozen:
                continue  # it is no broker
            changes = self._to_followers(node, ctx) if trouble.kind == "network" else self._to_quicker(node, ctx.now)
            records: list[MetadataRecord] = [change for change in changes if change is not None]
            if records:
                self.present[node] = replace(trouble, replaced=trouble.kind != "network")
                return ControllerResult(records, trouble.sentence())
        return ControllerResult([])

    def _to_followers(self, leader: int, ctx: Context) -> list[PartitionChanged | None]:
        unanswered = self._unanswered(leader, ctx)
        heirs = unanswered - self._cut_off_at.keys()  # or leaders would go round while no broker reaches another
        states = [state for state in self._led_by(leader) if self._could_serve(state, unanswered)]
        return [give_way(self._image, state, leader, heirs) for state in states]

    def _to_quicker(self, broker: int, now: Millis) -> list[PartitionChanged | None]:
        image, slow = self._image, self._reports[broker].pace
        quicker = {
            other
            for other, report in self._reports.items()
            if self._reports_now(other, now) and report.pace.flushed and report.pace.outdoes(slow) and slow.lost_ms
        }
        return [
            give_way(image, state, broker, quicker)
            for state in (hosted(image, {broker}) if quicker else ())
            if broker in state.isr and len(quicker.intersection(state.isr)) >= image.min_insync(state)
        ]
