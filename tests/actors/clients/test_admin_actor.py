"""The admin actor with a fake cluster: which nodes it asks, and how often."""

from __future__ import annotations

import pytest

from barnabas.actors.clients import leadership_cache
from barnabas.actors.clients.admin import AdminActor, AdminCallbacks
from barnabas.actors.clients.commands import AlterCluster, Failure, QueryBroker
from barnabas.actors.clients.delete_records import UNKNOWN_MS
from barnabas.actors.clients.leadership_cache import LeadershipCache
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Message
from barnabas.actors.messages.admin import AdminDone, CreateTopic, DescribeLogs
from support.worlds.client_world import ClientWorld


class Outcomes(AdminCallbacks):
    """Records what the application gets."""

    def __init__(self) -> None:
        self.made: list[object] = []

    def answered(self, token: object, answer: Message) -> None:
        self.made.append(token)

    def failed(self, token: object, failure: Failure) -> None:
        raise AssertionError(failure.sentence)

    def closed(self) -> None:
        raise AssertionError("nobody closed it")


def asking(*, double: float = 0.0) -> tuple[ClientWorld, Outcomes]:
    world = ClientWorld(double=double)
    outcomes = Outcomes()
    world.start(AdminActor(LeadershipCache(["b1"]), outcomes))
    world.run(100)
    return world, outcomes


@pytest.mark.parametrize("double", [0.0, 0.1, 1.0])
def test_a_controller_that_names_itself_and_is_not_active_yet_is_asked_after_pauses(double: float) -> None:
    """Found by seed 20047: the admin asked again at once, and each duplicated answer caused one more request."""
    world, outcomes = asking(double=double)

    def not_yet(message: Message) -> Message | None:
        return AdminDone(message.id, ErrorCode.NOT_CONTROLLER, leader=1) if isinstance(message, CreateTopic) else None

    world.refuse = not_yet
    world.tell(AlterCluster.create_topic("t", "orders", 1, 3, {}))
    world.run(1_000)
    assert 3 <= len(world.requests(CreateTopic)) <= 12

    world.refuse = lambda message: None
    world.run_until(lambda: outcomes.made == ["t"], 1_500)


def test_a_controller_that_another_one_names_is_asked_at_once_and_once() -> None:
    world, outcomes = asking(double=1.0)
    world.controller = 2  # the broadcast has not reported the new controller yet
    began = world.time
    world.tell(AlterCluster.create_topic("t", "orders", 1, 3, {}))
    world.run_until(lambda: outcomes.made == ["t"])
    assert world.time - began < 20
    assert [to for to, _ in world.requests(CreateTopic)] == ["b1/controller", "b2/controller"]


def test_an_admin_without_broadcasts_keeps_only_its_newest_topics(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leadership_cache, "RELEASED_TOPICS", 2)
    world, outcomes, known = ClientWorld(), Outcomes(), LeadershipCache(["b1"])
    monkeypatch.setattr(world, "publish", lambda frame: None)
    world.start(AdminActor(known, outcomes))
    for name in "abcde":
        world.tell(AlterCluster.create_topic(name, name, 2, 3, {}))
        world.run(200)
        if name == "a":
            known.want(name, world.ctx)
        else:
            world.delete(name)
    assert outcomes.made == list("abcde")
    assert list(known.topics) == [name for name in "abcde" if known.answered_about(name)] == list("ade")
    assert len(known.leaders) == 6


def test_a_broker_that_may_just_have_registered_is_awaited_before_it_is_called_unknown() -> None:
    world, outcomes = asking()
    failures: list[Failure] = []
    outcomes.failed = lambda token, failure: failures.append(failure)
    world.tell(QueryBroker("t", lambda number: DescribeLogs(number, []), broker=7))
    world.run(UNKNOWN_MS - 1)
    assert failures == []
    world.run(2_000)
    assert [failure.sentence for failure in failures] == ["there is no broker 7 in the cluster: there are 1, 2, 3"]
