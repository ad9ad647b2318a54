"""Defaults that nobody has set follow the number of brokers."""

import pytest

from support.scenes.controller_scene import Scene


@pytest.mark.parametrize(
    ("grown_min_insync", "expected"),
    [
        (2, [(1, "1"), (2, "2"), (3, "2"), (3, "2")]),
        (1, [(1, "1"), (2, "1"), (3, "1"), (3, "1")]),
        (None, [(1, "1")] * 4),
    ],
    ids=["nothing set", "min.insync set", "replication set"],
)
def test_the_defaults_of_a_single_node_grow_with_the_cluster(grown_min_insync, expected):
    scene = Scene(
        default_replication=1, default_configs={"min.insync.replicas": "1"}, grown_min_insync=grown_min_insync
    )
    seen = []
    for broker in (1, 2, 3, 4):
        scene.register(broker)
        scene.beat(broker)
        scene.settle()
        seen.append((scene.image.defaults.replication, scene.image.defaults.configs["min.insync.replicas"]))
    assert seen == expected
