"""Decides whether the cluster level may rise: only if every voter and every registered broker runs and knows it.

The controller takes the levels from the envelopes of heartbeats and fetches, and does not store them. A stored level
would be wrong in the usual upgrade: a controller of the earlier release registers a new broker, and drops the field
that it does not know. And a node that is down may return with any release.
"""

from __future__ import annotations

from ..errors import ErrorCode
from ..kernel import Context, Incarnation, Millis
from ..messages.admin import RaiseLevel
from ..messages.brokers import BrokerHeartbeat
from ..metadata.image import MetadataImage
from ..metadata.records import LevelRaised, MetadataRecord
from ..quorum.voters import VoterSet
from .admin_requests import AdminRequestRefused, AdminResult
from .broker_sessions import BrokerSessions
from .write_queue import ControllerResult


class LevelChanges:
    """The highest levels of the other nodes as one controller has heard them, and its decisions about the level."""

    def __init__(self, me: int, voters: VoterSet, sessions: BrokerSessions) -> None:
        self._me = me
        self._quorum = voters
        self._sessions = sessions
        self._voters: dict[int, tuple[Millis, int]] = {}  # the time of the last fetch, and the level
        self._brokers: dict[int, tuple[Incarnation, int]] = {}  # the process of the last heartbeat, and the level

    def on_fetch(self, voter: int, level: int, now: Millis) -> None:
        """Note a voter's level. Any directory counts, because the voter's lost disk can be replaced only at level 2."""
        if voter != self._me and voter in self._quorum:
            self._voters[voter] = (now, level)

    def on_peer_gone(self, node: str) -> None:
        """A node has ended, and may return with any release."""
        endpoints = self._quorum.endpoints
        self._voters = {voter: heard for voter, heard in self._voters.items() if endpoints.get(voter) != node}

    def on_heartbeat(self, beat: BrokerHeartbeat, level: int, image: MetadataImage) -> None:
        state = image.brokers.get(beat.broker)
        if state is not None and state.incarnation == beat.incarnation:
            self._brokers[beat.broker] = (beat.incarnation, level)

    def obstacle(self, level: int, image: MetadataImage, ctx: Context) -> str | None:
        """Return why the cluster cannot have this level now, or None if it can."""
        if level > ctx.levels.highest:
            return f"the active controller knows only the levels up to {ctx.levels.highest}"
        running = {f"controller {voter}": self._of_voter(voter, ctx.now) for voter in self._quorum.without(self._me)}
        running |= {f"broker {broker}": self._of_broker(broker, image, ctx.now) for broker in sorted(image.brokers)}
        for name, known in running.items():
            if known is None:
                return f"{name} does not answer, so its release is not known"
            if known < level:
                return f"{name} runs a release that knows only the levels up to {known}"
        return None

    def _of_voter(self, voter: int, now: Millis) -> int | None:
        heard = self._voters.get(voter)
        recent = heard is not None and now - heard[0] < self._sessions.session_ms + self._sessions.slack_ms
        return heard[1] if heard is not None and recent else None

    def _of_broker(self, broker: int, image: MetadataImage, now: Millis) -> int | None:
        incarnation, level = self._brokers.get(broker, (None, None))
        registered = image.brokers[broker].incarnation
        return level if incarnation == registered and self._sessions.alive(broker, registered, now) else None

    # --- Decisions

    def on_request(self, request: RaiseLevel, image: MetadataImage, ctx: Context) -> AdminResult:
        """Decide the request of a client. Raises `AdminRequestRefused`."""
        if request.level == image.level:
            return AdminResult([], "", tried=True)
        obstacle = "a level never falls" if request.level < image.level else self.obstacle(request.level, image, ctx)
        if obstacle is not None:
            reason = f"The cluster cannot go from level {image.level} to level {request.level}: {obstacle}."
            raise AdminRequestRefused(ErrorCode.INVALID_UPDATE_VERSION, reason)
        return AdminResult([LevelRaised(request.level)], "a client asked for it", tried=request.validate_only)

    def raise_if_known(self, level: int, image: MetadataImage, ctx: Context) -> ControllerResult:
        """Raise the level without a request, if that is possible now."""
        if level <= image.level or self.obstacle(level, image, ctx) is not None:
            return ControllerResult([])
        return ControllerResult([LevelRaised(level)], "all nodes were started together, and know this level")

    def of_new_cluster(self, level: int, ctx: Context) -> list[MetadataRecord]:
        """Return the record for the first level of a new cluster. It does not wait for nodes that have not started."""
        level = min(level, ctx.levels.highest, *(known for _, known in self._voters.values()))
        return [LevelRaised(level)] if level > 1 else []
