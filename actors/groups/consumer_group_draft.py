"""Decides how a group of the heartbeat protocol changes. It works on a draft of the group; the differences are then
written to the log.

A group has two epochs. The *group epoch* rises when a member joins, leaves or changes its subscription, and when
subscribed topics are created, deleted or get more partitions. The *assignment epoch* is the group epoch for which the
newest assignment was made. The assignment gives each member a target. Each member moves towards its target with its own
heartbeats (`reconciliation`).

With the assignors `uniform` and `range` the coordinator computes the assignment at once. With `AT_LEADER` the leader of
the group computes it, as in the classic protocol. The leader is the oldest member. It gets the members and the topics
in an answer to a heartbeat, and sends its plan with the next one; until then all members keep their partitions. If the
plan is not legal, or does not arrive within `PLAN_MS`, the next oldest member becomes the leader. If all members have
failed, the coordinator uses `uniform` once.

When many members join together, the coordinator does not compute an assignment for each of them. The caller decides
when a new assignment may be made (`conclude`). Until then the group epoch is higher than the assignment epoch, and all
members keep their partitions.

A draft stores only its changes and leaves the group as it is. These changes are the records to write, so the group
changes only after a successful write. A decision about one member costs the same in a large group as in a small one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from ..errors import ErrorCode
from ..kernel import Millis
from ..messages.envelope import Partition, TopicName
from ..messages.groups import (
    AT_LEADER,
    JOINING,
    LEAVING_FOR_A_WHILE,
    UNIFORM,
    GroupHeartbeat,
    Plan,
    PlanMember,
    PlanTask,
)
from .assignors import ASSIGNORS, Applicant, Shares, plan_problem, uniform
from .coordinator_result import MAX_MEMBER_BYTES, GroupRequestRefused
from .overlay import Overlay
from .patterns.matching import pattern_problem
from .reconciliation import reconcile
from .records import Entry, GroupKey, GroupValue, Member, MemberKey, MemberState, grouped, partitions_of
from .state import ConsumerGroup, Group
from .topics import Topics

REBALANCE_MS = 60_000
"""How long a member may take to give up partitions if it does not set its own rebalance timeout."""

MAX_REBALANCE_MS = 2**31 - 1  # the highest max.poll.interval.ms of Kafka's clients

PLAN_MS = 5_000
"""How long the leader may take to compute an assignment."""

FIRST_EPOCH = 1


class ReportedOwnership(NamedTuple):
    """The owned partitions in a member's newest heartbeat (None: unchanged), and its member epoch."""

    owned: frozenset[Partition] | None
    epoch: int


class ConsumerGroupDraft:
    """A changed copy of a group. Methods raise `GroupRequestRefused` if a request cannot be granted."""

    def __init__(self, group: Group, topics: Topics, wall: Millis, max_members: int = 0) -> None:
        self.name = group.name
        self._max_members = max_members  # checked when a member joins
        self.topics = topics
        self._group = group
        self._before = group.consumer
        self._wall = wall
        first = GroupValue(FIRST_EPOCH, FIRST_EPOCH, UNIFORM, "", 0, wall)
        self.state = (group.consumer or ConsumerGroup(first)).draft()
        self.causes: list[str] = []  # why the group epoch has risen
        self.gone: dict[str, str] = {}  # removed members, and why they were removed
        self.assigned = False  # whether there is a new assignment
        self._freed: set[Partition] = set()  # partitions that members have given up

    # --- Members ---

    def heartbeat(self, request: GroupHeartbeat, gone: bool) -> Member:
        """Let a member join, or handle the heartbeat of an existing one.

        `gone`: the connection of the member that now has the same static name has closed. Returns the member before its
        reconciliation.
        """
        known = self.state.members.get(request.member)
        if request.member_epoch == JOINING:
            return self._subscribe(request, self._join(request, known, gone))
        if known is None:
            raise self.unknown(request)
        self._check_epoch(request, known)
        return self._subscribe(request, known)

    def unknown(self, request: GroupHeartbeat) -> GroupRequestRefused:
        """Return the error for an unknown member: it was removed, or another member has its static name."""
        other = self.state.static.get(request.instance) if request.instance else None
        if other is not None:
            reason = f"{other} replaced {request.member} as static member {request.instance} of group {self.name}."
            return GroupRequestRefused(ErrorCode.FENCED_INSTANCE_ID, reason)
        reason = f"{request.member} is not a member of group {self.name}: join the group with member epoch 0."
        return GroupRequestRefused(ErrorCode.UNKNOWN_MEMBER_ID, reason)

    def _join(self, request: GroupHeartbeat, known: Member | None, gone: bool) -> Member:
        if request.topics is None and request.pattern is None and known is None:
            raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, "A member that joins must subscribe to topics.")
        namesake = self.state.static.get(request.instance) if request.instance else None
        if namesake is not None and namesake != request.member:
            return self._replace(request, namesake, gone)
        if known is not None:
            return replace(known, previous=JOINING)
        if len(self.state.members) >= self._max_members:
            reason = f"Group {self.name} has {self._max_members} members already."
            raise GroupRequestRefused(ErrorCode.GROUP_MAX_SIZE_REACHED, reason)
        joined = self.state.value.joined + 1
        self.state.value = replace(self.state.value, joined=joined)
        self.causes.append(f"{request.member} joined")
        nothing: frozenset[Partition] = frozenset()
        return Member(
            joined=joined,
            epoch=JOINING,
            previous=JOINING,
            state=MemberState.STABLE,
            assigned=nothing,
            revoking=nothing,
            target=nothing,
            topics=(),
            pattern="",
            assignor="",
            instance=request.instance,
            rack=request.rack,
            client_id=request.client_id,
            host=request.host,
            rebalance_timeout_ms=REBALANCE_MS,
            grace_ms=request.grace_ms,
            metadata=request.metadata,
        )

    def _replace(self, request: GroupHeartbeat, namesake: str, gone: bool) -> Member:
        """A static member returns with a new id and gets its old partitions."""
        old = self.state.members[namesake]
        # A static member of the classic protocol stops without a request.
        if old.epoch != LEAVING_FOR_A_WHILE and old.classic is None and not gone:
            reason = f"{request.instance} is already in group {self.name} as {namesake}, which has not left."
            raise GroupRequestRefused(ErrorCode.UNRELEASED_INSTANCE_ID, reason)
        self._freed |= self.state.remove(namesake)
        self.gone[namesake] = f"{request.member} replaced it as static member {request.instance}"
        if self.state.value.leader == namesake:
            self.state.value = replace(self.state.value, leader=request.member)
        return replace(
            old,
            epoch=JOINING,
            previous=JOINING,
            rack=request.rack,
            client_id=request.client_id,
            host=request.host,
            grace_ms=request.grace_ms,
            classic=None,
        )

    def _check_epoch(self, request: GroupHeartbeat, member: Member) -> None:
        """Check the member epoch of a heartbeat.

        A member may still use its previous epoch if it has not received the answer with the new one. It must then own
        no partition that belongs to another member.
        """
        if request.member_epoch == member.epoch:
            return
        owned = None if request.owned is None else partitions_of(request.owned)
        unheard = request.member_epoch == member.previous and owned is not None
        if not unheard or not (owned or frozenset()) <= member.assigned | member.revoking:
            reason = f"{request.member} is in member epoch {member.epoch}, not {request.member_epoch}: join again."
            raise GroupRequestRefused(ErrorCode.FENCED_MEMBER_EPOCH, reason)

    def _subscribe(self, request: GroupHeartbeat, member: Member) -> Member:
        topics = member.topics if request.topics is None else tuple(sorted(set(request.topics)))
        pattern = member.pattern if request.pattern is None else request.pattern
        assignor = member.assignor if request.assignor is None else request.assignor
        timeout = member.rebalance_timeout_ms
        if request.rebalance_timeout_ms >= 0:
            timeout = min(request.rebalance_timeout_ms, MAX_REBALANCE_MS)
        size = sum(map(len, (*topics, pattern, request.metadata, request.client_id, request.host, request.rack)))
        if size > MAX_MEMBER_BYTES:
            reason = f"The data of a member has at most {MAX_MEMBER_BYTES} bytes, this one has {size}."
            raise GroupRequestRefused(ErrorCode.INVALID_REQUEST, reason)
        if assignor and assignor not in ASSIGNORS and assignor != AT_LEADER:
            reason = f"There is no assignor {assignor!r}; there are {', '.join([*ASSIGNORS, AT_LEADER])}."
            raise GroupRequestRefused(ErrorCode.UNSUPPORTED_ASSIGNOR, reason)
        if pattern and pattern != member.pattern:
            problem = pattern_problem(pattern)
            if problem is not None:
                raise GroupRequestRefused(ErrorCode.INVALID_REGULAR_EXPRESSION, problem)
        after = replace(
            member,
            topics=topics,
            pattern=pattern,
            identity=request.identity if pattern else None,
            assignor=assignor,
            rebalance_timeout_ms=timeout,
            metadata=request.metadata or member.metadata,
        )
        if not self.causes and (topics, pattern, after.identity) != (member.topics, member.pattern, member.identity):
            self.causes.append(f"{request.member} changed its subscription")
        elif not self.causes and after.metadata != member.metadata:
            self.causes.append(f"{request.member} sent new metadata to the group leader")
        self.put_member(request.member, after)
        return after

    def put_member(self, name: str, member: Member) -> None:
        """Store the new state of a member."""
        self._freed |= self.state.put(name, member)

    def leave_for_a_while(self, name: str, member: Member) -> None:
        """Mark a static member as away. It keeps its partitions until its session ends."""
        self.put_member(name, replace(member, epoch=LEAVING_FOR_A_WHILE))

    def remove(self, names: Iterable[str], cause: str) -> None:
        """Remove members and free their partitions."""
        for name in names:
            if name in self.state.members:
                self._freed |= self.state.remove(name)
                self.gone[name] = f"{name} {cause}"
                self.causes.append(f"{name} {cause}")

    # --- Epochs and assignments ---

    def conclude(self, failed: Collection[str] = (), assign: bool = True) -> None:
        """Complete the decision: raise the group epoch if there was a cause, choose the leader, and compute the
        assignment if `assign` allows it now.

        `failed` are leaders that did not deliver a legal plan.
        """
        state = self.state
        value = state.value
        assignor = self._assignor()
        if assignor != value.assignor and state.members and not self.causes:
            self.causes.append(f"the members changed the assignor to {assignor}")
        if self.causes:
            value = replace(value, epoch=value.epoch + 1, assignor=assignor)
        stays = value.leader in state.members and state.members[value.leader].classic is None
        leader = value.leader if stays else next(iter(state.planners()), "")
        if value.epoch > value.assignment_epoch and leader in failed:
            leader = next((name for name in state.planners() if name not in failed), "")
        empty = not state.members
        value = replace(value, leader=leader, stamp=(value.stamp or self._wall) if empty else 0)
        state.value = value
        if value.epoch == value.assignment_epoch:
            return
        if empty:
            state.value = replace(value, assignment_epoch=value.epoch)
        elif value.assignor != AT_LEADER:
            if assign and self._matched():
                self._target(ASSIGNORS[value.assignor](self.applicants()))
        elif not leader:
            if self._matched():
                self._target(uniform(self.applicants()))
            state.value = replace(state.value, leader=state.planners()[0])

    @property
    def unassigned(self) -> bool:
        """Whether the coordinator still has to compute the assignment of this group epoch."""
        value = self.state.value
        return value.epoch != value.assignment_epoch and value.assignor != AT_LEADER

    def topics_moved(self) -> bool:
        """Handle a change of topics. Return True if it concerns the group; its epoch then rises."""
        if self.unassigned:
            return False  # the next assignment will use the newest topics anyway
        if not self._matched():
            return False  # the coordinator asks again when the patterns are matched
        applicants = self.applicants()
        wanted = {
            Partition(topic.id, index)
            for applicant in applicants
            for topic in applicant.topics
            for index in range(topic.partitions)
        }
        assigned = set(self.state.targets)
        value = self.state.value
        if wanted == assigned and value.epoch == value.assignment_epoch and not self._lost_acl(applicants):
            return False
        if not wanted and not assigned and not self._patterns():
            return False  # with patterns, the leader may still lack its task, and gets it with a new epoch
        self.causes.append("the topics of the group changed")
        return True

    def _lost_acl(self, applicants: list[Applicant]) -> bool:
        """Whether a member may no longer describe a topic of its target, which other members still read."""
        for applicant in applicants:
            member = self.state.members[applicant.name]
            if member.identity is not None and {each.topic for each in member.target}.difference(
                topic.id for topic in applicant.topics
            ):
                return True
        return False

    def planned(self, plan: Plan) -> str | None:
        """Take the leader's plan for this group epoch. Return a sentence if the plan is not legal."""
        shares = [(share.member, partitions_of(share.partitions)) for share in plan.shares]
        problem = plan_problem(shares, self.applicants())
        if problem is None:
            self._target({name: set(partitions) for name, partitions in shares})
        return problem

    def settle(self, reported_by: Callable[[str], ReportedOwnership | None], speaker: str = "") -> None:
        """Move members as far as possible towards their targets, according to their last heartbeats.

        `reported_by` returns a member's last heartbeat, or None if it has no heartbeat that can be answered now.
        A new assignment concerns all members. Otherwise only two kinds of members can move: the sender of the current
        heartbeat, and members whose target contains a partition that another one gives up.
        """
        state = self.state
        epoch, owners = state.value.assignment_epoch, state.owners
        queue = deque(state.oldest_first() if self.assigned else [speaker, *self._heirs(self._freed)])
        while queue:
            name = queue.popleft()
            member, heard = state.members.get(name), reported_by(name)
            if member is None or heard is None or member.epoch == LEAVING_FOR_A_WHILE:
                continue
            after = reconcile(
                member,
                epoch,
                heard.owned,
                heard.epoch,
                lambda partition, name=name: owners.get(partition, name) == name,  # type: ignore[misc]
            )
            if after is not member and after != member:
                queue += self._heirs(state.put(name, after))

    def _heirs(self, freed: Iterable[Partition]) -> list[str]:
        """Return the members whose targets contain these partitions."""
        targets = self.state.targets
        return list(dict.fromkeys(targets[partition] for partition in sorted(freed) if partition in targets))

    def _target(self, shares: Shares) -> None:
        for name, member in list(self.state.members.items()):
            target = frozenset(shares.get(name, ()))
            if target != member.target:
                self.put_member(name, replace(member, target=target))
        self.state.value = replace(self.state.value, assignment_epoch=self.state.value.epoch)
        self.assigned = True

    def _assignor(self) -> str:
        """Return the assignor that most members prefer. In a tie the oldest member decides."""
        preferred = self.state.assignors
        most = max(preferred.values(), default=0)
        best = [assignor for assignor, count in preferred.items() if count == most]
        if len(best) < 2:
            return best[0] if best else UNIFORM
        members = self.state.members
        return next(members[name].assignor for name in self.state.oldest_first() if members[name].assignor in best)

    # --- Results ---

    def _patterns(self) -> list[str]:
        return sorted({member.pattern for member in self.state.members.values() if member.pattern})

    def _matched(self) -> bool:
        """Whether the topics of all patterns are known. Until then, the group keeps its assignment."""
        known = [self.topics.patterns.search(pattern) for pattern in self._patterns()]
        return all(known)

    def applicants(self) -> list[Applicant]:
        """Return the members as input for an assignor, the oldest first. Their patterns must be matched."""
        matched: dict[tuple[str, tuple[str, str] | None], list[str]] = {}
        found: dict[tuple[object, ...], tuple[TopicName, ...]] = {}
        applicants = []
        for name in self.state.oldest_first():
            member = self.state.members[name]
            pattern = (member.pattern, member.identity)
            subscription = (member.topics, pattern)
            if subscription not in found:
                names = dict.fromkeys(member.topics)
                if member.pattern:
                    if pattern not in matched:
                        matched[pattern] = self.topics.matching(*pattern)
                    names.update(dict.fromkeys(matched[pattern]))
                topics = [self.topics.by_name[each] for each in names if each in self.topics.by_name]
                found[subscription] = tuple(sorted(topics, key=lambda topic: topic.id))
            applicants.append(Applicant(name, member.instance, found[subscription], member.target))
        return applicants

    def task(self) -> PlanTask | None:
        """Return the task for the leader of the group; None if it has nothing to compute."""
        value = self.state.value
        if value.assignor != AT_LEADER or value.epoch == value.assignment_epoch or not self._matched():
            return None
        applicants = self.applicants()
        members = []
        for applicant in applicants:
            member = self.state.members[applicant.name]
            owned = grouped(member.assigned | member.revoking)
            topics = [topic.id for topic in applicant.topics]
            members.append(PlanMember(applicant.name, member.instance, member.rack, topics, owned, member.metadata))
        read = {topic.id: topic for applicant in applicants for topic in applicant.topics}
        return PlanTask(value.epoch, members, [read[topic_id] for topic_id in sorted(read)])

    def entries(self) -> list[Entry]:
        """Return the records that turn the group into this draft."""
        before = self._before
        entries: list[Entry] = []
        if self._group.classic is not None:
            entries += self._group.kind_to_forget()  # the records of an empty classic group
        if before is None or before.value != self.state.value:
            entries.append(Entry(GroupKey(self.name), self.state.value))
        changes = self.changes
        known = {} if before is None else before.members
        entries += [
            Entry(MemberKey(self.name, name), member)
            for name, member in changes.items()
            if member is not None and known.get(name) != member
        ]
        entries += [
            Entry(MemberKey(self.name, name), None)
            for name, member in changes.items()
            if member is None and name in known
        ]
        return entries

    @property
    def changes(self) -> Mapping[str, Member | None]:
        """The members that this draft has changed; None: removed."""
        assert isinstance(self.state.members, Overlay), "a draft keeps its members in an overlay"
        return self.state.members.changes


def names_of(topics: Topics, partitions: Iterable[Partition]) -> Sequence[TopicName]:
    """Return the names of the topics of these partitions. Deleted topics are left out."""
    ids = dict.fromkeys(partition.topic for partition in sorted(partitions))
    return [topics.by_id[topic_id] for topic_id in ids if topic_id in topics.by_id]
