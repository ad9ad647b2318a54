"""Checks consumer groups and their coordinators.

    G1   A coordinator assigns each partition to at most one member.
    G2   No two current members both believe that they own a partition.
    G3   The target assignment gives each subscribed partition to exactly one member that is subscribed to it.
    G4   Member epochs never decrease. A member that has reached the epoch of the target assignment owns no partition of
         another member.
    G5   Only a current member of a group can commit offsets.
    G6   A client that reads committed offsets gets the latest acknowledged commit, or a later one. The deletion of a
         group counts as a commit of nothing.
    G7   The committed offsets of a group with members do not expire, and those that they read are not deleted.
    G8   The number of members and the size of their metadata are limited.
    G9   All records below a committed offset were delivered to a member of the group.
    GL1  Groups become stable at the end of a run. The workload checks this (`converged`).
    GL2  Each coordinator finishes loading its partition.

The state in a coordinator's memory includes records that are written to its log but not committed yet, and no others.
So the invariants must hold for this state at every moment. Answers to clients are compared with the commits that were
acknowledged before.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from typing import NamedTuple, Protocol, cast

from ...actors.clients.group_consumer import GroupConsumerActor
from ...actors.errors import ErrorCode
from ...actors.groups.coordinator_result import MAX_MEMBER_BYTES
from ...actors.groups.coordinator_shard import GroupCoordinatorShard
from ...actors.groups.records import Member, MemberState, OffsetValue
from ...actors.groups.state import ConsumerGroup, Group
from ...actors.messages.envelope import Envelope, Partition
from ...actors.messages.group_admin import DeleteGroup, GroupDeleted
from ...actors.messages.groups import JOINING, GroupHeartbeat, GroupHeartbeatDone, GroupRequest
from ...actors.messages.offsets import CommitOffsets, DeleteOffsets, FetchOffsets, OffsetsCommitted, OffsetsFetched
from ...actors.metadata.internal_topics import INTERNAL_TOPICS
from ...transport.kafka.metadata_view import topic_id_of
from ..kafka_clients.member import KafkaMember
from ..oracle import Checker
from ..state_views import coordinator_of, looking_at, shards_of
from ..world import Host, World
from .run_view import RunView

STALE_US = 4_000_000
"""How old the answer of a replaced coordinator may be, if a client asks with the old leader epoch. This is the duration
of a lease, as for partition leaders.
"""

Seen = tuple[str, Partition, int]  # host, partition, leader epoch


class _Commit(NamedTuple):
    """A committed offset, with its position in the coordinator's log and the leader epoch in which it was written."""

    end: int
    epoch: int
    value: OffsetValue


class _Acked(NamedTuple):
    """An acknowledged commit for a partition."""

    end: int
    epoch: int
    at_us: int


class _OffsetFetch(NamedTuple):
    """A request for committed offsets. `acked` has the acknowledged commits that the answer must include, or newer
    ones.
    """

    group: str
    partitions: frozenset[Partition] | None  # None: all
    acked: Mapping[Partition, _Acked]


def _belief(host: Host) -> tuple[str, int, Collection[Partition]]:
    """Return the member id, the epoch and the partitions of the member on a host."""
    consumer = host.node.actors.get("consumer") if host.node is not None else None
    if isinstance(consumer, GroupConsumerActor):
        member = consumer.coordinator.member
        return member.member, member.epoch, member.owned
    if isinstance(consumer, KafkaMember):
        topics = consumer.topics
        owned = [Partition(topic_id_of(topics[name].id), at) for name, at in sorted(consumer.owned) if name in topics]
        return consumer.member, consumer.epoch, owned
    return "", JOINING, ()


def _may_commit(member: Member, request: CommitOffsets) -> bool:
    """An earlier epoch is good only for partitions that the member has owned ever since (KIP-1251)."""
    if member.classic is not None or request.epoch >= member.epoch:
        return request.epoch == member.epoch
    kept = {at for at, since in (member.kept_since or {}).items() if since <= request.epoch}
    return {Partition(*new.partition) for new in request.offsets} <= kept & (member.assigned | member.revoking)


class _Deliveries(Protocol):
    """The field of `workloads.groups.GroupsWorkload` that the checker reads."""

    delivered: dict[tuple[str, int], list[tuple[int, int]]]


class GroupsChecker(Checker):
    """Watches coordinators, members, and the messages between them."""

    clients_too = True
    looks_at = frozenset(("groups", "consumer"))
    says = (OffsetsCommitted, OffsetsFetched, GroupHeartbeatDone, GroupDeleted)
    hears = (CommitOffsets, FetchOffsets, GroupHeartbeat, DeleteGroup, DeleteOffsets)

    def __init__(self, run: RunView) -> None:
        self.run = run
        self.expired: set[tuple[str, Partition]] = set()  # by group: offsets that a coordinator has let expire
        # how much of each log was checked, and whether the coordinator had loaded it
        self._looked: dict[Seen, tuple[int, bool]] = {}
        # the latest leader epoch in which a coordinator has loaded its partition
        self._terms: dict[Partition, int] = {}
        # offsets that were written by the current coordinator at that time
        self._commits: dict[tuple[str, Partition], list[_Commit]] = {}
        self._offsets: dict[tuple[Seen, str], dict[Partition, OffsetValue]] = {}  # the offsets at the last check
        self._acked: dict[str, dict[Partition, list[_Acked]]] = {}  # in the order of the log
        # by client, start of its process, broker and request id
        self._asked: dict[tuple[str, int, str, int], _OffsetFetch] = {}
        # each commit request, and the reason why it must be refused ("" if there is none)
        self._committing: dict[tuple[str, int, str, int], tuple[CommitOffsets, str]] = {}
        # by group: the highest end of its coordinator's log at which it had to grant a request to delete
        self._deletable: dict[str, int] = {}
        self._deleting: dict[tuple[str, int, str, int], tuple[str, int]] = {}  # each request's group, and the lowest
        self._joining: dict[tuple[str, str], None] = {}  # members whose latest heartbeat asks to join
        self._member_epochs: dict[tuple[str, str], int] = {}  # the latest member epoch that each member received
        # by client: start of its process, member id, member epoch, and owned partitions
        self._believed: dict[str, tuple[int, str, int, tuple[Partition, ...]]] = {}

    def acknowledged(self, group: str) -> int:
        """Return the log offset after the newest acknowledged commit of a group."""
        return max((acked[-1].end for acked in self._acked.get(group, {}).values()), default=0)

    # --- Messages ---

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        body = cast("GroupRequest", envelope.body)
        place = (envelope.sender, int(envelope.incarnation), target, body.id)
        if type(body) is CommitOffsets:
            # a repeated request may be valid by now, even if the first one was not
            if self._committing.get(place, (body, "new"))[1]:
                self._committing[place] = (body, self._stale(world.hosts[target], body))
        elif type(body) is FetchOffsets:
            wanted = None if body.partitions is None else frozenset(Partition(*each) for each in body.partitions)
            self._asked[place] = _OffsetFetch(body.group, wanted, self._due(body, world.now))
        elif type(body) is GroupHeartbeat and body.member_epoch == JOINING:
            self._joining[body.group, body.member] = None
        elif isinstance(body, DeleteGroup | DeleteOffsets):
            self._deletion_arrived(place, self._coordinates(world.hosts[target], body.group), body)

    def _deletion_arrived(
        self,
        place: tuple[str, int, str, int],
        shard: GroupCoordinatorShard | None,
        request: DeleteGroup | DeleteOffsets,
    ) -> None:
        name = request.group
        if shard is None:  # a coordinator that is loading its log may serve the request later
            ends = (each[-1].end for (group, _), each in self._commits.items() if group == name and each)
            self._deletable[name] = max((self._deletable.get(name, 0), *ends))
            return
        named = request.partitions if isinstance(request, DeleteOffsets) else ()
        if not shard.members(name) or any(not self._may_read(shard, name, [Partition(*each)]) for each in named):
            self._deletable[name] = max(shard.log.end, self._deletable.get(name, 0))
        self._deleting[place] = min((name, shard.log.end), self._deleting.get(place, (name, shard.log.end)))

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        body = envelope.body
        if type(body) is OffsetsCommitted:
            asked = self._committing.get(self._place(source, to, envelope, body.id))
            if asked is not None:
                self._committed(world, source, body, *asked)
        elif type(body) is OffsetsFetched and body.error is ErrorCode.NONE:
            fetch = self._asked.get(self._place(source, to, envelope, body.id))
            if fetch is not None:
                self._fetched(world, source, body, fetch)
        elif type(body) is GroupHeartbeatDone and body.error is ErrorCode.NONE and body.member_epoch > JOINING:
            self._heartbeat_answered(to, envelope, body)
        elif type(body) is GroupDeleted and body.error is ErrorCode.NONE:
            self._deleted(world, source, *self._deleting.get(self._place(source, to, envelope, body.id), ("", 0)))

    @staticmethod
    def _place(source: str, to: str, envelope: Envelope, request: int) -> tuple[str, int, str, int]:
        client = f"{to.removeprefix('@').partition('#')[0]}/{envelope.to}"
        return client, int(envelope.to_incarnation), source, request

    # --- G5, G9: commits ---

    def _stale(self, host: Host, request: CommitOffsets) -> str:
        """Return why the receiver must refuse this commit now, or "" if it may accept the commit."""
        for shard in shards_of(host).values():
            group = shard.groups.get(request.group)
            live = shard.classic.live(request.group)
            if live is not None and live.members:
                member = live.members.get(request.member)
                if member is None or request.epoch != live.generation:
                    return f"generation {live.generation} of {sorted(live.members)}"
                replaced = bool(request.instance) and live.static.get(request.instance) != request.member
                return "its static name is another one's" if replaced else ""
            if group is not None and group.consumer is not None and group.consumer.members:
                known = group.consumer.members.get(request.member)
                return "" if known is not None and _may_commit(known, request) else f"{request.member} is {known}"
            if group is not None:
                return "nobody is in it" if request.epoch >= 0 else ""
        return ""

    def _committed(self, world: World, source: str, answer: OffsetsCommitted, request: CommitOffsets, why: str) -> None:
        if why:
            self.premise("G5")
        if answer.error is not ErrorCode.NONE:
            return
        what = f"{source} took a commit of {request.member or 'nobody'} in epoch {request.epoch} of {request.group}"
        if why:
            self.violated("G5", f"{what}: {why}")
        shard = self._coordinates(world.hosts[source], request.group)
        epoch = -1 if shard is None else shard.log.leader_epoch
        acked = self._acked.setdefault(request.group, {})
        refused = {Partition(*outcome.partition) for outcome in answer.partitions if outcome.error}
        for new in request.offsets:
            partition = Partition(*new.partition)
            if partition in refused:
                continue
            known = self._commits.get((request.group, partition), [])
            same = [each for each in known if (each.value.offset, each.value.metadata) == (new.offset, new.metadata)]
            if not same:
                self.violated("G6", f"{what}, and has not written {new}")
            # The same offset may have been requested and written several times. A copy above the high watermark may be
            # lost later, and the answer only proves that one copy is committed. So the last copy below the high
            # watermark counts.
            committed = [each for each in same if shard is not None and each.end <= shard.log.hw]
            newest = (committed or same)[-1]
            before = acked.setdefault(partition, [])
            if not before or newest.end > before[-1].end:
                before.append(_Acked(newest.end, epoch, world.now))
                while len(before) > 1 and world.now - before[1].at_us > STALE_US:
                    del before[0]

    def _deleted(self, world: World, source: str, group: str, end: int) -> None:
        """Note the deletion of a group, which has followed this offset in the log of its coordinator."""
        epoch = max((shard.log.leader_epoch for shard in shards_of(world.hosts[source]).values()), default=-1)
        for before in self._acked.get(group, {}).values():
            if before[-1].end <= end:
                before.append(_Acked(end + 1, epoch, world.now))

    # --- G6: answers ---

    def _due(self, request: FetchOffsets, now: int) -> dict[Partition, _Acked]:
        """Return the acknowledged commits that the answer must include.

        If the request has an old leader epoch, a replaced coordinator may answer it. For a limited time this
        coordinator may not know the commits that the next ones have acknowledged.
        """
        due = {}
        for partition, acked in self._acked.get(request.group, {}).items():
            for each in reversed(acked):
                if request.leader_epoch >= each.epoch or now - each.at_us >= STALE_US:
                    due[partition] = each
                    break
        return due

    def _fetched(self, world: World, source: str, answer: OffsetsFetched, fetch: _OffsetFetch) -> None:
        answered = {Partition(*kept.partition): kept for kept in answer.offsets}
        for partition, acked in fetch.acked.items():
            if fetch.partitions is not None and partition not in fetch.partitions:
                continue
            expired = (fetch.group, partition) in self.expired or acked.end <= self._deletable.get(fetch.group, -1) + 1
            if partition not in answered and expired:
                continue
            self.premise("G6")
            kept = answered.get(partition)
            what = f"{source} told {kept} of {fetch.group} ({partition.index}), acknowledged is {acked}"
            if kept is None or kept.offset < 0:
                if not expired:
                    self.violated("G6", what)
                continue
            known = self._commits.get((fetch.group, partition), [])
            same = [each for each in known if (each.value.offset, each.value.metadata) == (kept.offset, kept.metadata)]
            if not same or same[-1].end < acked.end:
                self.violated("G6", what)

    # --- G4: member epochs ---

    def _heartbeat_answered(self, to: str, envelope: Envelope, answer: GroupHeartbeatDone) -> None:
        place = (to.removeprefix("@").partition("#")[0], answer.member)
        self.premise("G4")
        before = self._member_epochs.get(place, -1)
        joined = any(member == answer.member for _, member in self._joining)
        if answer.member_epoch < before and not joined:
            self.violated("G4", f"{answer.member} was told epoch {answer.member_epoch} after {before}")
        self._member_epochs[place] = answer.member_epoch

    # --- The state of coordinators and members ---

    def handled(self, world: World, host: Host) -> None:
        if "groups" not in self.run.workloads:
            return
        changed: dict[str, None] = {}
        for partition, shard in shards_of(host).items():
            seen = (host.name, partition, shard.log.leader_epoch)
            now = (shard.log.end, shard.log.loaded)
            if self._looked.get(seen) == now or not shard.log.loaded:
                continue
            fresh = not self._looked.get(seen, (0, False))[1]
            self._looked[seen] = now
            self._terms[partition] = max(self._terms.get(partition, -1), shard.log.leader_epoch)
            for group in list(shard.groups.values()):
                self._look(shard, group, seen, looking_at(host, partition), fresh=fresh)
                changed[group.name] = None
            self._gone(shard, seen)
        consumer = host.node.actors.get("consumer") if host.node is not None else None
        if isinstance(consumer, GroupConsumerActor) and self._client(host, consumer):
            changed[consumer.coordinator.member.link.group] = None
        elif isinstance(consumer, KafkaMember):
            changed[consumer.membership.group] = None
        for name in changed:
            self._owners(world, name)

    def _look(
        self, shard: GroupCoordinatorShard, group: Group, seen: Seen, looking: Collection[str], *, fresh: bool
    ) -> None:
        self._offsets_of(shard, group, seen, fresh=fresh)
        limit = shard.settings.max_members
        live = shard.classic.live(group.name)
        if live is not None:
            self._bounded(group.name, len(live.members) + len(live.pending_members), limit)
            for classic in live.members.values():
                size = sum(len(each.metadata) for each in classic.protocols)
                if size > MAX_MEMBER_BYTES:
                    self.violated("G8", f"{classic.member} of {group.name} says {size} bytes of itself")
        if group.consumer is not None:
            self._bounded(group.name, len(group.consumer.members), limit)
            self._members(shard, group.name, group.consumer, looking)

    def _bounded(self, name: str, size: int, limit: int) -> None:
        if size >= limit:
            self.premise("G8")
        if size > limit:
            self.violated("G8", f"group {name} has {size} members, allowed are {limit}")

    def _members(self, shard: GroupCoordinatorShard, name: str, state: ConsumerGroup, looking: Collection[str]) -> None:
        """Check G1, G3, G4 and G8 for a group with the protocol of KIP-848."""
        value = state.value
        owners: dict[Partition, str] = {}
        targets: dict[Partition, str] = {}
        for member_id, member in state.members.items():
            self.premise("G1")
            for partition in sorted(member.assigned | member.revoking):
                other = owners.setdefault(partition, member_id)
                if other != member_id:
                    self.violated("G1", f"{partition.index} of {name} is with {other} and {member_id}")
            for partition in sorted(member.target):
                other = targets.setdefault(partition, member_id)
                if other != member_id:
                    self.violated("G3", f"{partition.index} of {name} is meant for {other} and {member_id}")
            at_target = member.epoch == value.assignment_epoch and member.state is not MemberState.UNREVOKED
            if at_target and not member.assigned <= member.target:
                self.violated("G4", f"{member_id} of {name} has reached its epoch with what is not its: {member}")
            unlike = at_target and member.assigned != member.target
            if member.state is MemberState.STABLE and (member.revoking or unlike):
                self.violated("G4", f"{member_id} of {name} is stable, and {member}")
            size = sum(map(len, (*member.topics, member.pattern, member.metadata)))
            if size > MAX_MEMBER_BYTES:
                self.violated("G8", f"{member_id} of {name} says {size} bytes of itself")
        if value.epoch == value.assignment_epoch:
            self._target(shard, name, state, targets, looking)

    def _target(
        self,
        shard: GroupCoordinatorShard,
        name: str,
        state: ConsumerGroup,
        targets: Mapping[Partition, str],
        looking: Collection[str],
    ) -> None:
        """G3: Check that each subscribed partition is assigned to a member that is subscribed to it."""
        if not state.members or name in looking:
            return  # the topics have changed, and the coordinator will soon compute a new assignment
        self.premise("G3")
        topics = shard.topics
        wanted: dict[str, dict[Partition, None]] = {}
        for member_id, member in state.members.items():
            names = [topic for topic in topics.by_name if self._wants(member, topic)]
            wanted[member_id] = {
                Partition(topics.by_name[topic].id, index): None
                for topic in names
                for index in range(topics.by_name[topic].partitions)
            }
        for partition, member_id in targets.items():
            if partition.topic in topics.by_id and partition not in wanted[member_id]:
                self.violated("G3", f"{partition.index} of {name} is meant for {member_id}, which does not want it")
        missing = [partition for each in wanted.values() for partition in each if partition not in targets]
        if missing:
            self.violated("G3", f"{missing[0].index} of {name} is meant for nobody: {state.value}")

    @staticmethod
    def _wants(member: Member, topic: str) -> bool:
        if topic in member.topics:
            return True
        return bool(member.pattern) and topic not in INTERNAL_TOPICS and re.fullmatch(member.pattern, topic) is not None

    # --- G7, G9: offsets ---

    def _offsets_of(self, shard: GroupCoordinatorShard, group: Group, seen: Seen, *, fresh: bool) -> None:
        """Collect the offsets that a coordinator has written, and check them.

        A replaced coordinator may still write records, although the next one has loaded the partition. These records
        are ignored here, because the next leaders do not have them in their logs. If a later leader has such a record
        all the same, the record is counted when that leader's state is first checked.
        """
        before = self._offsets.get((seen, group.name), {})
        self._offsets[seen, group.name] = dict(group.offsets)
        for partition, value in group.offsets.items():
            if before.get(partition) == value:
                continue
            commits = self._commits.setdefault((group.name, partition), [])
            if fresh and any(each.value == value for each in commits):
                continue  # the coordinator loaded this offset from its log, and did not write it now
            if shard.log.leader_epoch == self._terms[shard.log.partition]:
                if shard.members(group.name):
                    self._once(group.name, partition, value, commits)
                commits.append(_Commit(shard.log.end, shard.log.leader_epoch, value))
            if group.name == "g":
                self._delivered(shard, group.name, partition, value)
        gone = [partition for partition in before if partition not in group.offsets]
        if gone and not fresh:
            self._forgotten(shard, group.name, gone)

    def _once(self, name: str, partition: Partition, value: OffsetValue, commits: list[_Commit]) -> None:
        """G6: Check that no commit of a member is written a second time after a newer one. The metadata of each commit
        is unique.
        """
        same = [each for each in commits if (each.value.offset, each.value.metadata) == (value.offset, value.metadata)]
        acked = self._acked.get(name, {}).get(partition)
        if value.metadata and same and acked and same[-1].end < acked[-1].end:
            self.violated("G6", f"{value} of {partition.index} is committed in {name} once more, since was {acked[-1]}")

    def _gone(self, shard: GroupCoordinatorShard, seen: Seen) -> None:
        """G7: Check that the deleted groups had no members, if they had committed offsets."""
        for place in [place for place in self._offsets if place[0] == seen and place[1] not in shard.groups]:
            gone = list(self._offsets.pop(place))
            if gone:
                self._forgotten(shard, place[1], gone)

    def _forgotten(self, shard: GroupCoordinatorShard, name: str, partitions: list[Partition]) -> None:
        self.premise("G7")
        members = shard.members(name)
        if members and (name not in self._deletable or self._may_read(shard, name, partitions)):
            self.violated("G7", f"{len(partitions)} offsets of {name} were forgotten, which has {members} members")
        if self.run.swarm.workloads.get("groups", {}).get("retention_ms"):
            self.expired.update((name, partition) for partition in partitions)

    def _may_read(self, shard: GroupCoordinatorShard, name: str, partitions: list[Partition]) -> bool:
        """Whether a member is subscribed to one of these partitions. Classic members say that in bytes of their own."""
        group, topics = shard.groups.get(name), {shard.topics.name(each.topic) for each in partitions}
        if group is not None and group.consumer is not None:  # a first round of classic members is not stored yet
            return any(self._wants(member, topic) for member in group.consumer.members.values() for topic in topics)
        return name != "g"  # only its members change their subscriptions

    def _delivered(self, shard: GroupCoordinatorShard, name: str, partition: Partition, value: OffsetValue) -> None:
        """G9: Check that all records below a committed offset were delivered to a member."""
        workload = cast("_Deliveries", self.run.workloads["groups"])
        ranges = workload.delivered.get((shard.topics.name(partition.topic), partition.index), [])
        self.premise("G9")
        low, high = ranges[0] if ranges else (0, 0)
        if value.offset > 0 and not (low <= 0 and value.offset <= high):
            self.violated("G9", f"{value.offset} of {partition.index} is committed in {name}, delivered was {ranges}")

    # --- G2: partitions that members believe to own ---

    def _client(self, host: Host, consumer: GroupConsumerActor) -> bool:
        """Note the member's state, and return whether it has changed."""
        member = consumer.coordinator.member
        now = (host.life, member.member, member.epoch, tuple(member.owned))
        before = self._believed.get(host.name)
        self._believed[host.name] = now
        if before is not None and before[:2] == now[:2] and JOINING < member.epoch < before[2]:
            self.violated("G4", f"{host.name} went back from member epoch {before[2]} to {member.epoch}")
        return before != now

    def _owners(self, world: World, name: str) -> None:
        found = coordinator_of(world, name)
        group = None if found is None else found.shard.groups.get(name)
        if group is None or group.consumer is None:
            return
        owners: dict[Partition, str] = {}
        for host in world.hosts.values():
            member, epoch, owned = _belief(host)
            if member not in group.consumer.members or epoch <= JOINING:
                continue
            self.premise("G2")
            for partition in owned:
                other = owners.setdefault(partition, host.name)
                if other != host.name:
                    what = f"{other} and {host.name} are in {name} and both own {partition.index}"
                    self.violated("G2", f"{what}: {group.consumer.members}")

    # --- The final check ---

    def at_rest(self, world: World) -> None:
        """GL2: Check that each coordinator has loaded its partition."""
        for host in world.hosts.values():
            for partition, shard in shards_of(host).items():
                self.premise("GL2")
                if not shard.log.loaded:
                    self.violated("GL2", f"{host.name} leads {partition.index} and has not read it")

    @staticmethod
    def _coordinates(host: Host, group: str) -> GroupCoordinatorShard | None:
        return next((shard for shard in shards_of(host).values() if group in shard.groups), None)
