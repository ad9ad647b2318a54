"""One broker's replica of a partition, and the rules by which a leader maintains the ISR and the high watermark.

A replica follows (`FollowerRole`), leads (`PartitionLeaderRole`), or waits until the controller names a leader. Only
committed metadata changes its leader epoch.

The rules for a leader are:

- The high watermark is the smallest counted end of all members of the *maximal* ISR. This set contains the committed
  members and those of an unanswered proposal, since the controller may have committed either. The high watermark never
  goes back. It does not move while the ISR has fewer than min.insync members (KAFKA-15583).
- Records of earlier epochs are committed all at once. If epochs lie between the last of them and the leader's, they
  wait for a record of this epoch, or until the controller knows them (`elr_election`). This matters only where a
  spoilt disk must be survived: with durability "fsync", and min.insync above 1.
- The ISR and min.insync always come from the same committed state. With a newer ISR and an older, lower min.insync, the
  leader would commit records without a replica that the controller still keeps in the ELR.
- For each member, only the progress that it has proven in this leader epoch and since its last start counts (KIP-320).
- A follower joins when it has reached the high watermark and the start of this leader epoch (KAFKA-7128). It leaves
  when it has not been caught up for the replica lag time. A follower that would have to leave again at once does not
  join. This matters when too few replicas are in sync: the high watermark then does not move, so a follower that has
  failed may have reached it as well.
- A follower whose log ends at the leader's log start may have records that were never committed: the leader has nothing
  to compare them with. So a follower joins only when its durable log start has reached the one that the leader had at
  its first fetch. (A later start could run away from it under steady retention.) Until then it gets no records: after a
  power failure they would hide the unchecked ones from the next leader.
- There is one proposal at a time, as a compare-and-set on the partition epoch. Committed metadata with a higher
  partition epoch replaces it (KAFKA-12686).
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from ...storage.disk.interface import Generation
from ...storage.log.log import Log
from ..kernel import Millis
from ..messages.brokers import IsrChange
from ..messages.envelope import Partition
from ..metadata.state import PartitionState
from ..metadata.topic_configs import RecordRules
from .follower_role import FollowerRole
from .leader_role import LeaderRole


class PartitionLeaderRole(LeaderRole):
    """The state of a partition's leader during one leader epoch."""

    def __init__(self, me: int, log: Log, state: PartitionState, min_insync: int, now: Millis) -> None:
        super().__init__(log, state.leader_epoch, now)
        self.me = me
        self.partition = state.partition
        self.min_insync = min_insync
        self.isr: tuple[int, ...] = state.isr
        self.partition_epoch = state.partition_epoch
        self.proposal: IsrChange | None = None  # outstanding, or waiting to be sent
        # Acknowledgements of committed records are held back, because too few replicas are in sync or the lease has
        # ended.
        self.held = False
        self._all_at_once = min_insync > 1 and not log.lazy
        last = log.epochs.epoch_at(self.start - 1)
        # The epoch of the last record and the end of the log at the election, while the controller must hear of them.
        self.inherited = (last, self.start) if self._all_at_once and 0 <= last < self.epoch - 1 else None

    @property
    def maximal_isr(self) -> tuple[int, ...]:
        """All brokers that the controller may regard as in sync."""
        if self.proposal is None:
            return self.isr
        return tuple(sorted({*self.isr, *(member for member, _ in self.proposal.isr)}))

    @property
    def enough(self) -> bool:
        """Whether the ISR has enough members for acks=all."""
        return len(self.isr) >= self.min_insync

    @property
    def commits_at_flush(self) -> bool:
        """Whether the high watermark waits for the leader's own flush, and for nothing else."""
        return len(self.isr) == self.min_insync == 1 and not self.log.lazy

    def own_end(self) -> int:
        """The end of the leader's own log that counts for the high watermark."""
        return self.log.durable_end

    def high_watermark(self, present: int) -> int:
        """Return the high watermark that follows from the replicas' progress; never lower than `present`."""
        low = self._common_end(present)
        if low <= self.start and self._all_at_once and (low < self.start or self.inherited is not None):
            return present
        return low

    def _common_end(self, present: int) -> int:
        """Return the end up to which enough replicas, and all in sync, have the log; never lower than `present`."""
        if len(self.isr) < self.min_insync:
            return present
        low = -1
        members = self.isr if self.proposal is None else self.maximal_isr
        for member in members:
            end = self.own_end() if member == self.me else self.counted(member)
            if end <= present:
                return present
            if low < 0 or end < low:
                low = end
        return present if low < 0 else low

    def commit(self, isr: Sequence[int], partition_epoch: int, min_insync: int) -> bool:
        """Take the ISR and min.insync from one committed state. Return False if the ISR is not newer."""
        if partition_epoch >= self.partition_epoch:  # a config changes without a new partition epoch
            self.min_insync = min_insync
        if partition_epoch <= self.partition_epoch:
            return False
        self.isr, self.partition_epoch = tuple(isr), partition_epoch
        self.proposal = None
        return True

    def propose_join(
        self, replica: int, hw: int, epochs: Callable[[int], int | None], now: Millis, lag_ms: int
    ) -> IsrChange | None:
        """Propose to add a follower that has caught up. `epochs` returns the broker epoch of a broker that may be in
        sync.
        """
        if self.proposal is not None or replica in self.isr:
            return None
        progress = self.followers.get(replica)
        if progress is None or progress.broker_epoch != epochs(replica):
            return None
        position = self.counted(replica)
        if position < hw or position < self.start:
            return None
        if max(progress.start, 0) < progress.leader_start:
            return None
        if self._behind_ms(replica, now) > lag_ms:
            return None
        return self._propose((*self.isr, replica), epochs)

    def propose_leave(self, now: Millis, lag_ms: int, epochs: Callable[[int], int | None]) -> IsrChange | None:
        """Propose to remove members that have not been caught up for `lag_ms`."""
        if self.proposal is not None:
            return None
        slow = [
            member
            for member in self.isr
            if member != self.me and (member in self.suspects or self._behind_ms(member, now) > lag_ms)
        ]
        self.suspects.difference_update(slow)
        if not slow:
            return None
        return self._propose(tuple(member for member in self.isr if member not in slow), epochs)

    def propose_inherited(self, hw: int, epochs: Callable[[int], int | None]) -> IsrChange | None:
        """Propose to record the inherited log, if the high watermark waits for nothing else."""
        if hw >= self.start:
            self.inherited = None
        if self.inherited is None or self.proposal is not None or self._common_end(hw) < self.start:
            return None
        return self._propose(self.isr, epochs, self.inherited)

    def _behind_ms(self, member: int, now: Millis) -> int:
        progress = self.followers.get(member)
        if progress is None:
            return now - self.since
        if self.counted(member) >= self.log.end:
            return 0
        return now - max(progress.caught_up_at, self.since)

    def _propose(
        self, members: Sequence[int], epochs: Callable[[int], int | None], inherited: tuple[int, int] | None = None
    ) -> IsrChange | None:
        isr = []
        for member in sorted(members):
            progress = self.followers.get(member)
            epoch = progress.broker_epoch if progress is not None else epochs(member)
            if member == self.me or epoch is None:
                epoch = epochs(member)
            isr.append((member, -1 if epoch is None else epoch))
        self.proposal = IsrChange(self.partition, self.epoch, self.partition_epoch, isr, inherited)
        return self.proposal


class Replica:
    """One replica with its log. It exists until the log is deleted, set aside or closed."""

    def __init__(self, partition: Partition, topic: str, log: Log, hw: int, min_insync: int, max_bytes: int) -> None:
        self.partition = partition
        self.topic = topic
        self.log = log
        self._hw = min(max(hw, log.start), log.end)
        self.min_insync = min_insync
        self.max_message_bytes = max_bytes
        self.record_rules = RecordRules()  # the topic configs that a leader applies to each new batch
        self.leader = -1
        self.leader_epoch = -1
        self.leading: PartitionLeaderRole | None = None  # the state as leader, if this broker leads
        self.following: FollowerRole | None = None  # the state as follower, if this broker follows
        self.damaged = ""  # why this replica must not be used any more; empty if it can be used
        self.bytes_out = 0  # sent to consumers by this process
        self.records_out = 0  # the same, counted in offsets

    @property
    def hw(self) -> int:
        """The high watermark as this broker knows it."""
        return self._hw if self.following is None else self.following.hw

    @hw.setter
    def hw(self, value: int) -> None:
        self._hw = value

    @property
    def role(self) -> PartitionLeaderRole | FollowerRole | None:
        """The state as leader or follower; None while there is no known leader."""
        return self.leading or self.following

    @property
    def readable_hw(self) -> int:
        """The high watermark for consumers; -1 until a new leader has one in its own epoch (KIP-207)."""
        leading = self.leading
        if leading is None or self._hw < leading.start:
            return -1
        return self._hw

    @property
    def last_stable(self) -> int:
        """The offset up to which readers of committed transactions may read."""
        return self.log.last_stable(self.hw)

    def lead(self, me: int, state: PartitionState, now: Millis) -> None:
        """Become the leader. The epoch is written to the epoch cache before any request is served (KAFKA-7415). The
        high watermark stays.
        """
        self._leave()
        self.leader, self.leader_epoch = state.leader, state.leader_epoch
        self.log.assign_epoch(state.leader_epoch)
        self.leading = PartitionLeaderRole(me, self.log, state, self.min_insync, now)

    def follow(self, state: PartitionState, lower: Callable[[int], Generation | None]) -> FollowerRole:
        """Follow the leader of a new epoch. The result may have to wait for a truncation before it can fetch."""
        waiting = None if self.following is None else self.following.truncating
        self._leave()
        self.leader, self.leader_epoch = state.leader, state.leader_epoch
        following = FollowerRole(self.partition, self.log, state.leader_epoch, self._hw, lower)
        # The recovery point is already being lowered, and the truncation is still necessary.
        following.truncating = waiting
        if waiting is None and self.log.purged > self.log.end and self.log.producers.open:
            following.reset(0)  # the leader may have removed a marker that this log needs (`broker/tombstones`)
        self.following = following
        return following

    def wait(self, state: PartitionState) -> None:
        """Stop leading or following, because the partition has no leader."""
        self._leave()
        self.leader, self.leader_epoch = state.leader, state.leader_epoch

    def close(self) -> None:
        """Stop using this replica. Neither its role nor the budget of the caches keeps anything of it in memory."""
        self._leave()
        self.log.tail.clear()
        self.log.indexes.clear()

    def _leave(self) -> None:
        self._hw = self.hw
        self.leading = self.following = None
