"""Periodic work of the active controller: moves partitions from draining brokers, reviews the nodes in trouble, returns
leaderships to preferred leaders, and makes the unclean elections that topics allow.

All kinds of work are split into small decisions, which go through the queue like all others. The controller stores
only the times of the next checks, so a new controller can continue the work. While brokers are draining, it checks four
times a second. The balance of leaders is checked every `leader.imbalance.check.interval.seconds`, plus or minus a
random fifth, so that the controllers of many clusters do not all check at the same second. If many leaders must change,
the controller changes a limited number per second.

After a rolling restart, one broker would lead almost everything until that check. So the balance is also checked when
a broker has been running for `RETURN_MS`, and from then on each second while its replicas are catching up.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection
from random import Random

from ..kernel import Context, Millis, PeriodicTimer
from ..metadata import broker_configs
from ..metadata.image import MetadataImage
from ..metadata.records import MetadataRecord
from ..metadata.state import PartitionState
from .decommissions import drain_on, is_draining
from .elect_leaders import may_return, preferred, unclean_candidates, unclean_change
from .troubles import RETURN_MS as RETURN_MS
from .troubles import Troubles
from .write_queue import ControllerResult, WriteRequest

LOOK_MS = 1_000
DRAIN_MS = 250
LEADERS_AT_ONCE = 100
"""How many leaders change in one decision. Each change makes some clients look for the new leader."""


class PeriodicTaskTimer(PeriodicTimer, frozen=True):
    """Time to check for draining brokers and for leaders that are not the preferred ones."""


class PeriodicTasks:
    """The periodic work of one controller in one epoch."""

    def __init__(self, image: MetadataImage, troubles: Troubles | None = None) -> None:
        self._image = image
        self._troubles = troubles  # None: no node counts as in trouble
        self._every_s = 0  # the interval from which `_balance_at` was computed
        self._balance_at = Millis(0)
        self._running: set[tuple[int, int]] = set()  # id and epoch of the brokers that may lead
        self._returned: dict[tuple[int, int], Millis] = {}  # those that wait for their leaderships, and since when

    def next_due(self, ctx: Context) -> list[WriteRequest]:
        """Return the decisions that are due now, and set the timer for the next check."""
        draining = is_draining(self._image)
        ctx.set_timer(PeriodicTaskTimer(), DRAIN_MS if draining else LOOK_MS)
        writes = [WriteRequest(lambda _: drain_on(self._image), key=("drain",))] if draining else []
        avoided: set[int] = set()
        if self._troubles is not None:
            writes += self._troubles.review(ctx)
            avoided = self._troubles.avoided(ctx.now)
        if self._balance_due(avoided, ctx):
            writes.append(WriteRequest(lambda _: balance_leaders(self._image, avoided), key=("balance",)))
        if any(state.leader == -1 for state in self._image.partitions.values()):
            writes.append(WriteRequest(lambda _: elect_unclean(self._image), key=("unclean",)))
        return writes

    def _balance_due(self, avoided: set[int], ctx: Context) -> bool:
        if self._image.broker_config(broker_configs.LEADER_BALANCE) != "true":
            return False
        every_s = int(self._image.broker_config(broker_configs.LEADER_BALANCE_EVERY))
        if every_s != self._every_s:
            self._every_s = every_s
            self._balance_at = _next_run_time(ctx.now, every_s, ctx.random)
        if ctx.now < self._balance_at:
            return self._due_for_returned(avoided, ctx.now)
        more = len(out_of_balance(self._image, avoided)) > LEADERS_AT_ONCE
        self._balance_at = ctx.now if more else _next_run_time(ctx.now, every_s, ctx.random)
        return True

    def _due_for_returned(self, avoided: set[int], now: Millis) -> bool:
        """Whether leaderships can go back to a broker that has started, was unfenced, or was in trouble."""
        image = self._image
        running = {(broker, state.epoch) for broker, state in image.brokers.items() if image.may_lead(broker)}
        if self._troubles is not None:
            running = {key for key in running if key[0] not in self._troubles.present}
        self._returned = {key: since for key, since in self._returned.items() if key in running}
        self._returned |= dict.fromkeys(sorted(running - self._running), now)
        self._running = running
        steady = [key for key, since in self._returned.items() if now - since >= RETURN_MS]
        if not steady:
            return False
        if out_of_balance(image, avoided):
            return True
        behind = {state.replicas[0] for state in image.partitions.values() if _preferred_catches_up(state)}
        for key in steady:
            if key[0] not in behind:
                del self._returned[key]
        return False


def _preferred_catches_up(state: PartitionState) -> bool:
    return state.replicas[0] not in state.isr and state.replicas[0] not in state.offline


def elect_unclean(image: MetadataImage) -> ControllerResult:
    """Elect any running replica of the partitions without a leader whose topics allow that."""
    records: list[MetadataRecord] = []
    for partition in sorted(partition for partition, state in image.partitions.items() if state.leader == -1):
        state = image.partitions[partition]
        if image.configs(partition.topic).unclean_elections and (up := unclean_candidates(image, state)):
            records.append(unclean_change(state, up[0]))
    return ControllerResult(records, "no complete replica is up, and unclean.leader.election.enable is true")


def balance_leaders(image: MetadataImage, avoided: Collection[int] = ()) -> ControllerResult:
    """Elect preferred leaders for brokers with too few leaderships, up to a limit."""
    states = out_of_balance(image, avoided)[:LEADERS_AT_ONCE]
    records: list[MetadataRecord] = [preferred(image, state) for state in states]
    return ControllerResult(records, "the preferred leader is in sync again")


def out_of_balance(image: MetadataImage, avoided: Collection[int] = ()) -> list[PartitionState]:
    """Return the partitions that may return to their preferred leaders, for brokers that lead too few of the partitions
    that prefer them. The brokers in `avoided` get none.
    """
    prefer: Counter[int] = Counter()
    missing: Counter[int] = Counter()
    for state in image.partitions.values():
        prefer[state.replicas[0]] += 1
        missing[state.replicas[0]] += state.leader != state.replicas[0]
    percent = int(image.broker_config(broker_configs.LEADER_IMBALANCE))
    poor = {broker for broker, count in missing.items() if count * 100 > prefer[broker] * percent} - {*avoided}
    if not poor:
        return []
    states = (image.partitions[partition] for partition in sorted(image.partitions))
    return [state for state in states if state.replicas[0] in poor and may_return(image, state)]


def _next_run_time(now: Millis, every_s: int, random: Random) -> Millis:
    return Millis(now + every_s * random.randint(800, 1_200))
