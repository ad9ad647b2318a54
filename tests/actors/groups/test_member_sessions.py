"""Sessions of members while their coordinator is paused, loses its lease, starts new leader epochs, or runs late."""

from __future__ import annotations

import pytest

from barnabas.actors.coordinator.coordinator import DeadlineTimer
from barnabas.actors.errors import ErrorCode
from barnabas.actors.groups.coordinator_shard import RETURN_MS
from barnabas.actors.groups.settings import GroupCoordinatorSettings
from barnabas.actors.messages.classic_groups import JoinGroup
from barnabas.actors.messages.coordinator_logs import TermBegan
from barnabas.actors.metadata.internal_topics import GROUP_OFFSETS
from support.scenes.classic_scene import Classic
from support.scenes.group_scene import HOME, Scene

SESSION_MS = 45_000


class LeasedScene(Scene):
    """The broker's lease lasts for 300 ms, and `serve` renews it."""

    def lease(self, ms: int = 300) -> None:
        super().lease(ms)

    def serve(self, ms: int) -> None:
        self.lease()
        for _ in range(ms // 250):
            self.sleep(250)
            self.lease()

    def lead_again(self) -> None:
        self.epoch += 1
        self.hear(TermBegan(GROUP_OFFSETS, HOME, self.epoch, 0, self.end))
        self.commit()
        self.sleep(1)


@pytest.fixture
def scene() -> LeasedScene:
    return LeasedScene(GroupCoordinatorSettings(session_ms=SESSION_MS))


def classic(scene: Scene, name: str = "p") -> Classic:
    member = Classic(scene, name)
    if member.join(session_timeout_ms=SESSION_MS, rebalance_timeout_ms=300_000) is not None:
        member.sync()
    return member


@pytest.mark.parametrize("queued_requests", [0, 2])
def test_after_a_long_pause_a_client_with_a_new_id_does_not_wait_a_session_for_its_old_one(
    scene: LeasedScene, queued_requests: int
) -> None:
    old = classic(scene)
    scene.ctx.sleep(2 * SESSION_MS)
    scene.lease()
    for _ in range(queued_requests):
        old.beat()
        scene.hear(JoinGroup(1, "g", -1, "", SESSION_MS, 300_000, "consumer", old.protocols, needs_id=True), old.sender)
    again = classic(scene, "again")
    scene.serve(RETURN_MS)
    assert [member.member for member in again.joined().members] == [again.member]


@pytest.mark.parametrize(("pause_ms", "silent_ms"), [(2 * SESSION_MS, RETURN_MS - 250), (4_000, 40_000)])
def test_a_member_that_returns_after_a_pause_keeps_its_place(scene: LeasedScene, pause_ms: int, silent_ms: int) -> None:
    member = classic(scene)
    scene.ctx.sleep(pause_ms)
    scene.serve(silent_ms)
    assert member.beat() is ErrorCode.NONE
    scene.serve(SESSION_MS - 250)
    assert member.beat() is ErrorCode.NONE


@pytest.mark.parametrize("join", [classic, lambda scene: scene.member("a", "orders")], ids=["classic", "heartbeats"])
@pytest.mark.parametrize("interrupt", [lambda scene: scene.sleep(310), LeasedScene.lead_again], ids=["lease", "epoch"])
def test_interruptions_do_not_keep_a_dead_member_in_its_group(scene: LeasedScene, join, interrupt) -> None:
    join(scene)
    start = scene.ctx.now
    for _ in range(SESSION_MS // 3_000):
        interrupt(scene)
        scene.serve(3_000)
        assert scene.shard.members("g") or scene.ctx.now >= start + SESSION_MS
    scene.serve(250)
    assert scene.shard.members("g") == 0


def test_a_broker_that_was_away_for_a_session_starts_a_new_one(scene: LeasedScene) -> None:
    member = classic(scene)
    scene.serve(SESSION_MS - 1_000)
    scene.lose()
    scene.serve(SESSION_MS)
    scene.lead_again()
    scene.serve(SESSION_MS - 1_000)
    assert member.beat() is ErrorCode.NONE


def test_a_dead_member_is_removed_although_every_timer_is_late() -> None:
    scene = Scene()
    classic(scene)
    members = []
    for late_ms in (SESSION_MS + 500, 500):
        scene.ctx.sleep(late_ms)
        scene.groups.on_timer(DeadlineTimer(), scene.ctx)
        members.append(scene.shard.members("g"))
    assert members == [1, 0], "queued heartbeats get one turn"
