"""After a refused creation, a topic does not appear automatically with other configs."""

from __future__ import annotations

from itertools import count

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.admin import CreateTopic, DeleteTopic
from barnabas.actors.metadata.image import REMEMBERED_MS, MetadataImage
from support.administered import CLIENT, Administered

ids = count()


def creates(scene: Administered, name: str = "orders", **fields: object) -> bool:
    return scene.done(CreateTopic(next(ids), CLIENT, name, **fields)).error is ErrorCode.NONE


@pytest.mark.parametrize(
    "wrong", [{"configs": {"remote.storage.enable": "true"}}, {"replication": 4}, {"partitions": 0}]
)
def test_only_an_explicit_request_creates_the_topic_also_at_the_next_controller(wrong: dict[str, object]) -> None:
    scene = Administered()
    assert not creates(scene, **wrong)
    scene.image = MetadataImage.from_snapshot(scene.image.to_snapshot())
    assert not creates(scene, automatic=True)
    assert creates(scene, "other", automatic=True)
    assert creates(scene)
    assert not creates(scene), "it exists, and that refusal does not count"
    scene.done(DeleteTopic(next(ids), CLIENT, "orders"))
    assert creates(scene, automatic=True)


def test_the_refusal_lasts_while_clients_ask_and_costs_few_writes() -> None:
    scene = Administered()
    assert not creates(scene, replication=4)
    end = scene.image.end
    for _ in range(30):
        scene.ctx.sleep(60_000)
        assert not creates(scene, automatic=True)
    assert scene.image.end == end + 6
    scene.ctx.sleep(REMEMBERED_MS)
    assert creates(scene, automatic=True)


def test_a_refused_validation_or_automatic_creation_does_not_count() -> None:
    scene = Administered(brokers=2)
    assert not creates(scene, validate_only=True)
    assert not creates(scene, automatic=True)
    scene.join(3)
    assert creates(scene, automatic=True)
