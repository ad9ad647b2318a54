"""Backups of real clusters, through the commands and `Cluster.from_backup`."""

import errno
import json
import os
import runpy
import shutil
import signal
import stat
import sys
from contextlib import ExitStack
from pathlib import Path

import msgspec
import pytest
from crc32c import crc32c

from barnabas import Admin, Cluster, Producer
from barnabas.cli.main import main
from barnabas.client.acls import acls_for
from barnabas.cluster.backup import create as creating
from barnabas.cluster.backup import restore as restoring
from barnabas.cluster.backup import store
from barnabas.cluster.backup.manifest import BackupError
from barnabas.cluster.backup.place import Place
from barnabas.cluster.config.loading import load
from barnabas.cluster.directory.layout import ClusterRefused, read_formatted
from barnabas.registry.highest_id import read_highest_id
from barnabas.registry.records import HighestId, encode, highest_id_key
from barnabas.storage.disk.interface import DiskFull
from barnabas.storage.disk.real import RealDisk
from support.commands import Shell
from support.limits import at_limit
from support.real_clusters import home, own_ports

ROOT = Path(__file__).parents[3]


@pytest.fixture
def barnabas(capsys, monkeypatch):
    monkeypatch.setattr(signal, "signal", lambda *_: None)  # the commands would keep SIGTERM
    return Shell(capsys)


def content(cluster, topic):
    return [(each.partition, each.offset, each.key, each.value, each.timestamp) for each in cluster.records(topic)]


def files(directory):
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    """It has old, deleted, committed, aborted and open records, and a group. Its defaults keep records for ever."""
    topics = {"orders": 2, "old": {"configs": {"retention.ms": 10**9}}}
    options = {"topics": topics, "broker_configs": {"log.retention.ms": -1}}
    with (
        Cluster(1, isolation="thread", data=tmp_path_factory.mktemp("original"), **options) as cluster,
        Producer(cluster.access, transactional_id="writer") as writer,
    ):
        with cluster.producer() as producer:
            producer.send("old", b"old", timestamp=1_000)
            producer.send_many("orders", [(b"%d" % number, b"plain") for number in range(20)])
        with writer.transaction():
            writer.send("orders", b"committed", partition=0, headers=[("h", b"1")], timestamp=5)
        with pytest.raises(KeyError), writer.transaction():  # noqa: PT012
            writer.send("orders", b"aborted", partition=0).result()
            raise KeyError
        with cluster.admin() as admin:
            admin.delete_records("orders", {1: 3})
            admin.set_group_offsets("billing", {("orders", 0): 4})
        cluster.expected = sorted(content(cluster, "orders"))
        with writer.transaction():
            writer.send("orders", b"open", partition=1).result()
            cluster.place = tmp_path_factory.mktemp("place")
            creating.create(cluster.access, Place(store.open_store(cluster.place)))
        yield cluster


@pytest.fixture
def place(original, tmp_path):
    return Path(shutil.copytree(original.place, tmp_path / "place"))


@pytest.fixture
def create(barnabas, original, place):
    return lambda *more, code=0: barnabas(
        "backup", "create", place, "--bootstrap", original.bootstrap, *more, code=code
    )


def test_a_restored_cluster_has_records_offsets_and_configs_and_goes_on(barnabas, original, place, tmp_path):
    barnabas("backup", "restore", place, "--data", tmp_path / "new", "--brokers", 2, "--keep-old")
    with Cluster(2, data=tmp_path / "new", isolation="thread") as cluster, cluster.admin() as admin:
        with cluster.producer() as producer:
            assert producer.send("orders", b"next", partition=1).result().offset > original.expected[-1][1]
        assert sorted(content(cluster, "orders"))[:-1] == original.expected
        assert admin.group_offsets("billing") == {("orders", 0): 4}
        assert [each.configs["retention.ms"] for each in admin.describe_topics(["orders", "old"])] == ["-1", "-1"]
    assert "no damage found" in barnabas("verify", tmp_path / "new")
    before = files(tmp_path / "new")
    barnabas("backup", "restore", place, "--data", tmp_path / "new", "--keep-old", code=1)
    assert "overwrites nothing" in barnabas.said
    assert files(tmp_path / "new") == before


def test_a_restore_warns_of_retention(place, tmp_path, capsys, barnabas):
    assert main(["backup", "restore", str(place), "--data", str(tmp_path / "new"), "--brokers", "1", "--json"]) == 0
    out, said = capsys.readouterr()
    assert json.loads(out)["expiring"] == ["old"]
    assert "--keep-old" in said


def test_a_later_backup_copies_only_what_is_new_and_prune_keeps_what_it_needs(barnabas, original, place, create):
    first, second, third = (json.loads(create("--json", *more)) for more in ((), (), ("--full",)))
    assert 0 == second["new_bytes"] < first["new_bytes"] < first["bytes"] == third["new_bytes"]
    assert json.loads(barnabas("backup", "prune", place, "--keep", 2, "--json"))["chunks"] == 0
    assert [each["backup"] for each in json.loads(barnabas("backup", "list", place, "--json"))] == [3, 4]
    assert barnabas("backup", "verify", place) == "backup 3: intact\nbackup 4: intact\n"
    (place / "chunks/00000001/notes").write_text("of a person")
    barnabas("backup", "prune", place, "--keep", 1)
    assert {path.parent.name for path in place.glob("chunks/*/*") if path.name != "notes"} == {"00000004"}
    assert (place / "chunks/00000001/notes").exists()
    assert {stat.S_IMODE(path.stat().st_mode) for path in place.glob("chunks/00000004/*")} == {0o600}


def test_an_interrupted_backup_goes_on(original, tmp_path):
    place, copied = Place(store.open_store(tmp_path / "place")), []

    def interrupt(size):
        copied.append(size)
        if size:
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        creating.create(original.access, place, rate=1_000, progress=interrupt)
    assert place.numbers() == []
    manifest, new = creating.create(original.access, place)
    assert 0 < new == sum(chunk.size for chunk in manifest.chunks()) - sum(copied)


def test_a_chunk_that_an_interruption_has_half_noted_is_not_stored_twice(original, place):
    backups = Place(store.open_store(place))
    noted = msgspec.structs.replace(backups.manifest(), number=2)
    log = noted.topics[-1].partitions[0]
    log.end, log.last_epoch = log.chunks[-1].end - 1, -1
    backups.note_progress(noted)
    with pytest.raises(BackupError, match="go beyond its end"):
        backups.finish(noted)
    ends = [chunk.end for chunk in creating.create(original.access, backups).manifest.topics[-1].partitions[0].chunks]
    assert ends == sorted(set(ends))


def test_a_rate_makes_the_backup_wait_for_its_bytes(original, tmp_path, monkeypatch):
    pauses = []
    monkeypatch.setattr(creating, "monotonic", lambda: 0.0)
    monkeypatch.setattr(creating, "sleep", pauses.append)
    made = creating.create(original.access, Place(store.open_store(tmp_path)), rate=500)
    assert made.new_bytes / 2 < 500 * sum(pauses) <= made.new_bytes  # no pause follows the last read


def test_chosen_topics_are_backed_up_alone(barnabas, create):
    assert json.loads(create("--topic", "old", "--json"))["topics"] == ["old"]
    create("--topic", "absent", code=1)
    assert "no topic 'absent'" in barnabas.said


def test_one_topic_is_restored_under_a_free_name(barnabas, original, place):
    command = ("backup", "restore", place, "--bootstrap", original.bootstrap, "--topic", "orders")
    barnabas(*command, code=1)
    assert "exists" in barnabas.said
    barnabas(*command, "--as", "again")
    assert [(at, *rest) for at, _, *rest in sorted(content(original, "again"), key=lambda each: each[:2])] == [
        (at, *rest) for at, _, *rest in original.expected
    ]
    with original.admin() as admin:
        again, orders = admin.describe_topics(["again", "orders"])
        assert again.configs == orders.configs
        admin.delete_topic("again")


@pytest.mark.parametrize(
    ("harm", "words"),
    [
        (Path.unlink, "is missing"),
        (lambda path: path.write_bytes(path.read_bytes()[:-1]), "bytes instead of"),
        (lambda path: path.write_bytes(b"\1" + path.read_bytes()[1:]), "has changed"),
    ],
)
def test_a_damaged_chunk_gets_a_sentence_and_nothing_is_half_restored(barnabas, original, place, create, harm, words):
    harm(max(place.glob("chunks/*/*"), key=lambda path: path.stat().st_size))
    barnabas("backup", "restore", place, "--data", place / "new", "--keep-old", code=1)
    assert words in barnabas.said
    assert not (place / "new").exists()
    barnabas("backup", "restore", place, "--bootstrap", original.bootstrap, "--topic", "orders", "--as", "x", code=1)
    assert words in barnabas.said
    with pytest.raises(BackupError, match=words):
        Cluster.from_backup(place, isolation="thread")
    assert json.loads(create(*["--full"] * (words == "has changed"), "--json"))["topics"] == ["old", "orders"]
    found = dict(Place(store.open_store(place)).verify([1, 2], lambda size: None))
    assert words in found[1][0]
    assert found[2] == []


@pytest.mark.parametrize(
    ("edit", "words"),
    [
        (lambda backup: backup["topics"][-1].update(name="../../x"), "not '../../x'"),
        (lambda backup: backup["topics"][-1].update(id="../" * 7 + "A"), "topics[2].id"),
        (lambda backup: backup["topics"][-1]["partitions"][0]["chunks"][0].update(name="../lock"), "chunks[0].name"),
        (lambda backup: backup["topics"][-1]["partitions"][0].update(end=1_000), "instead of 1000"),
        (lambda backup: backup["topics"][-1]["configs"].update({"\x1b[2J": ""}), "?[2J"),
        (lambda backup: backup["broker_configs"].update({"log.cleaner.dedupe.buffer.size": "x"}), "dedupe"),
        (lambda backup: backup.update(level=99), "use a newer one"),
    ],
)
def test_a_wrong_manifest_gets_a_sentence_and_writes_nothing(barnabas, place, tmp_path, edit, words):
    path = place / "backups/00000001.json"
    backup = json.loads(path.read_bytes())["backup"]
    edit(backup)
    path.write_bytes(
        msgspec.json.encode({"format": 1, "crc32c": crc32c(msgspec.json.encode(backup)), "backup": backup})
    )
    before = files(tmp_path)
    barnabas("backup", "restore", place, "--data", tmp_path / "a" / "new", "--keep-old", code=1)
    assert words in barnabas.said
    assert files(tmp_path) == before


def test_a_changed_manifest_stops_prune_but_not_the_next_backup(barnabas, place, create):
    path = place / "backups/00000001.json"
    path.write_bytes(path.read_bytes().replace(b'"offset":4', b'"offset":5'))
    before = files(place)
    barnabas("backup", "prune", place, "--keep", 1, code=1)
    assert "checksum" in barnabas.said
    assert files(place) == before
    create()
    assert [each["backup"] for each in json.loads(barnabas("backup", "list", place, "--json", code=1))] == [2]


def test_prune_deletes_no_intact_backup_for_a_damaged_one(barnabas, place, create):
    create("--full")
    next(place.glob("chunks/00000002/*")).unlink()
    before = files(place)
    barnabas("backup", "prune", place, "--keep", 1, code=1)
    assert "missing or short" in barnabas.said
    assert files(place) == before


def test_a_full_disk_harms_no_backup_and_leaves_no_cluster(barnabas, place, create, monkeypatch):
    def full(*_, **__):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def no_room(*_, **__):
        raise DiskFull("the disk is full")

    before = files(place)
    monkeypatch.setattr(store, "full_sync", full)
    create(code=1)
    assert "no space left" in barnabas.said
    monkeypatch.setattr(RealDisk, "append", no_room)
    barnabas("backup", "restore", place, "--data", place / "new", "--keep-old", code=1)
    assert "the disk is full" in barnabas.said
    assert files(place) == before


@pytest.mark.parametrize("step", ["_image", "fill"])
def test_no_cluster_starts_after_a_restore_was_killed(place, tmp_path, monkeypatch, step):
    def die(*_):
        shutil.copytree(tmp_path / "new", tmp_path / "killed")
        (tmp_path / "new/notes").write_text("of a person")
        raise KeyboardInterrupt

    config = load(ROOT / "configs/single.toml").with_data(str(tmp_path / "new"))
    monkeypatch.setattr(restoring, step, die)
    with pytest.raises(KeyboardInterrupt):
        restoring.restore(restoring.for_a_test(place, None), config, None, lambda size: None)
    assert os.listdir(tmp_path / "new") == ["notes"]
    with pytest.raises(ClusterRefused, match="restore again"):
        Cluster(1, data=tmp_path / "killed", isolation="thread").start()


def test_a_second_backup_at_the_same_time_is_refused(barnabas, place, create):
    with store.open_store(place).writing():
        create(code=1)
    assert "another backup is writing" in barnabas.said


def test_without_a_lock_the_slower_backup_is_refused_even_after_a_prune(place):
    backups = Place(store.open_store(place))
    first = backups.manifest()
    backups.finish(msgspec.structs.replace(first, number=2))
    backups.prune(keep=1)
    with pytest.raises(BackupError, match="has finished first"):
        backups.finish(first)


def test_s3_is_refused_without_credentials_before_any_request(barnabas, monkeypatch):
    monkeypatch.setitem(sys.modules, "obstore", None)  # so no request is possible
    monkeypatch.setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")
    monkeypatch.delenv("AWS_ACCESS_KEY_ID", raising=False)
    barnabas("backup", "list", "s3://bucket/prefix", code=1)
    assert "needs credentials" in barnabas.said


@pytest.mark.long
def test_a_copy_of_the_cluster_with_other_records_uses_no_chunk_of_the_original(tmp_path):
    place = Place(store.open_store(tmp_path / "place"))
    Cluster(1, data=tmp_path / "a", isolation="thread", topics=["t"]).start().stop()
    shutil.copytree(tmp_path / "a", tmp_path / "b")
    for name in "ab":
        with Cluster(1, data=tmp_path / name, isolation="thread") as cluster, cluster.producer() as producer:
            producer.send("t", name).result()
            manifest, new = creating.create(cluster.access, place)
    assert new == sum(chunk.size for chunk in manifest.chunks()) > 0


@pytest.mark.long
def test_nodes_are_restored_one_by_one_for_several_machines(barnabas, original, place, tmp_path):
    ports = iter(own_ports(4))
    nodes = (
        f'[[node]]\nid = {n}\naddress = "{next(ports).plain}"\nbroadcast = "{next(ports).plain}"\n' for n in (1, 2)
    )
    (file := tmp_path / "cluster.toml").write_text("".join(nodes))
    command = ("backup", "restore", place, file, "--backup", 1, "--keep-old", "--json")
    ids = {json.loads(barnabas(*command, "--id", n, "--data", tmp_path / f"m{n}"))["cluster_id"] for n in (1, 2)}
    assert len(ids) == 1
    assert files(tmp_path / "m1/node-1/snapshots") == files(tmp_path / "m2/node-2/snapshots")
    with home(tmp_path) as here, ExitStack() as stack:
        for n in (1, 2):
            node = here.begin(["-m", "barnabas", "node", str(file), "--id", str(n), "--data", f"m{n}"])
            stack.enter_context(node)
            stack.callback(node.kill)
        with Admin(load(file).nodes[0].address) as admin:
            assert admin.group_offsets("billing") == {("orders", 0): 4}
            assert admin.list_offsets([("orders", 0)])["orders", 0] > 4


@pytest.mark.long
def test_a_secure_cluster_needs_a_super_user_and_keeps_users_acls_quotas_and_schemas(barnabas, tmp_path):
    place, [acl] = tmp_path / "place", acls_for("ann", "all", cluster=True)
    with Cluster(1, secure=True, topics=["_schemas"]) as cluster, cluster.admin() as admin:
        admin.create_user("ann", "password of ann")
        admin.create_acls([acl])
        admin.alter_quota(user="ann", limits={"producer_byte_rate": 1e6})
        with cluster.producer() as producer:
            producer.send("_schemas", *reversed(encode(highest_id_key(""), HighestId(7))))
        for user, code in (("ann", 1), ("admin", 0)):
            barnabas("access", "export", user, "--data", cluster.directory, "--out", tmp_path / user)
            barnabas("backup", "create", place, "--access", tmp_path / user, code=code)
            assert ("no super user" in barnabas.said) == bool(code)
        quotas = admin.list_quotas()
    assert {stat.S_IMODE(path.stat().st_mode) for path in (place, *place.rglob("*"))} == {0o600, 0o700}
    barnabas("backup", "restore", place, ROOT / "configs/single.toml", "--data", tmp_path / "open", code=1)
    assert "--no-secure" in barnabas.said
    barnabas("backup", "restore", place, "--data", tmp_path / "new", "--brokers", 1)
    assert read_formatted(tmp_path / "new").config.cluster.secure
    assert read_highest_id(tmp_path / "new/node-2") == 1_007
    with Cluster.from_backup(place, brokers=1, secure=True, isolation="thread") as copy, copy.admin() as admin:
        assert sorted(user.name for user in admin.list_users()) == ["admin", "ann"]
        assert (admin.list_acls(), admin.list_quotas()) == ([acl], quotas)


@pytest.mark.long
def test_an_exactly_once_pipeline_goes_on_after_a_restore(tmp_path):
    pytest.importorskip("confluent_kafka")
    runpy.run_path(str(ROOT / "tools/backups/exactly_once.py"))["run"](tmp_path, backups=1)


@pytest.mark.long
@at_limit("copier.MAX_CUTS", memory_mib=1024)
def test_a_backup_gives_up_if_the_records_go_faster_than_it_copies_them(tmp_path, monkeypatch):
    monkeypatch.setattr(creating, "CHUNK_BYTES", 1)  # one batch for each read
    place, overtaken = Place(store.open_store(tmp_path)), []
    with (
        Cluster(1, isolation="thread", topics={"short": 1}) as cluster,
        cluster.admin() as admin,
        cluster.producer() as producer,
    ):

        def overtake(size):
            if size:
                overtaken.append(size)
                for _ in range(3):
                    last = producer.send("short", b"x").result()
                admin.delete_records("short", {0: last.offset - 1})

        overtake(1)
        with pytest.raises(BackupError, match=r"short-0 lost records faster .*, 30 times"):
            creating.create(cluster.access, place, progress=overtake)
    assert (len(overtaken), place.numbers()) == (1 + 30, [])
