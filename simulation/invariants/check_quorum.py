"""Checks invariant R13: the leader of the metadata quorum receives fetches from a majority of the voters, or it resigns
(check-quorum, KAFKA-15489).

A leader without a majority cannot damage the log. But it continues to tell clients and brokers that it is the
controller, and they wait for it. Only fetches in the leader's own epoch count. A leader that was paused gets additional
time, because it could not notice the silence.
"""

from __future__ import annotations

from ...actors.messages.envelope import METADATA, Envelope
from ...actors.messages.replication import Fetch
from ..oracle import Checker
from ..state_views import raft_of
from ..world import Host, Micros, World

SILENCE_US = 4_000_000
"""The longest time without a majority. It is far above the limit of check-quorum itself, because clocks and timers of
the simulation are not exact.
"""

STOPPED_US = 1_000_000
"""A leader that handled no input for so long was paused, because its timers are much shorter."""


class CheckQuorumChecker(Checker):
    """Notes the fetches that reach each leader. `handled` runs after every input, because time alone can cause a
    violation.
    """

    hears = (Fetch,)

    def __init__(self) -> None:
        # the last fetch; by host, start of its process, epoch, voter and directory
        self._heard: dict[tuple[str, int, int, int, str], Micros] = {}
        # since when the leader has run without a pause; by host, start and epoch
        self._since: dict[tuple[str, int, int], Micros] = {}
        self._last: dict[tuple[str, int, int], Micros] = {}  # the last input that the leader handled

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        body = envelope.body
        if type(body) is Fetch and envelope.to == "controller":
            for wanted in body.wanted:
                if wanted.partition == METADATA:
                    place = (target, world.hosts[target].life, wanted.leader_epoch, body.replica, body.directory_id)
                    self._heard[place] = world.now

    def handled(self, world: World, host: Host) -> None:
        raft = raft_of(host)
        if raft is None or not raft.leading or len(raft.voters) == 1:
            return
        term = (host.name, host.life, raft.epoch)
        if term not in self._last or world.now - self._last[term] > STOPPED_US:
            self._since[term] = world.now
        self._last[term] = world.now
        since = self._since[term]
        assert host.node is not None
        limit = SILENCE_US + 1000 * host.node.lateness.allowance_ms(host.node.now)
        if world.now - since <= limit:
            return
        self.premise("R13")
        silent = [
            voter
            for voter, its in sorted(raft.voters.items())
            if voter != raft.id and world.now - max(since, self._heard.get((*term, voter, its.directory_id), 0)) > limit
        ]
        if (len(raft.voters) - len(silent)) * 2 <= len(raft.voters):
            what = f"{host.name} still leads epoch {raft.epoch}"
            self.violated("R13", f"{what}, {limit / 1e6:g} s after the last word of controllers {silent}")
