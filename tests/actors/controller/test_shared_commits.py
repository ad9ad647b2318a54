"""Topics that are created together share a commit, and are decided as if each had its own."""

from collections import Counter

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Incarnation
from barnabas.actors.messages.admin import AdminDone, CreateTopic
from support.scenes.controller_scene import Scene


@pytest.fixture
def scene():
    scene = Scene().up(1, 2, 3)
    scene.raft.manual = True
    return scene


def ask(scene, *names):
    for number, name in enumerate(names):
        scene.say(CreateTopic(number, Incarnation(5), name, 1, 1))


def test_many_topics_take_few_commits_and_are_spread_over_the_brokers(scene):
    before = len(scene.raft._batches)
    ask(scene, *(f"t{number}" for number in range(300)))
    scene.settle()
    assert [done.error for done in scene.ctx.drain(AdminDone)] == [ErrorCode.NONE] * 300
    assert len(scene.raft._batches) - before <= 4
    assert max(Counter(state.leader for state in scene.image.partitions.values()).values()) <= 125


def test_a_request_sees_an_earlier_one_about_the_same_name(scene):
    ask(scene, "first", "a.b", "twice", "a_b", "twice")
    scene.settle()
    errors = [done.error for done in scene.ctx.drain(AdminDone)]
    assert errors[3:] == [ErrorCode.INVALID_TOPIC_EXCEPTION, ErrorCode.TOPIC_ALREADY_EXISTS]
    assert sorted(scene.image.topic_ids) == ["a.b", "first", "twice"]


def test_every_request_of_a_lost_commit_is_refused(scene):
    ask(scene, "first", "second", "third")
    scene.raft.commit()
    scene.beat_unanswered(1)
    scene.raft.lose()
    scene.beat_unanswered(1)
    errors = [done.error for done in scene.ctx.drain(AdminDone)]
    assert errors == [ErrorCode.NONE, ErrorCode.NOT_CONTROLLER, ErrorCode.NOT_CONTROLLER]
