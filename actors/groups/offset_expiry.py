"""Deletes the offsets of groups that nobody has used for the retention time, and then the groups.

Only groups without members and open transactions expire (KAFKA-13636, KAFKA-8069).

A jump of the wall clock must not delete anything, so two clocks must agree. By the wall clock, the retention time has
passed since the last member left and since the last commit. By the monotonic clock, this coordinator has seen the group
without members for `observed_ms` (or for the retention time, if that is shorter). So if a whole cluster was stopped for
long, its groups have this time to return.

A group without members and without offsets has nothing to lose. It is deleted after `forgotten_ms`.
"""

from __future__ import annotations

from functools import partial

from ..coordinator.deadlines import Deadlines
from ..events.groups import GroupDeletedEvent, OffsetsExpired
from ..kernel import Context, Millis
from .coordinator_result import CoordinatorResult, CoordinatorShard
from .records import Entry, OffsetKey
from .settings import GroupCoordinatorSettings
from .state import Group

CHECKS = 12
"""How often a group without members is checked during the time for which it must be observed."""


class OffsetExpiry:
    """The groups of one partition that have no members."""

    def __init__(self, shard: CoordinatorShard, settings: GroupCoordinatorSettings) -> None:
        self._shard = shard
        self._settings = settings
        # How long this coordinator must have seen a group empty before its offsets expire.
        self._observe_ms = min(settings.observed_ms, settings.retention_ms)
        self._empty_since: dict[str, Millis] = {}
        self._checks: Deadlines[str] = Deadlines()

    def loaded(self, ctx: Context) -> None:
        """The groups were loaded: their observation starts now."""
        for name in list(self._shard.groups):
            self.changed(name, ctx)

    def changed(self, name: str, ctx: Context) -> None:
        """A group has changed: start or stop its observation."""
        group = self._shard.groups.get(name)
        if group is None or self._shard.members(name):
            self._empty_since.pop(name, None)
            self._checks.drop(name)
        elif name not in self._empty_since:
            self._empty_since[name] = ctx.now
            first = self._observe_ms if group.offsets else min(self._observe_ms, self._settings.forgotten_ms)
            self._checks.set(name, Millis(ctx.now + first))

    def check_all(self, ctx: Context) -> None:
        """Check all groups now."""
        self._checks.set_all(ctx.now)
        self.on_deadline(ctx)

    def next_deadline(self) -> Millis | None:
        """Return the time at which `on_deadline` must be called next."""
        return self._checks.next()

    def on_deadline(self, ctx: Context) -> None:
        """Check the groups whose time has come."""
        for name in self._checks.due(ctx.now):
            self._checks.set(name, Millis(ctx.now + max(1, self._observe_ms // CHECKS)))
            self._shard.when_writable(partial(self._look, name), ctx)

    def _look(self, name: str, ctx: Context) -> None:
        group = self._shard.groups.get(name)
        since = self._empty_since.get(name)
        if group is None or since is None or group.transactional:
            return
        nothing = not group.offsets and ctx.now - since >= ctx.time.real_ms(self._settings.forgotten_ms, ctx.now)
        if not nothing and ctx.now - since < ctx.time.real_ms(self._observe_ms, ctx.now):
            return
        if self._shard.members(name):
            self._empty_since[name] = ctx.now  # it has members that have no records yet
            return
        if nothing:
            cause = "it has neither members nor offsets"
            gone = GroupDeletedEvent(group=name, offsets=0, cause=cause)
            self._shard.write(name, CoordinatorResult(group.entries_to_forget(), (), [gone]), ctx, None)
            return
        entries = expired(group, ctx.wall, ctx.time.real_ms(self._settings.retention_ms, ctx.now))
        if entries:
            count = sum(isinstance(entry.key, OffsetKey) for entry in entries)
            cause = f"the group has had no members for {self._settings.retention_ms} ms"
            self._shard.write(
                name,
                CoordinatorResult(entries, (), [OffsetsExpired(group=name, offsets=count, cause=cause)]),
                ctx,
                None,
            )


def expired(group: Group, wall: Millis, retention_ms: int) -> list[Entry]:
    """Return the records that delete old offsets by the wall clock. With the last offset, the group is deleted too."""
    since = 0
    if group.consumer is not None:
        since = group.consumer.value.stamp
    elif group.classic is not None:
        since = group.classic.stamp
    old = [p for p, value in group.offsets.items() if wall - max(since, value.stamp) >= retention_ms]
    if len(old) == len(group.offsets) and wall - since >= retention_ms and not group.size:
        return group.entries_to_forget()
    return [Entry(OffsetKey(group.name, *partition), None) for partition in old]
