"""The sessions of group members: the time and the connection of each member's last request.

A member expires when its session timeout is over. If its connection has closed, it already expires after its grace
period, unless it has used another connection since. The end of a connection is only a hint: it may be reported late or
twice, or while the member is still alive.

A session does not start again when the coordinator returns after an interruption. Otherwise a dead member would keep
its partitions for as long as the interruptions repeat. The member gets at most the time that it had left before.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

from ..coordinator.deadlines import Deadlines
from ..kernel import Address, Millis, node_of

Place = tuple[str, str]
"""A group and one of its members."""

QUEUED_MS = 1_000
"""For this time after an interruption, a request may be an old one that has waited in a socket."""


class MemberSessions:
    """The sessions of all members at one coordinator."""

    def __init__(self) -> None:
        self.ends: Deadlines[Place] = Deadlines()
        self._routes: dict[Place, str] = {}  # the connection of each member's last request
        self._members_by_connection: dict[str, dict[Place, None]] = {}  # by connection
        self._disconnected: set[Place] = set()  # members whose connections have closed
        # Members whose sessions ran out during an interruption: its end, and the time that they got to return.
        self._overdue: dict[Place, tuple[Millis, int]] = {}

    def renew(self, place: Place, sender: Address, session_ms: int, now: Millis) -> None:
        """A member has sent a request: its session starts again. A request that may be older than a session gives
        the member only the time to return.
        """
        if place in self._overdue:
            resumed, most_ms = self._overdue[place]
            if now - resumed < QUEUED_MS:
                session_ms = min(session_ms, most_ms)
            else:
                del self._overdue[place]
        self.ends.set(place, Millis(now + session_ms))
        self._disconnected.discard(place)
        self._connect(place, node_of(sender))

    def _connect(self, place: Place, route: str) -> None:
        if self._routes.get(place) != route:
            self._leave(place)
            self._routes[place] = route
            self._members_by_connection.setdefault(route, {})[place] = None

    def expect(self, place: Place, until: Millis) -> None:
        """Set the end of a member's session, without a new request."""
        self.ends.set(place, until)

    def shorten(self, place: Place, until: Millis) -> None:
        """Let a running session end at this time at the latest."""
        end = self.ends.at(place)
        if end is not None and until < end:
            self.ends.set(place, until)

    def expected(self, place: Place) -> bool:
        """Whether the member has a session."""
        return self.ends.at(place) is not None

    def is_disconnected(self, place: Place) -> bool:
        """Whether the member's connection has closed, and it has sent nothing since."""
        return place in self._disconnected

    def next_expiry(self) -> Millis | None:
        """Return the time at which the next session ends."""
        return self.ends.next()

    def take_expired(self, now: Millis) -> list[Place]:
        """Remove and return the members whose sessions have ended."""
        return self.ends.due(now)

    def connection_closed(self, route: str, grace: Callable[[Place], int | None], now: Millis) -> list[Place]:
        """A connection has closed: shorten the sessions of its members to their grace periods.

        `grace` returns the grace period of a member; None: its session stays as it is. Returns the members that used
        the connection last.
        """
        places = [place for place in self._members_by_connection.pop(route, {}) if self._routes.get(place) == route]
        for place in places:
            del self._routes[place]  # another connection may get the same name
            until, allowed = self.ends.at(place), grace(place)
            if until is not None and allowed is not None:
                self._disconnected.add(place)
                self.ends.set(place, Millis(min(until, now + allowed)))
        return places

    def resume(self, since: Millis, most_ms: int, now: Millis) -> None:
        """Members could not reach the coordinator from `since` until now. Let each session last at least for the time
        that it had left then, or for `most_ms` if that is shorter.
        """
        for place, until in list(self.ends.items()):
            self.ends.set(place, Millis(max(until, now + min(until - since, most_ms))))
            if until <= now:
                self._overdue[place] = (now, most_ms)

    def time_left(self, at: Millis) -> dict[Place, int]:
        """Return how long each session lasts from this time on. Grace periods are left out."""
        return {place: until - at for place, until in self.ends.items() if place not in self._disconnected}

    def carry_on(self, time_left: Mapping[Place, int], away_ms: int, now: Millis) -> None:
        """Shorten new sessions to the time that was left when the broker stopped coordinating, `away_ms` ago. After a
        whole session that time says nothing, since another coordinator would have removed a dead member.
        """
        for place, until in list(self.ends.items()):
            if place in time_left and away_ms < until - now:
                self.shorten(place, Millis(now + time_left[place]))

    def hand_over(self, place: Place, other: MemberSessions) -> None:
        """Move the session of a member to the other protocol, with its end and its connection."""
        until, route = self.ends.at(place), self._routes.get(place)
        if until is not None:
            other.ends.set(place, until)
        if route is not None:
            other._connect(place, route)
        if place in self._disconnected:
            other._disconnected.add(place)
        self.forget(place)

    def forget(self, place: Place) -> None:
        """Remove the session of a member."""
        self.ends.drop(place)
        self._overdue.pop(place, None)
        self._disconnected.discard(place)
        self._leave(place)

    def _leave(self, place: Place) -> None:
        route = self._routes.pop(place, None)
        if route is None:
            return
        places = self._members_by_connection.get(route, {})
        places.pop(place, None)
        if not places:
            self._members_by_connection.pop(route, None)
