"""On a network that loses, duplicates and reorders messages, a consumer still gets every record once and in order."""

from __future__ import annotations

from random import Random

from hypothesis import example, given, settings
from hypothesis import strategies as st

from barnabas.actors.clients.commands import AssignTopics, ChunksConsumed, Start
from barnabas.actors.clients.consumer import ConsumerActor
from barnabas.actors.clients.consumer_callbacks import ConsumerSettings
from barnabas.actors.messages.consume import EARLIEST
from support.consumer_outcomes import Shelf
from support.worlds.client_world import ClientWorld


@settings(max_examples=40)
@example(seed=12705, loss=0.4, double=0.0, slow=300, budget=200)
@given(
    seed=st.integers(0, 1 << 30),
    loss=st.sampled_from([0.0, 0.1, 0.4]),
    double=st.sampled_from([0.0, 0.3]),
    slow=st.sampled_from([1, 30, 300]),
    budget=st.sampled_from([200, 8 << 20]),
)
def test_every_record_comes_once_and_in_order(seed: int, loss: float, double: float, slow: int, budget: int) -> None:
    chance = Random(seed)
    world = ClientWorld(seed=seed, loss=loss, double=double, delay=(1, slow))
    topic = world.create("t", 3)
    shelf = Shelf()
    consumer = ConsumerActor(
        ["b1", "b2", "b3"],
        shelf,
        ConsumerSettings(
            prefetch_bytes=budget,
            max_wait_ms=100,
            fetch_max_bytes=300,
            request_timeout_ms=200,
            topic_timeout_ms=3_600_000,  # the worst of these networks may let no answer through for the usual 10 s
        ),
    )
    world.start(consumer)
    world.tell(AssignTopics(["t"], Start(EARLIEST)))
    taken = 0
    for i in range(40):
        world.append("t", [b"%d-%d" % (i, j) for j in range(chance.randint(1, 4))], chance.randrange(3))
        world.run(chance.randint(0, 80))
        if chance.random() < 0.15:
            world.lead("t", chance.randrange(3), chance.randint(1, 3), tell=chance.random() < 0.7)
        if chance.random() < 0.1:
            world.down = {chance.choice(["b1", "b2", "b3"])}
        elif chance.random() < 0.3:
            world.down = set()
        while taken < len(shelf.chunks) and chance.random() < 0.5:
            world.tell(ChunksConsumed(shelf.chunks[taken].size))
            taken += 1
    world.down = set()

    def all_read() -> bool:
        nonlocal taken
        while taken < len(shelf.chunks):
            world.tell(ChunksConsumed(shelf.chunks[taken].size))
            taken += 1
        return sum(map(len, shelf.values.values())) >= sum(topic.ends)

    world.run_until(all_read)
    world.run(2_000)
    for index in range(3):
        assert shelf.values.get(index, []) == topic.values(index)
        assert shelf.offsets_seen.get(index, []) == [*range(topic.ends[index])]
    assert not shelf.failures
