"""Data about consumer groups for the dashboard: members, their partitions and their lag.

An admin client in its own thread asks for groups, and only while the screen shows them: each answer costs a request to
the group's coordinator, and one for the end offsets of all its partitions.
"""

from __future__ import annotations

import threading
from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import NamedTuple

from ...actors.messages.group_admin import GroupDescription
from ...client import Admin
from ...client.access import Bootstrap
from ...client.errors import BarnabasError
from ...client.group_admin import GroupLag, total_lag

EVERY_S = 1.0  # seconds between two requests
MOST = 50  # the largest number of groups to describe
PATIENCE_S = 3.0


class MemberView(NamedTuple):
    """A member of a group. `member` is "" for partitions that are assigned to no member."""

    group: str
    member: str
    client_id: str
    host: str
    state: str
    partitions: int
    lag: int | None  # None: unknown


class GroupView(NamedTuple):
    """A group and its members."""

    group: str
    kind: str
    state: str
    epoch: int
    partitions: int
    lag: int | None
    members: list[MemberView]


def view(description: GroupDescription, lags: Sequence[GroupLag]) -> GroupView:
    """Return the description of a group for the screen."""
    by_member: dict[str, list[GroupLag]] = defaultdict(list)
    for lag in lags:
        by_member[lag.member].append(lag)
    members = []
    for member in description.members:
        own = by_member.pop(member.member, [])
        members.append(
            MemberView(
                description.group, member.member, member.client_id, member.host, member.state, len(own), total_lag(own)
            )
        )
    left = [lag for rest in by_member.values() for lag in rest]
    if left and description.members:
        members.append(MemberView(description.group, "", "nobody", "", "", len(left), total_lag(left)))
    return GroupView(
        description.group, description.kind, description.state, description.epoch, len(lags), total_lag(lags), members
    )


def look(admin: Admin) -> list[GroupView]:
    """Describe all groups. Raises BarnabasError."""
    names = sorted(listing.group for listing in admin.list_groups(timeout=PATIENCE_S))
    return [
        view(admin.describe_group(name, timeout=PATIENCE_S), admin.group_lags(name, timeout=PATIENCE_S))
        for name in names[:MOST]
    ]


class GroupWatch:
    """The thread that describes groups. It starts on the first use."""

    def __init__(self, bootstrap: Bootstrap, wake: Callable[[], None]) -> None:
        self._bootstrap = bootstrap
        self._wake = wake
        self._wanted = threading.Event()
        self._over = threading.Event()
        self._found: list[GroupView] | None = None
        self._thread: threading.Thread | None = None

    def want(self, wanted: bool) -> None:
        """Say whether the screen shows groups."""
        if wanted and self._thread is None:
            self._thread = threading.Thread(target=self._watch, name="groups", daemon=True)
            self._thread.start()
        if wanted:
            self._wanted.set()
        else:
            self._wanted.clear()

    def drain(self) -> list[GroupView] | None:
        """Return the newest descriptions, or None if there are none since the last call."""
        found, self._found = self._found, None
        return found

    def close(self) -> None:
        self._over.set()
        self._wanted.set()
        if self._thread is not None:
            self._thread.join()

    def _watch(self) -> None:
        with Admin(self._bootstrap) as admin:
            while not self._over.is_set():
                self._wanted.wait()
                if self._over.is_set():
                    return
                try:
                    self._found = look(admin)
                    self._wake()
                except BarnabasError:
                    pass  # the screen shows that no node answers; the thread asks again later
                self._over.wait(EVERY_S)
