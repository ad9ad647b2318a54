"""Decodes the subscriptions that consumers of the classic protocol send as bytes."""

from __future__ import annotations

from random import Random
from struct import pack

import pytest
from hypothesis import given
from hypothesis import strategies as st

from barnabas.actors.groups.consumer_protocol import (
    assigned_partitions,
    encode_assignment,
    has_user_data,
    owned_partitions,
    subscribed_topics,
)
from support.scenes.classic_scene import subscription


def text(value: str) -> bytes:
    data = value.encode()
    return pack(">h", len(data)) + data


@given(st.dictionaries(st.text(max_size=9), st.lists(st.integers(0, 9_999), unique=True), max_size=9), st.binary())
def test_an_assignment_is_read_whatever_follows_it(shares: dict[str, list[int]], rest: bytes) -> None:
    data = pack(">hi", 3, len(shares))
    for topic, partitions in shares.items():
        data += text(topic) + pack(f">i{len(partitions)}i", len(partitions), *partitions)
    assert assigned_partitions(data + rest) == {topic: sorted(partitions) for topic, partitions in shares.items()}


@given(st.lists(st.text(max_size=9), max_size=9), st.binary())
def test_a_subscription_is_read_whatever_follows_it(topics: list[str], rest: bytes) -> None:
    assert subscribed_topics(pack(">hi", 0, len(topics)) + b"".join(map(text, topics)) + rest) == topics


@pytest.mark.parametrize("data", [b"", b"\0" * 5, pack(">hi", 0, 2) + text("a"), pack(">hih", 0, 1, 2) + b"\xff\xff"])
def test_what_is_neither_is_told_as_none(data: bytes) -> None:
    assert (subscribed_topics(data), assigned_partitions(data)) == (None, None)


def test_owned_partitions_and_assignments_are_read_back_and_damage_raises_nothing() -> None:
    random = Random(1)
    for _ in range(500):
        topic, owned = "ä" * random.randrange(5), sorted(random.sample(range(99), random.randrange(5)))
        joined = subscription(topic, owned, random.randbytes(random.randrange(4)))
        given = encode_assignment({topic: owned})
        assert owned_partitions(joined) == assigned_partitions(given) == {topic: owned}
        assert owned_partitions(b"\0\0" + joined[2:]) == {}, "version 0 has no such field"
        assert owned_partitions(joined[: random.randrange(len(joined))]) == {}
        assert not has_user_data(given) and has_user_data(given[:-1] + b"\1x")
        damaged = bytearray(random.choice((joined, given)))
        damaged[random.randrange(len(damaged))] = random.randrange(256)
        for read in (owned_partitions, assigned_partitions, has_user_data, subscribed_topics):
            read(bytes(damaged))
