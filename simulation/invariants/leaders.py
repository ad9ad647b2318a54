"""Checks partition leaders, and the replicas that may become leaders.

P4        The leader of the current epoch has all committed records.
P5        Every replica that could be elected next also has all committed records. A violation of this is the earliest
          warning of a loss.
P6        The leader's maximal ISR includes the ISR and the ELR that the controller knows.
P16       Only one process appends as leader in each leader epoch.
P17       The high watermark only counts offsets that followers have reached with a fetch in the current leader epoch,
          from the process that the leader knows as registered.
P18       A follower joins the ISR only after it has fetched up to the offset at which the current leader epoch began.
COUNTED   The log of each member of the maximal ISR reaches the offset that the current leader assumes for it. During a
          leader epoch, a follower's disk may become corrupt. But the follower must not replace its log, or truncate
          records that it has reported. Otherwise the leader would count records that do not exist any more.
PRISTINE  If the controller marks a partition as never written, no record was ever committed there. Such a partition may
          elect any replica.
"""

from __future__ import annotations

from ...actors.messages.envelope import Envelope, Partition
from ...actors.messages.replication import Fetch
from ..oracle import Checker
from ..state_views import (
    LeadingView,
    PartitionStateView,
    ProposalView,
    broker_epoch_of,
    images_of,
    leading_of,
    replicas_of,
)
from ..world import Host, World
from .metadata import MetadataChecker
from .replica_logs import ReplicaLog, ReplicaLogsChecker


class LeadersChecker(Checker):
    """Checks the replicas and the metadata that the last input has changed."""

    looks_at = frozenset(("controller", "broker"))
    hears = (Fetch,)

    def __init__(self, metadata: MetadataChecker, copies: ReplicaLogsChecker) -> None:
        self.metadata = metadata
        self.copies = copies
        # the process that appends in each leader epoch: its host and start number
        self.writers: dict[tuple[Partition, int], tuple[str, int]] = {}
        self.starts: dict[tuple[Partition, int], int] = {}  # the offset at which each leader epoch began
        # the highest fetch offset of each follower in each leader epoch
        self.fetched: dict[tuple[Partition, int, int], int] = {}
        self._adopted: dict[tuple[str, Partition], LeadingView] = {}
        self._proposed: dict[tuple[str, Partition], ProposalView] = {}

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        body = envelope.body
        if isinstance(body, Fetch) and envelope.to == "broker" and _lives(world.hosts[target], body):
            for wanted in body.wanted:
                place = (wanted.partition, wanted.leader_epoch, body.replica)
                if wanted.offset > self.fetched.get(place, -1):
                    self.fetched[place] = wanted.offset

    def handled(self, world: World, host: Host) -> None:
        if not self.metadata.changed and not self.copies.changed:
            return
        for before, state in self.metadata.changed:
            self._joined(before, state)
        for copy in self.copies.changed:
            if copy.leading is not None:
                self._leader(world, host, copy, copy.leading)
            elif copy.fresh:
                self._replaced(world, host, copy.partition)
        for partition in self._touched():
            self._candidates(world, partition)

    def _touched(self) -> list[Partition]:
        """Return the partitions whose eligible replicas, committed records or logs have just changed."""
        found = {copy.partition for copy in self.copies.changed if copy.fresh or copy.moved[1] > copy.moved[0]}
        found |= {state.partition for _, state in self.metadata.changed}
        return sorted(found)

    # --- Leaders ---

    def _leader(self, world: World, host: Host, copy: ReplicaLog, leading: LeadingView) -> None:
        partition = copy.partition
        if copy.added and any(line.epoch == leading.epoch for line in copy.added) and not copy.fresh:
            self.premise("P16")
            writer = self.writers.setdefault((partition, leading.epoch), (host.name, host.life))
            if writer != (host.name, host.life):
                self.violated(
                    "P16", f"{host.name} and {writer[0]} both write in epoch {leading.epoch} of {_name(copy)}"
                )
        state = self.metadata.partitions.get(partition)
        current = state is not None and state.leader_epoch == leading.epoch
        if self._adopted.get((host.name, partition)) is not leading:
            self._adopted[host.name, partition] = leading
            known = self.starts.setdefault((partition, leading.epoch), leading.start)
            if known != leading.start:
                self.violated("P16", f"epoch {leading.epoch} of {_name(copy)} began at {known} and at {leading.start}")
            if current:
                self._complete(copy, leading)
        if current and state is not None:
            self._superset(copy, leading, state)
            for member in leading.maximal_isr:
                self._counted(world, copy.partition, leading, member)
        if copy.moved[1] > copy.moved[0]:
            self._fenced(copy, leading)
        proposal = leading.proposal
        if proposal is not None and self._proposed.get((host.name, partition)) is not proposal:
            self._proposed[host.name, partition] = proposal
            self._may_join(host, copy, leading, proposal)

    def _complete(self, copy: ReplicaLog, leading: LeadingView) -> None:
        end, chain = self.copies.history(copy.partition).newest()
        self.premise("P4")
        if copy.mirror.chain_below(end) != chain:
            self.violated(
                "P4",
                f"{copy.host} leads epoch {leading.epoch} of {_name(copy)} without all that is committed: it ends at "
                f"{copy.mirror.end}, committed is {end}",
            )

    def _superset(self, copy: ReplicaLog, leading: LeadingView, state: PartitionStateView) -> None:
        if len(leading.isr) < leading.min_insync:
            return
        self.premise("P6")
        missing = {*state.isr, *state.elr} - {*leading.maximal_isr}
        if missing:
            self.violated(
                "P6", f"{copy.host} counts {leading.maximal_isr} for {_name(copy)}, but the controller has {state}"
            )

    def _counted(self, world: World, partition: Partition, leading: LeadingView, member: int) -> None:
        """COUNTED: Check the log of one member. This includes members with a damaged disk: corrupt data does not change
        the length of a log.
        """
        broker, progress = self.metadata.brokers.get(member), leading.followers.get(member)
        if broker is None or progress is None:
            return
        host = world.hosts[broker.endpoint]
        replica = replicas_of(host).get(partition)
        # A process with another broker epoch has not reported any offset yet.
        present = progress.broker_epoch == broker_epoch_of(host)
        if replica is None or not present or replica.leader_epoch != leading.epoch:
            return
        self.premise("COUNTED")
        if progress.end > replica.log.end:
            what = f"{progress.end} of {partition.topic[:6]}-{partition.index} are counted for {host.name}"
            self.violated("COUNTED", f"{what} in epoch {leading.epoch}, its log ends at {replica.log.end}")

    def _replaced(self, world: World, host: Host, partition: Partition) -> None:
        """COUNTED: Check a follower whose log was just opened, because the new log may have replaced another one."""
        state = self.metadata.partitions.get(partition)
        leader = None if state is None else self.metadata.brokers.get(state.leader)
        if state is None or leader is None:
            return
        replica = replicas_of(world.hosts[leader.endpoint]).get(partition)
        leading = None if replica is None else leading_of(replica)
        number = next((n for n, broker in self.metadata.brokers.items() if broker.endpoint == host.name), -1)
        if leading is not None and leading.epoch == state.leader_epoch and number in leading.maximal_isr:
            self._counted(world, partition, leading, number)

    def _fenced(self, copy: ReplicaLog, leading: LeadingView) -> None:
        me = next((n for n, broker in self.metadata.brokers.items() if broker.endpoint == copy.host), -1)
        for member in leading.maximal_isr:
            if member == me:
                continue
            self.premise("P17")
            asked = self.fetched.get((copy.partition, leading.epoch, member), -1)
            progress = leading.followers.get(member)
            if asked < copy.moved[1] or progress is None or progress.end < copy.moved[1]:
                self.violated(
                    "P17",
                    f"{copy.host} moved the high watermark of {_name(copy)} to {copy.moved[1]} in epoch"
                    f" {leading.epoch}, but {member} asked only for {asked} in it",
                )

    def _may_join(self, host: Host, copy: ReplicaLog, leading: LeadingView, proposal: ProposalView) -> None:
        """P18: Check an ISR change that a leader proposes, with the metadata that this leader has. The controller may
        know more.
        """
        image = next((image for actor, image in images_of(host) if actor == "broker"), None)
        if image is None:
            return
        for number, epoch in proposal.isr:
            if number in leading.isr:
                continue
            self.premise("P18")
            broker = image.brokers.get(number)
            if broker is None or broker.fenced or broker.stopping or broker.epoch != epoch:
                what = f"{host.name} proposes {number} of broker epoch {epoch} for {_name(copy)}"
                self.violated("P18", f"{what}, which it knows to be {broker}")

    # --- Replicas that may become leaders ---

    def _joined(self, before: PartitionStateView | None, state: PartitionStateView) -> None:
        if before is None or before.leader_epoch != state.leader_epoch:
            return
        partition: Partition = state.partition
        start = self.starts.get((partition, state.leader_epoch))
        if start is None and not self.copies.seen(partition):
            return  # the checkers could not see where the epoch began
        for number in sorted({*state.isr} - {*before.isr}):
            self.premise("P18")
            asked = self.fetched.get((partition, state.leader_epoch, number), -1)
            if start is None or asked < start:
                self.violated("P18", f"{number} joined {state} with {asked}, the leader's epoch begins at {start}")
            broker = self.metadata.brokers.get(number)
            if broker is None or broker.fenced or broker.stopping:
                self.violated("P18", f"{number} joined {state}, but is fenced or stopping: {broker}")

    def _candidates(self, world: World, partition: Partition) -> None:
        state = self.metadata.partitions.get(partition)
        end, chain = self.copies.history(partition).newest()
        if state is not None and state.pristine:
            self.premise("PRISTINE")
            if end > 0:
                self.violated("PRISTINE", f"up to {end} is committed of {partition.index}, yet it is pristine: {state}")
        if state is None or end == 0:
            return
        for number in sorted({*state.isr, *state.elr}):
            copy = self.copies.member(number, partition)
            if copy is None:
                continue
            host = world.hosts[copy.host]
            open_here = partition in replicas_of(host) and copy.life == host.life
            if not open_here or not self.copies.judged(host, number, copy):
                continue
            self.premise("P5")
            if copy.mirror.chain_below(end) != chain:
                self.violated(
                    "P5",
                    f"{copy.host} could be elected for {_name(copy)} ({state}) without all that is committed: it ends"
                    f" at {copy.mirror.end}, committed is {end}",
                )


def _name(copy: ReplicaLog) -> str:
    return f"{copy.partition.topic[:6]}-{copy.partition.index}"


def _lives(host: Host, fetch: Fetch) -> bool:
    """Return whether a fetch comes from the registered process of the follower, as the receiver knows it (KIP-903)."""
    image = next((image for actor, image in images_of(host) if actor == "broker"), None)
    known = None if image is None else image.brokers.get(fetch.replica)
    return image is None or (known is not None and known.epoch == fetch.broker_epoch)
