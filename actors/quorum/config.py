"""The configuration and the timers of a voter."""

from __future__ import annotations

from typing import Literal

import msgspec

from ...storage.log.settings import LogSettings
from ..kernel import PeriodicTimer, Timer, idle_interval_ms
from .voters import ReplicaKey, VoterSet

Role = Literal["recovering", "unattached", "following", "prospective", "candidate", "leading"]


class RaftConfig(msgspec.Struct, frozen=True):
    """The identity of this controller, the other controllers, and the timeouts in milliseconds.

    `voters` are the founders, who vote until the log names other voters. Their ids and directories must be the same at
    every start. A controller that joins a cluster later needs none. `controllers` and `broadcasts` have the addresses
    in the cluster file, by id; these controllers need not vote.
    """

    id: int
    cluster_id: str
    directory_id: str
    voters: VoterSet
    election_min_ms: int = 300
    election_max_ms: int = 600
    fetch_wait_ms: int = 250
    retry_ms: int = 100
    settings: LogSettings = LogSettings(segment_bytes=64 << 20)
    fetch_timeout_ms: int = 1_500  # how long a known leader may be silent; at least `election_min_ms`
    pre_vote_at_start: bool = False  # the voters probably start together, so there is no leader to wait for
    controllers: dict[int, str] = {}
    broadcasts: dict[int, str] = {}

    @property
    def idle_fetch_wait_ms(self) -> int:
        """The wait of a fetch after an empty answer. If it is lost, the fetch timeout leaves time to repeat it."""
        return idle_interval_ms(self.fetch_wait_ms, self.fetch_timeout_ms // 3)

    @property
    def confirmed_ms(self) -> int:
        """For how long the fetches of a majority confirm a leader."""
        return 3 * self.election_min_ms

    @property
    def check_quorum_ms(self) -> int:
        """After how long without fetches of a majority a leader resigns."""
        return max(self.confirmed_ms, self.fetch_timeout_ms)


class ElectionTimer(Timer, frozen=True):
    """The leader was silent for too long, or an election had no result in time."""


class FetchTimer(Timer, frozen=True):
    """Time to send the next fetch to the leader of the quorum."""


class LeaderTimer(PeriodicTimer, frozen=True):
    """Time to announce the epoch to voters that do not fetch, and to resign if a majority is silent."""


class ParkedTimer(PeriodicTimer, frozen=True):
    """A fetch of this voter or observer has waited long enough at the leader."""

    replica: ReplicaKey


class CheckpointTimer(PeriodicTimer, frozen=True):
    """Time to write the recovery point to disk."""
