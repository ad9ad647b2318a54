"""A client asks once for the coordinator of a group. Later it knows the coordinator as the leader of the group's
partition.
"""

from __future__ import annotations

from barnabas.actors.clients.coordinator_discovery import FIND_AGAIN_MS, CoordinatorDiscovery
from barnabas.actors.clients.leadership_cache import LeadershipCache
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.coordinators import CoordinatorPlace, CoordinatorsFound, FindCoordinator
from barnabas.actors.messages.envelope import Partition, TopicId, TopicName
from barnabas.actors.messages.leadership import BrokerPlace, FetchLeadership, Leadership, PartitionLeader
from barnabas.actors.metadata.internal_topics import GROUP_OFFSETS, partition_of
from support.recording import Recording

TOPIC = TopicId("offsets")
GROUP = "g"
MINE = Partition(TOPIC, partition_of(GROUP, 12))


def scene() -> tuple[Recording, LeadershipCache, CoordinatorDiscovery]:
    ctx = Recording()
    leadership = LeadershipCache(["b1"])
    leadership.start(ctx)
    link = CoordinatorDiscovery(GROUP, leadership)
    link.start(ctx)
    return ctx, leadership, link


def digest(ctx: Recording, leadership: LeadershipCache, leader: int, epoch: int) -> list[Partition]:
    """A broadcast reports the leaders. From now on the topic exists."""
    asked = ctx.drain(FetchLeadership)
    answer = Leadership(
        asked[-1].id if asked else 0,
        ErrorCode.NONE,
        cluster_id="c",
        offset=10 + epoch,
        brokers=[BrokerPlace(1, "b1"), BrokerPlace(2, "b2")],
        topics=[TopicName(TOPIC, GROUP_OFFSETS, 12)],
        leaders=[PartitionLeader(Partition(TOPIC, index), leader, epoch) for index in range(12)],
    )
    return leadership.on_message(answer, ctx)


def test_the_leader_of_the_groups_partition_is_the_coordinator() -> None:
    ctx, leadership, link = scene()
    assert link.route() is None
    moved = digest(ctx, leadership, leader=2, epoch=3)
    assert link.may_have_moved(moved)
    assert link.partition == MINE
    assert link.route() == ("b2/groups", 3)


def test_a_new_leader_is_a_new_coordinator_without_a_question() -> None:
    ctx, leadership, link = scene()
    digest(ctx, leadership, leader=2, epoch=3)
    digest(ctx, leadership, leader=1, epoch=4)
    assert link.route() == ("b1/groups", 4)
    assert ctx.drain(FindCoordinator) == []


def test_the_first_question_has_the_topic_made_and_its_answer_is_a_route() -> None:
    ctx, _, link = scene()
    link.mark_unknown(ctx)
    [question] = ctx.drain(FindCoordinator)
    assert question.keys == [GROUP]
    found = CoordinatorsFound(question.id, [CoordinatorPlace(GROUP, ErrorCode.NONE, 2, "b2", 5)])
    assert link.on_found(found, ctx)
    assert link.route() == ("b2/groups", 5)


def test_an_answer_to_another_question_is_nothing() -> None:
    ctx, _, link = scene()
    link.mark_unknown(ctx)
    [question] = ctx.drain(FindCoordinator)
    assert not link.on_found(CoordinatorsFound(question.id + 1, []), ctx)
    assert link.route() is None


def test_one_question_is_out_at_a_time_until_it_is_late() -> None:
    ctx, _, link = scene()
    link.mark_unknown(ctx)
    link.mark_unknown(ctx)
    assert len(ctx.drain(FindCoordinator)) == 1
    ctx.sleep(FIND_AGAIN_MS)
    link.mark_unknown(ctx)
    assert len(ctx.drain(FindCoordinator)) == 1


def test_a_refusal_is_asked_again() -> None:
    ctx, _, link = scene()
    link.mark_unknown(ctx)
    [question] = ctx.drain(FindCoordinator)
    refused = CoordinatorsFound(question.id, [CoordinatorPlace(GROUP, ErrorCode.COORDINATOR_NOT_AVAILABLE)])
    assert not link.on_found(refused, ctx)
    link.mark_unknown(ctx)
    assert len(ctx.drain(FindCoordinator)) == 1


def test_where_leadership_is_followed_a_lost_coordinator_is_looked_up_there() -> None:
    ctx, leadership, link = scene()
    digest(ctx, leadership, leader=2, epoch=3)
    link.mark_unknown(ctx)
    assert ctx.drain(FindCoordinator) == []
    ctx.sleep(100, None)
    assert any(type(timer).__name__ == "FetchDue" for timer in ctx.timers)
