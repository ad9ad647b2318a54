"""Clients and commands accept arguments and input at their limits, and refuse one more."""

from __future__ import annotations

import pytest

from barnabas import Cluster
from barnabas.actors.clients.producer_callbacks import MAX_REQUEST, ProducerSettings
from barnabas.client.arguments import MAX_TEXT_BYTES, as_text
from barnabas.client.user_text import MAX_LINE_BYTES, NotText, read_user_lines
from barnabas.cluster.config.loading import MAX_BROKERS, local
from barnabas.cluster.config.toml_files import ConfigError
from barnabas.cluster.faults.protocol import MAX_DELAY_S
from support.limits import at_limit


@at_limit("producer_callbacks.MAX_REQUEST")
def test_batch_bytes_end_at_the_size_of_a_request():
    ProducerSettings(batch_bytes=MAX_REQUEST)
    with pytest.raises(ValueError, match=str(MAX_REQUEST)):
        ProducerSettings(batch_bytes=MAX_REQUEST + 1)


@pytest.mark.parametrize("first", ["ee", "é"])
@at_limit("arguments.MAX_TEXT_BYTES")
def test_a_text_is_measured_in_bytes(first):
    text = first + "x" * (MAX_TEXT_BYTES - 2)
    assert as_text("group", text) == text
    with pytest.raises(ValueError, match=str(MAX_TEXT_BYTES)):
        as_text("group", text + "x")


@pytest.mark.heavy
@at_limit("user_text.MAX_LINE_BYTES", memory_mib=2048)
def test_the_longest_line_is_read():
    pieces = [b"x" * (1 << 20)] * (MAX_LINE_BYTES >> 20)
    assert [len(line) for lines in read_user_lines([*pieces, b"\n"]) for line in lines] == [MAX_LINE_BYTES]
    for end in (b"x", b"x\n"):
        with pytest.raises(NotText, match=f"line 1 has more than {MAX_LINE_BYTES}"):
            next(read_user_lines([*pieces, end]))


@at_limit("loading.MAX_BROKERS")
def test_the_largest_local_cluster_has_a_configuration():
    assert len(local(MAX_BROKERS).nodes) == MAX_BROKERS
    with pytest.raises(ConfigError, match=str(MAX_BROKERS)):
        local(MAX_BROKERS + 1)


@at_limit("protocol.MAX_DELAY_S")
def test_a_broker_takes_the_longest_delay():
    with Cluster(brokers=1, isolation="thread", faults="allowed") as cluster:
        cluster.faults.delay("Produce", MAX_DELAY_S)
        with pytest.raises(ValueError, match=str(MAX_DELAY_S)):
            cluster.faults.delay("Produce", MAX_DELAY_S + 1)
        assert cluster.faults.clear() == 1
