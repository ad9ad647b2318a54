"""Files and error codes wait for their cluster level."""

from random import Random
from typing import get_args

import pytest

from barnabas.actors.errors import LATER_ERRORS, ErrorCode, LaterError
from barnabas.actors.kernel import Actor, Incarnation, Millis
from barnabas.actors.levels import FIRST_RELEASE, Levels
from barnabas.actors.messages.envelope import METADATA, VERSION, Envelope
from barnabas.actors.messages.produce import GiveProducerId, Produced, ProducedBatch
from barnabas.actors.node import Node
from barnabas.cluster.config.settings import Level
from barnabas.storage.disk.interface import flush_now
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.identity import FORMAT_OF_LEVEL, DirectoryIdentity, read_identity, write_identity


def test_each_level_has_a_release_a_format_and_a_value_in_the_cluster_file() -> None:
    assert list(FIRST_RELEASE) == list(FORMAT_OF_LEVEL) == list(get_args(Level)[1:])


@pytest.mark.parametrize("seed", range(10))
def test_files_of_a_level_wait_until_its_format_is_durable(seed: int) -> None:
    disk = MemoryDisk(Random(seed))
    write_identity(disk, DirectoryIdentity("cluster", 1, "directory"))
    flush_now(disk)
    interrupted = Levels("b1")
    interrupted.store(1, disk)
    assert read_identity(disk).level == 2
    interrupted.store(2, disk)
    assert interrupted.stored(disk) == 1
    disk.power_loss()
    levels = Levels("b1")
    levels.store(2, disk)
    flush_now(disk)
    assert levels.stored(disk) == 2
    disk.power_loss()
    assert read_identity(disk) == DirectoryIdentity("cluster", 1, "directory", level=3)


class Refusing(Actor):
    def on_message(self, sender, message, ctx):
        ctx.send(sender, Produced(1, [ProducedBatch(METADATA, ErrorCode.INVALID_TXN_STATE, reason="why")]))


@pytest.mark.parametrize(("level", "error"), [(1, ErrorCode.INVALID_REQUEST), (2, ErrorCode.INVALID_TXN_STATE)])
def test_a_peer_gets_only_error_codes_that_it_knows(level, error, monkeypatch) -> None:
    monkeypatch.setitem(LATER_ERRORS, ErrorCode.INVALID_TXN_STATE, LaterError(2, ErrorCode.INVALID_REQUEST))
    node = Node("b1", Incarnation(1), MemoryDisk(Random(1)), Random(1), {"broker": Refusing()})
    request = Envelope(VERSION, "client/client", Incarnation(2), "broker", Incarnation(0), GiveProducerId(1), level)
    node.deliver(request, "@1", Millis(0), Millis(0))
    [(_, answer)] = node.flush().outgoing
    assert answer.body == Produced(1, [ProducedBatch(METADATA, error, reason="why")])
