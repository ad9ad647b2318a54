"""The controller raises the cluster level only if every node runs and knows it."""

import pytest
from msgspec.structs import replace

from barnabas.actors.controller.broker_sessions import BrokerSessions
from barnabas.actors.controller.level_changes import LevelChanges
from barnabas.actors.controller.write_queue import ControllerResult, WriteRequest
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Incarnation, node_of
from barnabas.actors.messages.admin import AdminDone, RaiseLevel
from barnabas.actors.messages.envelope import PeerGone
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.records import LevelRaised, ProducerIdsTaken
from barnabas.actors.quorum.voters import Voter, VoterSet
from support.recording import Recording
from support.scenes.controller_scene import ASKER, Scene


def knowing(scene: Scene, level: int) -> Scene:
    """The next messages come from nodes with this highest level."""
    scene.ctx.levels.peers[node_of(ASKER)] = level
    return scene


def ask(scene: Scene, level: int = 2, *, validate_only: bool = False) -> AdminDone:
    scene.say(RaiseLevel(scene.image.end, Incarnation(5), level, validate_only))
    scene.settle()
    return scene.ctx.drain(AdminDone)[-1]


def test_the_level_rises_when_the_last_broker_knows_it_and_never_falls() -> None:
    scene = knowing(Scene(), 2).up(1)
    knowing(scene, 1).up(2)
    assert "broker 2 runs a release that knows only the levels up to 1" in ask(scene).reason
    knowing(scene, 2).register(2, life=2)
    scene.beat(2, life=2)
    assert (ask(scene, validate_only=True).error, scene.image.level) == (ErrorCode.NONE, 1)
    assert (ask(scene).error, scene.image.level) == (ErrorCode.NONE, 2)
    assert [ask(scene, level).error for level in (2, 1, 3)] == [ErrorCode.NONE, *[ErrorCode.INVALID_UPDATE_VERSION] * 2]
    assert MetadataImage.from_snapshot(scene.image.to_snapshot()).level == 2


def test_a_broker_that_is_down_or_has_just_registered_again_keeps_the_level_down() -> None:
    scene = knowing(Scene(), 2).up(1, 2)
    scene.keep_alive(5_000, 1)
    assert "broker 2 does not answer" in ask(scene).reason
    knowing(scene, 1).register(2, life=2)
    assert "broker 2 does not answer" in ask(scene).reason


def test_a_broker_that_does_not_know_the_level_is_refused() -> None:
    scene = knowing(Scene(), 2).up(1)
    ask(scene)
    refused = knowing(scene, 1).register(2)
    assert (refused.error, refused.reason) == (
        ErrorCode.UNSUPPORTED_VERSION,
        "The cluster has level 2, broker 2 knows 1: upgrade it.",
    )


def test_a_wanted_level_is_set_without_a_request_when_all_brokers_know_it() -> None:
    scene = knowing(Scene(), 1).up(1)
    scene.controller.config = replace(scene.config, wanted_level=2)
    scene.beat(1)
    assert scene.image.level == 1
    knowing(scene, 2).register(1, life=2)
    scene.beat(1, life=2)
    assert scene.image.level == 2


def test_every_voter_must_have_fetched_lately_and_know_the_level() -> None:
    voters = VoterSet({number: Voter(f"c{number}", f"d{number}") for number in (1, 2, 3)})
    changes, image, ctx = LevelChanges(1, voters, BrokerSessions(3000, 250)), MetadataImage(), Recording()
    changes.on_fetch(2, 2, ctx.now)
    assert changes.obstacle(2, image, ctx).startswith("controller 3 does not answer")
    assert changes.of_new_cluster(2, ctx) == [LevelRaised(2)]
    changes.on_fetch(3, 1, ctx.now)
    assert changes.obstacle(2, image, ctx).startswith("controller 3 runs a release")
    assert changes.of_new_cluster(2, ctx) == []
    changes.on_fetch(3, 2, ctx.now)
    assert changes.obstacle(2, image, ctx) is None
    ctx.sleep(3000)
    assert changes.obstacle(2, image, ctx).startswith("controller 2 does not answer")


def test_a_voter_that_has_just_ended_keeps_the_level_down() -> None:
    scene = Scene()
    voters = VoterSet({number: Voter(f"c{number}", f"d{number}") for number in (1, 2)})
    changes = scene.controller.level_changes = LevelChanges(1, voters, scene.controller.sessions)
    changes.on_fetch(2, 2, scene.ctx.now)
    assert ask(scene, validate_only=True).error is ErrorCode.NONE
    scene.say(PeerGone("c2", Incarnation(0), disconnected_at=scene.ctx.now))
    assert "controller 2 does not answer" in ask(scene).reason
    changes.on_fetch(2, 2, scene.ctx.now)
    assert ask(scene).error is ErrorCode.NONE


def test_a_record_of_a_later_level_is_never_appended(monkeypatch: pytest.MonkeyPatch) -> None:
    scene = Scene()
    monkeypatch.setattr(ProducerIdsTaken, "since_level", 2)
    end = scene.raft.log_end
    scene.controller.write_queue.submit(WriteRequest(lambda _: ControllerResult([ProducerIdsTaken(1, 9)])), scene.ctx)
    with pytest.raises(AssertionError, match="needs level 2, the cluster has 1"):
        scene.settle()
    assert scene.raft.log_end == end
