"""Makes a new cluster from a backup, in empty data directories.

The cluster has the topics of the backup with their ids, on its own brokers. Its controllers begin with a snapshot in
which no partition has a leader, as after the recovery from a lost majority: the longest log wins when all replicas have
registered. Nodes on several machines are restored one by one, so nothing here may depend on time or chance, except in
a log that only one replica gets.
"""

from __future__ import annotations

import os
import shutil
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from hashlib import blake2b
from pathlib import Path
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from ...actors.broker.log_directories import directory_of
from ...actors.controller.placement import Candidate, place
from ...actors.groups.records import Entry, OffsetKey, OffsetValue, encode_entries
from ...actors.kernel import Incarnation
from ...actors.messages.envelope import Partition, TopicId
from ...actors.metadata import records
from ...actors.metadata.broker_configs import ALL_BROKERS
from ...actors.metadata.image import MetadataImage
from ...actors.metadata.internal_topics import GROUP_OFFSETS, partition_of
from ...actors.metadata.topic_configs import TopicConfigs
from ...storage.checkpoint import HIGH_WATERMARKS, RECOVERY_POINTS, PartitionKey, write_offsets
from ...storage.disk.interface import flush_now
from ...storage.disk.real import RealDisk
from ...storage.identity import FORMAT_OF_LEVEL, IDENTITY, read_identity, write_identity
from ...storage.log.log import Log, LogSettings
from ...storage.records.batch import InvalidBatch
from ...storage.uuids import format_uuid, parse_uuid
from ...transport.clock import wall_ns
from ..config.broker_configs import default_topic_configs
from ..config.settings import FIRST_USER, ClusterConfig, NodeConfig
from ..directory.formatting import RESTORING, data_names
from ..directory.layout import RUNTIME_FILE, FormattedCluster, read_formatted, write_formatted
from ..directory.secret_files import SecretFiles
from ..launch.quorum_recovery import recovered_image, replace_metadata
from ..launch.standalone_node import format_node, refuse_late_founder
from ..launch.supervisor import prepare
from .copier import SCHEMAS
from .logs import committed_records, fill, pieces
from .manifest import BackupError, Manifest, SavedTopic
from .place import Place
from .store import open_store

SCHEMA_ID_JUMP = 1_000  # clients remember the ids that the lost cluster has given after the backup
OFFSETS_PER_BATCH = 100


class Backup(NamedTuple):
    """A backup to restore. With `keep_old`, no topic deletes records because of their age."""

    place: Place
    manifest: Manifest
    keep_old: bool

    def configs(self, topic: SavedTopic, defaults: dict[str, str] | None) -> dict[str, str]:
        """Return the configs with which a topic behaves as before, in a cluster with these defaults (None: any)."""
        before, after = self.manifest.configs(topic), TopicConfigs({}, defaults)
        names = {*self.manifest.topic_defaults, *(defaults or ())} - {"min.insync.replicas"}  # it suits the old brokers
        configs = {name: before.get(name) for name in names if defaults is None or before.get(name) != after.get(name)}
        configs |= topic.configs
        if self.keep_old and before.deletes and before.retention_ms >= 0:
            configs["retention.ms"] = "-1"
        return dict(sorted(configs.items()))

    def expires(self, topic: SavedTopic) -> bool:
        """Whether the restored topic has records that are older than its retention."""
        configs = self.manifest.configs(topic)
        if self.keep_old or not configs.deletes or configs.retention_ms < 0:
            return False
        limit = wall_ns() // 1_000_000 - configs.retention_ms
        return any(0 <= log.chunks[0].timestamp < limit for log in topic.partitions if log.chunks)


def for_a_test(where: str | os.PathLike[str], number: int | None) -> Backup:
    """Return a backup without its first user, whom the start of a secure cluster then creates with a known password."""
    found = Place(open_store(where))
    manifest = found.manifest(number)
    others = [
        each for each in manifest.security if not (isinstance(each, records.UserChanged) and each.name == FIRST_USER)
    ]
    return Backup(found, replace(manifest, security=others), keep_old=True)


def restore(
    backup: Backup, config: ClusterConfig, node_id: int | None, progress: Callable[[int], None]
) -> FormattedCluster:
    """Format and fill the directories of all nodes, or of one. After an error they are as before."""
    data = Path(config.cluster.data).absolute()
    nodes = [node for node in config.nodes if node_id in (None, node.id)]
    stored = read_formatted(data)
    if stored is not None and node_id is None:
        raise BackupError(f"{data} has a cluster already, and a restore overwrites nothing: choose another --data.")
    for node in nodes:
        if data_names(config.data_of(node)):
            raise BackupError(f"{config.data_of(node)} is not empty, and a restore overwrites nothing: choose another.")
    with _undone_after_error(data, [*map(config.data_of, nodes)], stored):
        if node_id is None:
            formatted = prepare(config)
        else:
            cluster_id = _cluster_id(backup, config)
            refuse_late_founder(config, node_id, cluster_id)
            formatted = format_node(config, node_id, cluster_id)
        load(backup, formatted, progress, nodes)
    return formatted


def _cluster_id(backup: Backup, config: ClusterConfig) -> str:
    """Machines that restore another backup, or with another file, get another id, and so cannot join each other."""
    manifest = backup.manifest
    nodes = [(node.id, node.actors, node.address, node.rack) for node in config.nodes]
    facts = (manifest.cluster_id, manifest.number, manifest.time, backup.keep_old, nodes, _defaults(config))
    return "R" + format_uuid(blake2b(msgspec.json.encode(facts), digest_size=16).digest())[1:]


@contextmanager
def _undone_after_error(data: Path, directories: list[Path], stored: FormattedCluster | None) -> Iterator[None]:
    """Delete only what a restore writes: other programs may put files into `data` meanwhile."""

    def own_files() -> set[Path]:
        paths = (*directories, data / RUNTIME_FILE, SecretFiles(data).directory)
        return {*filter(Path.exists, paths), *(path for each in directories for path in each.glob("*"))}

    before, existed = own_files(), data.exists()
    try:
        yield
    except BaseException:
        with suppress(OSError):
            for path in sorted(own_files() - before, reverse=True):
                shutil.rmtree(path) if path.is_dir() else path.unlink()
            if not existed:
                data.rmdir()
        if stored is not None:
            write_formatted(stored)
        raise


def load(
    backup: Backup,
    formatted: FormattedCluster,
    progress: Callable[[int], None] = lambda size: None,
    nodes: Sequence[NodeConfig] = (),
) -> None:
    """Fill the newly formatted directories of these nodes (none: of all). Meanwhile their identities have another
    name, so that no node starts with a part of the backup, even after a power failure.
    """
    config, manifest = formatted.config, backup.manifest
    if manifest.level > config.level:
        raise BackupError(f"the backup needs cluster level {manifest.level}: remove `level` from [cluster].")
    nodes = nodes or config.nodes
    with ExitStack() as stack:
        disks = {node.id: stack.enter_context(closing(RealDisk(config.data_of(node)))) for node in nodes}
        for disk in disks.values():
            disk.lock()
            identity = read_identity(disk)
            assert identity is not None, "the directory is formatted"
            write_identity(disk, replace(identity, level=FORMAT_OF_LEVEL[manifest.level]))
            flush_now(disk)
            disk.rename(IDENTITY, RESTORING)
            flush_now(disk)
        image = _image(backup, formatted)  # only now, because it takes long with many partitions
        try:
            _write_logs(backup, image, disks, progress)
        except (InvalidBatch, ValueError) as error:
            raise BackupError(f"backup {manifest.number} cannot be restored: {error}.") from None
        for node in nodes:
            if node.is_controller:
                replace_metadata(disks[node.id], image)
            if node.is_registry:
                _skip_schema_ids(backup, config.data_of(node))
        for disk in disks.values():
            disk.rename(RESTORING, IDENTITY)
            flush_now(disk)


def _defaults(config: ClusterConfig) -> records.ClusterDefaults:
    return records.ClusterDefaults(config.topic_defaults.partitions, config.replication, default_topic_configs(config))


def _image(backup: Backup, formatted: FormattedCluster) -> MetadataImage:
    manifest, config, image = backup.manifest, formatted.config, MetadataImage()
    # With another directory id, a broker waits for one session. One of several machines knows only its own.
    directories = formatted.directories if formatted.here is None else {}
    brokers = [
        records.BrokerRegistered(node.id, Incarnation(0), directories.get(node.id, ""), node.address, node.rack or "")
        for node in config.brokers
    ]
    settings = [_defaults(config), records.BrokersConfigured(ALL_BROKERS, manifest.broker_configs)]
    image.apply([*brokers, *settings, *manifest.security], 0)
    held: Counter[int] = Counter()
    led: Counter[int] = Counter()
    for topic in manifest.topics:
        topic_id = TopicId(topic.id)
        candidates = [Candidate(each.broker, each.rack, held[each.broker], led[each.broker]) for each in brokers]
        placed = place(topic_id, range(len(topic.partitions)), min(topic.replication, len(brokers)), candidates)
        image.apply(
            [records.TopicCreated(topic_id, topic.name, backup.configs(topic, image.topic_defaults))], image.end
        )
        for index, replicas in enumerate(placed):
            partition = Partition(topic_id, index)
            image.apply([records.PartitionCreated(partition, list(replicas), [], -1)], image.end)
            epoch = topic.partitions[index].leader_epoch
            image.partitions[partition] = replace(image.partitions[partition], leader_epoch=epoch)
            held.update(replicas)
            led[replicas[0]] += 1
    image.next_producer_id = manifest.next_producer_id
    image = recovered_image(image, {})  # it also moves epochs and producer ids ahead
    image.level, image.recovered_at = manifest.level, -1
    return image


def _write_logs(
    backup: Backup, image: MetadataImage, disks: dict[int, RealDisk], progress: Callable[[int], None]
) -> None:
    def counted(batches: Iterator[memoryview]) -> Iterator[memoryview]:
        for data in batches:
            yield data
            progress(len(data))

    ends: dict[int, dict[PartitionKey, int]] = {node: {} for node in disks if node in image.brokers}
    for topic in backup.manifest.topics:
        configs, of_groups = image.configs(TopicId(topic.id)), topic.name == GROUP_OFFSETS
        settings = LogSettings(
            configs.segment_bytes, configs.segment_ms, tail_cache_bytes=0, compacted=configs.compacts
        )
        for index, state in enumerate(image.partitions_of(TopicId(topic.id))):
            directory, saved = directory_of(topic.name, index), topic.partitions[index]
            here = [node for node in (state.replicas[:1] if of_groups else state.replicas) if node in disks]
            logs = [Log.open(disks[node], directory, parse_uuid(topic.id), settings, None) for node in here]
            if logs and of_groups:
                _write_offsets(logs[0], backup.manifest, index, len(topic.partitions))
            elif logs:
                fill(logs, saved, counted(pieces(backup.place, backup.manifest, saved)))
            for node, log in zip(here, logs, strict=True):
                log.close_clean()
                ends[node][topic.name, index] = log.end
    for node, offsets in ends.items():
        write_offsets(disks[node], RECOVERY_POINTS, offsets)
        write_offsets(disks[node], HIGH_WATERMARKS, offsets)
        disks[node].flush_lazy()
        flush_now(disks[node])


def _write_offsets(log: Log, manifest: Manifest, index: int, partitions: int) -> None:
    """The offsets count as committed now. With their old times, they might expire before their consumers start."""
    now = wall_ns() // 1_000_000
    groups = {group for group in {each.group for each in manifest.offsets} if partition_of(group, partitions) == index}
    entries = [
        Entry(
            OffsetKey(each.group, TopicId(each.topic_id), each.partition),
            OffsetValue(each.offset, each.leader_epoch, each.metadata, now),
        )
        for each in manifest.offsets
        if each.group in groups
    ]
    for first in range(0, len(entries), OFFSETS_PER_BATCH):
        log.append(encode_entries(entries[first : first + OFFSETS_PER_BATCH], now), 0, now)


def _skip_schema_ids(backup: Backup, directory: Path) -> None:
    from ...registry.highest_id import write_highest_id
    from ...registry.records import decode
    from ...registry.subjects import Subjects

    subjects = Subjects()
    for topic in (topic for topic in backup.manifest.topics if topic.name == SCHEMAS):
        for record in committed_records(backup.place, backup.manifest, topic.partitions[0]):
            if change := decode(record.key, record.value):
                subjects.apply(*change)
    for context, number in subjects.highest_ids.items():
        write_highest_id(directory, number + SCHEMA_ID_JUMP, context)
