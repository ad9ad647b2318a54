"""The logs of a broker on its disk: found, opened, renamed when damaged, deleted, and checkpointed."""

from __future__ import annotations

from functools import partial
from random import Random

import pytest

from barnabas.actors.broker.log_directories import DAMAGED, DELETED, directory_of, key_of, retired_name
from barnabas.actors.broker.replicas import NameInUse, NamelessLog, Replicas
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Incarnation, JobDone
from barnabas.actors.messages.envelope import Partition, TopicId
from barnabas.actors.messages.replication import FetchedPartition
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.records import BrokerRegistered, BrokerUnfenced, PartitionCreated, TopicCreated
from barnabas.actors.replication.replica import Replica
from barnabas.storage.checkpoint import HIGH_WATERMARKS, RECOVERY_POINTS, read_offsets
from barnabas.storage.disk.interface import JobId, OutOfDescriptors, flush_now
from barnabas.storage.disk.memory import MemoryDisk
from barnabas.storage.log.cache_budget import MAX_CACHED_BYTES
from barnabas.storage.log.recovery import topic_id_in
from barnabas.storage.uuids import parse_uuid
from support.limits import at_limit
from support.logs import P0, WALL_MS, batch, content
from support.recording import Recording

OTHER = TopicId("B" * 21 + "Q")


def image(topic: TopicId = P0.topic, name: str = "orders") -> MetadataImage:
    found = MetadataImage()
    records = [BrokerRegistered(1, Incarnation(1), "d", "b1", ""), BrokerUnfenced(1, 0), TopicCreated(topic, name)]
    found.apply([*records, PartitionCreated(Partition(topic, 0), [1], [1], 1)], 0)
    return found


def disk_of(ctx: Recording) -> MemoryDisk:
    assert isinstance(ctx.disk, MemoryDisk)
    return ctx.disk


def recover(ctx: Recording, *, clean: bool = False) -> Replicas:
    """Start again on the same disk, and run all jobs."""
    ctx.jobs.clear()
    replicas = Replicas(1)
    replicas.recover(clean, ctx)
    for number, job in enumerate(ctx.jobs):
        assert replicas.on_job(JobDone(JobId(number), job, job.run(ctx.disk)))
    return replicas


def nameless(ctx: Recording) -> list[Partition]:
    claims, others = recover(ctx).claims(ctx.disk)
    assert claims == []
    return [claim.partition for claim in others]


def opened(ctx: Recording, replicas: Replicas | None = None, topic: TopicId = P0.topic) -> tuple[Replicas, Replica]:
    replicas = replicas or recover(ctx)
    what = image(topic)
    return replicas, replicas.ensure(what.partitions[Partition(topic, 0)], what, ctx)


def written(words: str, *, checkpoint: bool = True) -> Recording:
    """Return a disk with a log of these records. All are durable, and the recovery point is at the end."""
    ctx = Recording()
    replicas, replica = opened(ctx)
    for word in words:
        replica.log.append(batch(word), 0, WALL_MS)
    replica.log.synced(flush_now(disk_of(ctx)))
    if checkpoint:
        replicas.checkpoint(ctx.disk)
        flush_now(disk_of(ctx))
    return ctx


def damage(ctx: Recording) -> None:
    """Change the header of the first batch on disk."""
    disk_of(ctx).corrupt(f"orders-0/{0:020d}.log", 16, 0)


# --- Names ---


@pytest.mark.parametrize(
    ("directory", "key"),
    [
        ("orders-0", ("orders", 0)),
        ("my-topic-12", ("my-topic", 12)),
        ("orders", None),
        ("-3", None),
        ("orders-", None),
        ("orders-01", None),
        ("orders-x", None),
        ("orders-0.0123456789abcdef-delete", None),
        ("metadata", None),
    ],
)
def test_only_kafkas_names_are_partitions(directory: str, key: tuple[str, int] | None) -> None:
    assert key_of(directory) == key
    if key is not None:
        assert directory_of(*key) == directory


# --- Finding ---


def test_an_empty_disk_is_recovered_at_once() -> None:
    replicas = recover(Recording())
    assert replicas.recovered
    assert replicas.claims(Recording().disk) == ([], [])


def test_a_disk_is_recovered_when_every_directory_has_been_read() -> None:
    ctx = written("ab")
    ctx.jobs.clear()
    replicas = Replicas(1)
    replicas.recover(False, ctx)
    assert not replicas.recovered
    [job] = ctx.jobs
    replicas.on_job(JobDone(JobId(1), job, job.run(ctx.disk)))
    assert replicas.recovered


def test_the_claim_is_what_was_found() -> None:
    ctx = written("abc")
    [claim] = recover(ctx).claims(ctx.disk)[0]
    assert (claim.partition, claim.end, claim.damaged) == (P0, 3, "")
    assert (claim.epoch, claim.cut) == (0, False)


def test_a_torn_tail_is_in_the_claim_and_its_removal_is_an_event() -> None:
    ctx = written("abc", checkpoint=False)
    path = f"orders-0/{0:020d}.log"
    disk_of(ctx).corrupt(path, (disk_of(ctx).size(path) or 0) - 1, 0)
    [claim] = recover(ctx).claims(ctx.disk)[0]
    assert (claim.end, claim.damaged, claim.cut) == (2, "", True)
    recover(ctx).ensure(image().partitions[P0], image(), ctx)
    assert [event.sentence() for event in ctx.events] == ["broker 1 cut its log of orders-0 at offset 2, by 69 bytes"]


def test_a_damaged_log_is_claimed_as_damaged() -> None:
    ctx = written("abc")
    damage(ctx)
    [claim] = recover(ctx).claims(ctx.disk)[0]
    assert claim.damaged


def test_a_directory_that_cannot_be_read_is_claimed_as_damaged() -> None:
    ctx = written("abc")
    ctx.jobs.clear()
    replicas = Replicas(1)
    replicas.recover(False, ctx)
    replicas.on_job(JobDone(JobId(1), ctx.jobs[0], None, "Input/output error"))
    [claim] = replicas.claims(ctx.disk)[0]
    assert (claim.end, claim.damaged) == (-1, "Input/output error")


def test_a_directory_whose_name_cannot_be_read_is_reported_by_its_directory() -> None:
    ctx = written("abc")
    ctx.disk.replace("orders-0/partition.metadata", b"?")
    assert nameless(ctx) == [("orders", 0)]


def test_a_name_that_has_rotted_beside_the_topic_id_is_no_name() -> None:
    """Found by seed 2002: the broker used a damaged name, opening the log failed, and the process died."""
    ctx = written("abc")
    disk_of(ctx).corrupt("orders-0/partition.metadata", 3, 4)
    assert nameless(ctx) == [("orders", 0)]
    with pytest.raises(NamelessLog, match=r"orders-0/partition\.metadata"):
        opened(ctx)


def test_a_directory_that_has_lost_its_name_is_reported_by_its_directory() -> None:
    """Its records were durable. A leader without them would make the followers delete theirs."""
    ctx = written("abc")
    ctx.disk.delete("orders-0/partition.metadata")
    assert nameless(ctx) == [("orders", 0)]


def test_a_directory_that_was_never_flushed_has_no_name_and_nothing_to_prove() -> None:
    ctx = written("abc", checkpoint=False)
    ctx.disk.delete("orders-0/partition.metadata")
    assert recover(ctx).claims(ctx.disk) == ([], [])


def test_what_is_not_a_partition_is_left_alone() -> None:
    ctx = Recording()
    ctx.disk.append("notes-1", b"a file")
    ctx.disk.append("stuff/x", b"a directory")
    recover(ctx)
    assert ctx.jobs == []
    assert ctx.disk.list("") == ["notes-1", "stuff/"]


def left(replicas: Replicas, ctx: Recording, prefix: str) -> list[str]:
    """Return the names that remain on the disk after the next flush."""
    flush_now(disk_of(ctx))
    replicas.remove_retired(ctx)
    return [name for name in ctx.disk.list("") if name.startswith(prefix)]


def test_deletions_that_were_begun_are_finished() -> None:
    ctx = Recording()
    ctx.disk.append("orders-0.0123456789abcdef-delete/x", b"old")
    assert left(recover(ctx), ctx, "") == []


# --- Opening ---


def test_a_log_is_opened_with_what_was_found() -> None:
    ctx = written("abc")
    _, replica = opened(ctx)
    assert content(replica.log) == "abc"


def test_a_replica_is_opened_once() -> None:
    ctx = Recording()
    replicas, replica = opened(ctx)
    assert opened(ctx, replicas)[1] is replica


def test_a_new_log_says_whose_it_is() -> None:
    ctx = Recording()
    opened(ctx)
    assert topic_id_in(ctx.disk, "orders-0") == P0.topic


def test_a_directory_of_an_earlier_topic_of_that_name_is_set_aside() -> None:
    ctx = written("abc")
    _, replica = opened(ctx, topic=OTHER)
    assert replica.log.end == 0
    assert [name for name in ctx.disk.list("") if name.endswith("-damaged/")]
    assert topic_id_in(ctx.disk, "orders-0") == OTHER


def test_a_damaged_log_is_set_aside_and_the_replica_begins_anew() -> None:
    ctx = written("abc")
    damage(ctx)
    _, replica = opened(ctx)
    assert (replica.log.end, replica.hw) == (0, 0)
    [aside] = [name for name in ctx.disk.list("") if name.endswith("-damaged/")]
    assert ctx.disk.size(f"{aside}{0:020d}.log")


def test_damage_is_still_damage_after_a_checkpoint_and_another_start() -> None:
    """Found by the simulator: the damage looked like an unfinished write, and recovery removed committed records
    (P13).
    """
    ctx = written("abc")
    damage(ctx)
    recover(ctx).checkpoint(ctx.disk)  # the broker has not registered yet, so it opens and renames nothing
    flush_now(disk_of(ctx))
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {("orders", 0): 3}
    [claim], _ = recover(ctx).claims(ctx.disk)
    assert claim.damaged


def test_the_recovery_point_of_a_log_that_cannot_be_read_is_kept() -> None:
    ctx = written("abc")
    ctx.jobs.clear()
    replicas = Replicas(1)
    replicas.recover(False, ctx)
    replicas.on_job(JobDone(JobId(1), ctx.jobs[0], None, "Input/output error"))
    replicas.checkpoint(ctx.disk)
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {("orders", 0): 3}


def test_a_log_that_was_set_aside_is_not_read_again() -> None:
    ctx = written("abc")
    damage(ctx)
    opened(ctx)
    ctx.jobs.clear()
    recover(ctx)
    assert len(ctx.jobs) == 1


def test_the_high_watermark_is_remembered() -> None:
    ctx = written("abc")
    replicas, replica = opened(ctx)
    replica.hw = 2
    replicas.checkpoint(ctx.disk)
    assert opened(ctx)[1].hw == 2


# --- Recovery points ---


def test_a_checkpoint_says_what_is_durable_and_no_more() -> None:
    ctx = written("ab")
    replicas, replica = opened(ctx)
    replica.log.append(batch("c"), 0, WALL_MS)
    replicas.checkpoint(ctx.disk)
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {("orders", 0): 2}


def test_a_checkpoint_without_news_writes_nothing() -> None:
    ctx = written("ab")
    replicas, _ = opened(ctx)
    replicas.checkpoint(ctx.disk)
    before = ctx.disk.written
    replicas.checkpoint(ctx.disk)
    assert ctx.disk.written == before


def test_a_recovery_point_is_lowered_before_a_cut_below_it() -> None:
    ctx = written("abc")
    replicas, replica = opened(ctx)
    generation = replicas.lower(replica, 1, ctx.disk)
    assert generation is not None
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {("orders", 0): 1}


def test_a_recovery_point_that_is_low_enough_is_not_written() -> None:
    ctx = written("abc")
    replicas, replica = opened(ctx)
    assert replicas.lower(replica, 3, ctx.disk) is None
    assert replicas.lower(replica, 9, ctx.disk) is None


def test_a_second_cut_waits_for_the_point_that_an_abandoned_one_has_lowered() -> None:
    """The partition was without a leader in between, and the flush is slow."""
    ctx = written("abc")
    replicas, replica = opened(ctx)
    what, lower = image().partitions[P0], partial(replicas.lower, replica, disk=ctx.disk)
    replica.follow(what, lower).diverged(0, 1)
    replica.wait(what)
    following = replica.follow(what, lower)
    following.diverged(0, 1)
    assert replica.log.end == 3
    assert following.synced(flush_now(disk_of(ctx)))
    assert (replica.log.end, lower(1)) == (1, None)


def test_a_checkpoint_does_not_raise_the_point_of_a_cut_that_waits() -> None:
    ctx = written("abc")
    replicas, replica = opened(ctx)
    what = image().partitions[P0]
    replica.log.synced(flush_now(disk_of(ctx)))
    following = replica.follow(what, partial(replicas.lower, replica, disk=ctx.disk))
    following.diverged(0, 1)
    assert following.truncating is not None
    replicas.checkpoint(ctx.disk)
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {("orders", 0): 1}


def test_a_power_loss_after_a_cut_leaves_no_damage() -> None:
    """A log that ends below its recovery point looks damaged, so the recovery point must be lowered first."""
    for seed in range(20):
        ctx = written("abcdef")
        disk = disk_of(ctx)
        disk._random.seed(seed)
        replicas, replica = opened(ctx)
        replica.log.synced(flush_now(disk))
        replicas.checkpoint(disk)
        flush_now(disk)
        following = replica.follow(image().partitions[P0], partial(replicas.lower, replica, disk=disk))
        following.diverged(0, 2)
        if seed % 2:
            following.synced(flush_now(disk))
        disk.power_loss()
        [claim] = recover(ctx).claims(disk)[0]
        assert claim.damaged == ""
        assert claim.end in (2, 6)


def test_a_quarantined_log_has_no_recovery_point_left() -> None:
    ctx = written("abc")
    replicas, _ = opened(ctx)
    replicas.quarantine(P0, ctx)
    _, replica = opened(ctx, replicas)
    replicas.checkpoint(ctx.disk)
    assert replica.log.end == 0
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {("orders", 0): 0}


# --- Deleting ---


def test_a_deleted_topic_leaves_nothing() -> None:
    ctx = written("abc")
    replicas, _ = opened(ctx)
    replicas.delete(P0, ctx)
    assert left(replicas, ctx, "orders") == []
    assert replicas.open == {}


@pytest.mark.parametrize("killed", [False, True])
def test_a_power_failure_during_a_deletion_leaves_the_whole_log_or_none(killed: bool) -> None:
    """Found by seed 441223044652312: the rest of a log had no topic id, and kept the next one of its name offline."""
    for seed in range(12):
        ctx = written("abc")
        replicas, _ = opened(ctx)
        flush_now(disk_of(ctx))
        files = ctx.disk.list("orders-0")
        replicas.delete(P0, ctx)
        if killed:
            disk_of(ctx).crash()
            replicas = recover(ctx)
        replicas.remove_retired(ctx)
        disk_of(ctx).chance(seed)
        disk_of(ctx).power_loss()
        assert ctx.disk.list("orders-0") in ([], files)


def test_a_new_log_waits_until_no_power_failure_can_give_it_the_recovery_point_of_the_last_one() -> None:
    """Found by seed 172827239543732: the new log was set aside as damaged."""
    ctx, what = written("abc"), image(OTHER)
    replicas, _ = opened(ctx)
    replicas.delete(P0, ctx)
    [state] = what.partitions.values()
    for _ in range(2):
        with pytest.raises(NameInUse):
            replicas.ensure(state, what, ctx, may_wait=True)
    assert ctx.disk.list("orders-0") == []
    left(replicas, ctx, "")
    assert replicas.ensure(state, what, ctx, may_wait=True).log.end == 0


@pytest.mark.parametrize(("few", "points"), [(1, {}), (0, {("orders", 0): 3})])
def test_a_deletion_writes_the_recovery_points_only_if_they_are_few(
    few: int, points: object, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise each slice of a large deletion would write the points of all other partitions."""
    monkeypatch.setattr("barnabas.actors.broker.replicas.FEW_POINTS", few)
    ctx = written("abc")
    replicas, _ = opened(ctx)
    replicas.delete(P0, ctx)
    left(replicas, ctx, "")
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == points


def test_a_topic_with_the_longest_name_is_deleted() -> None:
    ctx = Recording()
    replicas, what = recover(ctx), image(name="x" * 249)
    replicas.ensure(what.partitions[P0], what, ctx)
    replicas.delete(P0, ctx)
    assert left(replicas, ctx, "x") == []


def test_a_stray_log_with_the_longest_name_is_removed() -> None:
    ctx = Recording()
    what = image(name="x" * 249)
    recover(ctx).ensure(what.partitions[P0], what, ctx)
    replicas = recover(ctx)
    replicas.remove_stray_logs(MetadataImage(), ctx)
    assert left(replicas, ctx, "x") == []


@pytest.mark.parametrize("why", [DELETED, DAMAGED])
def test_a_retired_name_is_a_file_name_and_no_partition(why: str) -> None:
    name = retired_name(directory_of("x" * 249, 99999), why, Random(0))
    assert len(name) == 255
    assert "-99999." in name
    assert name.endswith(f"-{why}")
    assert key_of(name) is None


def test_topics_that_differ_in_case_alone_have_two_directories_also_where_the_disk_ignores_case() -> None:
    ctx = Recording()
    disk_of(ctx).ignores_case = True
    both = image(name="Orders")
    both.apply([TopicCreated(OTHER, "orders"), PartitionCreated(Partition(OTHER, 0), [1], [1], 1)], both.end)
    for records in (0, 1):  # the same ones after a restart
        replicas = recover(ctx)
        found = [replicas.ensure(both.partitions[Partition(topic, 0)], both, ctx) for topic in (P0.topic, OTHER)]
        assert [replica.log.directory for replica in found] == ["Orders-0", f"@{parse_uuid(OTHER).hex()}-0"]
        assert [replica.log.end for replica in found] == [records, records]
        for replica in found:
            replica.log.append(batch("a"), 0, WALL_MS)
        flush_now(disk_of(ctx))


def test_topics_that_differ_in_case_alone_have_their_names_where_the_disk_knows_case() -> None:
    ctx = Recording()
    replicas = recover(ctx)
    for topic, name in ((P0.topic, "Orders"), (OTHER, "orders")):
        what = image(topic, name)
        assert replicas.ensure(what.partitions[Partition(topic, 0)], what, ctx).log.directory == f"{name}-0"


def test_a_directory_that_a_person_put_in_the_place_of_a_new_topic_is_set_aside() -> None:
    ctx = Recording()
    replicas = recover(ctx)
    ctx.disk.append(f"orders-0/{0:020d}.log", b"somebody's")
    _, replica = opened(ctx, replicas)
    assert replica.log.end == 0
    [aside] = [name for name in ctx.disk.list("") if name.endswith("-damaged/")]
    assert ctx.disk.list(aside) == [f"{0:020d}.log"]


def test_a_copy_of_a_directory_does_not_speak_for_the_log() -> None:
    ctx = written("abc")
    name = f"{0:020d}.log"
    ctx.disk.replace("backup-0/partition.metadata", ctx.disk.read("orders-0/partition.metadata", 0, 99))
    ctx.disk.append(f"backup-0/{name}", ctx.disk.read(f"orders-0/{name}", 0, len(batch("a"))))
    claims, unnamed = recover(ctx).claims(ctx.disk)
    assert [(claim.partition, claim.end) for claim in claims] == [(P0, 1)]
    assert not unnamed


def test_strangers_are_removed_and_named() -> None:
    ctx = written("abc")
    replicas = recover(ctx)
    assert replicas.remove_stray_logs(MetadataImage(), ctx) == ["orders-0"]
    assert left(replicas, ctx, "orders") == []


def test_after_a_recovery_from_a_minority_strangers_are_kept_under_another_name() -> None:
    ctx, recovered = written("abc"), MetadataImage()
    recovered.recovered_at = 0
    recover(ctx).remove_stray_logs(MetadataImage.from_snapshot(recovered.to_snapshot()), ctx)
    recover(ctx).remove_stray_logs(MetadataImage(), ctx)
    [kept] = [name for name in ctx.disk.list("") if name.startswith("orders")]
    assert kept.endswith("-stray/")
    assert any(name.endswith(".log") for name in ctx.disk.list(kept.rstrip("/")))


def test_what_the_metadata_names_is_no_stranger() -> None:
    ctx = written("abc")
    replicas, replica = opened(ctx)
    assert replicas.remove_stray_logs(image(), ctx) == []
    assert content(replica.log) == "abc"


def test_the_points_of_logs_that_nobody_has_opened_yet_are_kept() -> None:
    ctx = written("abc")
    recover(ctx).checkpoint(ctx.disk)
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {("orders", 0): 3}


def test_high_watermarks_are_written_too() -> None:
    ctx = written("abc")
    replicas, replica = opened(ctx)
    following = replica.follow(image().partitions[P0], lambda offset: None)
    following.append_fetched(FetchedPartition(P0, ErrorCode.NONE, 0, 2, 0, records=None))
    replicas.checkpoint(ctx.disk)
    assert read_offsets(ctx.disk, HIGH_WATERMARKS).offsets == {("orders", 0): 2}


# --- Another log of the same name ---


@pytest.mark.parametrize("loses_power", [False, True], ids=["kill", "power"])
@pytest.mark.parametrize("topic", [P0.topic, OTHER], ids=["moved back", "made again"])
@pytest.mark.parametrize("way", ["deleted", "quarantined", "removed as a stranger", "gone before a kill"])
def test_a_log_is_not_held_to_what_an_earlier_one_of_its_name_had_durable(
    way: str, topic: TopicId, loses_power: bool
) -> None:
    """Found by seed 30065: a partition left the broker and returned. After a kill before the next checkpoint, its new
    log looked damaged.
    """
    ctx = written("abcdef")
    disk = disk_of(ctx)
    replicas = recover(ctx)
    if way == "removed as a stranger":
        replicas.remove_stray_logs(MetadataImage(), ctx)
    elif way == "quarantined":
        opened(ctx, replicas)
        replicas.quarantine(P0, ctx)
    else:
        opened(ctx, replicas)
        replicas.delete(P0, ctx)
    if way == "gone before a kill":
        disk.crash()
        replicas = recover(ctx)
    _, replica = opened(ctx, replicas, topic)
    replica.log.append(batch("x"), 0, WALL_MS)
    replica.log.synced(flush_now(disk))
    (disk.power_loss if loses_power else disk.crash)()
    [claim], _ = (replicas := recover(ctx)).claims(disk)
    assert (claim.partition.topic, claim.end, claim.damaged) == (topic, 1, "")
    assert content(opened(ctx, replicas, topic)[1].log) == "x"


def test_a_log_does_not_begin_with_the_high_watermark_of_an_earlier_one_of_its_name() -> None:
    ctx = written("abcdef")
    replicas, replica = opened(ctx)
    replica.hw = 6
    replicas.checkpoint(ctx.disk)
    replicas.delete(P0, ctx)
    _, replica = opened(ctx, replicas, OTHER)
    replica.log.append(batch("x"), 0, WALL_MS)
    replica.log.synced(flush_now(disk_of(ctx)))
    disk_of(ctx).crash()
    _, replica = opened(ctx, topic=OTHER)
    assert (replica.log.end, replica.hw) == (1, 0)


def test_a_log_that_begins_leaves_what_the_files_say_of_others() -> None:
    ctx = written("abc")
    replicas = recover(ctx)
    what = image(OTHER)
    what.apply([TopicCreated(P0.topic, "else"), PartitionCreated(P0, [1], [1], 1)], what.end)
    replicas.ensure(what.partitions[P0], what, ctx)
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {("orders", 0): 3}
    opened(ctx, replicas, OTHER)
    assert read_offsets(ctx.disk, RECOVERY_POINTS).offsets == {}


@at_limit("cache_budget.MAX_CACHED_BYTES")
def test_the_tail_caches_of_all_replicas_share_one_budget() -> None:
    ctx, metadata, data = Recording(), image(), batch("x" * 1_000_000)
    metadata.apply([PartitionCreated(Partition(P0.topic, index), [1], [1], 1) for index in range(1, 80)], metadata.end)
    replicas = recover(ctx)
    logs = [replicas.ensure(state, metadata, ctx).log for state in metadata.partitions.values()]
    for log in logs:
        log.append(bytes(data), 0, WALL_MS)
    fitting = MAX_CACHED_BYTES // len(data)
    assert [log.tail.covers(0) for log in logs] == [False] * (80 - fitting) + [True] * fitting
    assert len(logs[0].read(0, 2 << 20, limit=1)) == len(data)
    for partition in metadata.partitions:
        replicas.delete(partition, ctx)
    assert replicas.cache_budget.bytes == 0


def test_a_periodic_checkpoint_is_left_out_while_no_descriptor_is_free(monkeypatch) -> None:
    def refuse(*_: object) -> None:
        raise OutOfDescriptors("Too many open files")

    ctx = written("abc", checkpoint=False)
    replicas, _ = opened(ctx)
    with monkeypatch.context() as patch:
        patch.setattr(MemoryDisk, "replace", refuse)
        replicas.checkpoint_some(ctx.disk)
    before = ctx.disk.written
    replicas.checkpoint_some(ctx.disk)
    assert ctx.disk.written > before
