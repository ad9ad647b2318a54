"""The time of each broker's last heartbeat. All controllers keep it, active or not.

Brokers send heartbeats to all controllers, so a new active controller can continue the sessions and need not restart
them. The end of a session changes nothing by itself: it only leads to a decision, which is written to the log like any
other.
"""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from ..kernel import Incarnation, Millis
from ..messages.brokers import BrokerHeartbeat
from ..metadata.image import MetadataImage


class LastHeartbeat(msgspec.Struct, frozen=True):
    """The newest heartbeat of a broker's newest incarnation. `metadata_offset` is the end of the metadata that the
    broker has applied.
    """

    incarnation: Incarnation
    broker_epoch: int
    at: Millis
    metadata_offset: int = 0
    sequence: int = -1
    ended: bool = False  # the broker was fenced since then
    heard_at: Millis = Millis(0)  # the same as `at`, unless a new controller has moved `at` to extend the session


class BrokerSessions:
    """The sessions of all brokers, as one controller sees them."""

    def __init__(self, session_ms: int, heartbeat_ms: int) -> None:
        self.session_ms = session_ms
        self.heartbeat_ms = heartbeat_ms
        self.slack_ms = 0  # how much later sessions end, because the machine is busy
        self._contacts: dict[int, LastHeartbeat] = {}

    def last_heartbeat(self, broker: int, incarnation: Incarnation) -> LastHeartbeat | None:
        """Return the last heartbeat of this incarnation of the broker, or None."""
        contact = self._contacts.get(broker)
        return contact if contact is not None and contact.incarnation == incarnation else None

    def on_heartbeat(self, beat: BrokerHeartbeat, now: Millis, *, deaf: bool = False) -> bool:
        """Record a heartbeat. Return False for a copy, a late one, or one of an earlier incarnation: these do not
        count.

        With `deaf` the broker does not receive answers. Its heartbeat then updates its metadata offset, but does not
        renew its session.
        """
        known = self._contacts.get(beat.broker)
        if known is not None and beat.broker_epoch < known.broker_epoch:
            return False
        if known is not None and known.incarnation == beat.incarnation and beat.sequence <= known.sequence:
            return False
        same = known is not None and known.incarnation == beat.incarnation
        contact = LastHeartbeat(
            beat.incarnation, beat.broker_epoch, now, beat.metadata_offset, beat.sequence, heard_at=now
        )
        if deaf and same and known is not None:
            contact = replace(contact, at=known.at, ended=known.ended, heard_at=known.heard_at)
        self._contacts[beat.broker] = contact
        return True

    def registered(self, broker: int, incarnation: Incarnation, epoch: int, now: Millis) -> None:
        """Record a registration, which starts a session too."""
        known = self._contacts.get(broker)
        if known is None or known.broker_epoch < epoch:
            self._contacts[broker] = LastHeartbeat(incarnation, epoch, now, heard_at=now)

    def ended(self, broker: int) -> None:
        """The broker was fenced: its earlier heartbeats do not count any more."""
        contact = self._contacts.get(broker)
        if contact is not None:
            self._contacts[broker] = replace(contact, ended=True)

    def alive(self, broker: int, incarnation: Incarnation, now: Millis) -> bool:
        """Whether this incarnation of the broker has a running session."""
        contact = self.last_heartbeat(broker, incarnation)
        return contact is not None and not contact.ended and now - contact.at < self.session_ms + self.slack_ms

    def inherit(self, image: MetadataImage, now: Millis) -> None:
        """This controller has become active. Sessions continue from the heartbeats that it has received, and last for
        at least two more heartbeat intervals and half of the slack.
        """
        earliest = Millis(now - self.session_ms - self.slack_ms // 2 + 2 * self.heartbeat_ms)
        for broker, state in image.brokers.items():
            contact = self.last_heartbeat(broker, state.incarnation)
            if contact is None:
                self._contacts[broker] = LastHeartbeat(state.incarnation, state.epoch, now)
            elif contact.at < earliest:
                self._contacts[broker] = replace(contact, at=earliest)

    def expired(self, image: MetadataImage, now: Millis) -> list[int]:
        """Return the unfenced brokers whose sessions have ended, ordered by the end of the session, then by id."""
        ends = self._ends(image)
        return [broker for end, broker in ends if end <= now]

    def next_end(self, image: MetadataImage) -> Millis | None:
        """Return when the next session of an unfenced broker ends, or None."""
        ends = self._ends(image)
        return ends[0][0] if ends else None

    def _ends(self, image: MetadataImage) -> list[tuple[Millis, int]]:
        ends = []
        length = self.session_ms + self.slack_ms
        for broker, state in image.brokers.items():
            if not state.fenced:
                contact = self.last_heartbeat(broker, state.incarnation)
                ends.append((Millis(contact.at + length if contact is not None else 0), broker))
        return sorted(ends)
