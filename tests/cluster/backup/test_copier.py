"""The rules of the copier for moments that are too rare for a short run."""

from random import Random

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.groups.records import OffsetKey, OffsetValue
from barnabas.actors.kernel import Payload
from barnabas.actors.messages.consume import Cleaning, ConsumedPartition
from barnabas.actors.messages.envelope import Partition
from barnabas.cluster.backup.copier import Copier, Plan
from barnabas.cluster.backup.copies import GroupsCopy, OffsetChange, TopicCopy
from barnabas.cluster.backup.manifest import BackupError, SavedLog
from barnabas.cluster.backup.source import Source
from barnabas.storage.records.batch import Record, encode_batch

INPUT, KEY = Partition("input", 0), OffsetKey("group", "input", 0)
KEPT, UNDONE = (1, 1), (2, 1)


def copier(clock=lambda: 0):
    return Copier(Source(["b1"], Random(1), 100), Plan(1, (), False, 1_000, 1_000), [], None, clock, clock)


def answer(offset, cleaning, epoch=0):
    batch = Payload(encode_batch([Record(b"k", b"v")], base_offset=offset, leader_epoch=0))
    return ConsumedPartition(INPUT, ErrorCode.NONE, 100, 0, batch, 1, epoch, cleaning=cleaning)


@pytest.mark.parametrize(
    ("cleaning", "epoch", "end"),
    [(Cleaning(50, 1, 0), 0, 2), (Cleaning(1, 2, 0), 0, 2), (Cleaning(50, 2, 0), 0, 0), (Cleaning(50, 1, 0), 1, 0)],
    ids=["no new purge", "a purge below the copy", "a purge above it", "another leader"],
)
def test_a_copy_that_may_have_missed_a_tombstone_begins_again(cleaning, epoch, end):
    copy = TopicCopy(SavedLog(), lambda *chunk: chunk)
    copy.take(answer(0, Cleaning(1, 1, 0)), 100)
    copy.take(answer(1, cleaning, epoch), 100)
    assert (copy.log.end, len(copy.log.chunks), copy.spoiled) == (end, end, end == 0)


@pytest.mark.parametrize(
    ("commits", "expected"),
    [([(KEPT, 5)], 5), ([(KEPT, 5), (UNDONE, 9), (None, 9)], 5), ([(KEPT, 6)], None), ([(UNDONE, 3), (KEPT, 4)], None)],
    ids=["below the undone records", "before later commits", "has read them", "follows the undone offsets"],
)
def test_a_cut_is_useless_if_a_transaction_builds_on_an_undone_one(commits, expected):
    backup, groups, records = copier(), GroupsCopy(), TopicCopy(SavedLog(), None)
    backup._copies = {INPUT: records, Partition("offsets", 0): groups}
    records.commits = [(UNDONE, 5)]
    groups.later = [OffsetChange(by, {KEY: OffsetValue(offset, -1, "", 0)}) for by, offset in commits]
    offsets = backup._offsets({UNDONE})
    assert (offsets and offsets[KEY].offset) == expected


def test_a_backup_gives_up_if_nobody_answers():
    now = [0]
    steps = copier(lambda: now[0]).run()
    exchange = next(steps)
    with pytest.raises(BackupError, match="stood still for 1 s: the broker at b1 does not answer"):  # noqa: PT012
        while now[0] < 2_000:
            now[0] += exchange.timeout_ms
            exchange = steps.send({})
