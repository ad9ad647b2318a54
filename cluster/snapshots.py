"""Copies the data of a stopped cluster into a snapshot, and from there into forks and restored clusters.

Closed segments are hard links, so they cost neither time nor space. Every other file is copied, because nodes append to
it. A closed segment can become the active one again when a follower truncates its log. Then `RealDisk` copies it first.
"""

import os
import shutil
import tempfile
from contextlib import closing, suppress
from pathlib import Path
from typing import Self

from msgspec.structs import replace

from ..actors.broker.log_directories import key_of
from ..storage.disk.interface import flush_now
from ..storage.disk.real import RealDisk
from ..storage.identity import IDENTITY
from ..storage.log.log import Log
from ..storage.log.recovery import RecoverLog
from ..storage.log.segment import SEGMENT_NAME, SNAPSHOT_SUFFIX
from ..storage.log.settings import LogSettings
from ..storage.uuids import parse_uuid
from .config.overrides import in_one_directory
from .config.settings import FREE_KAFKA_PORT, FREE_PORT, ClusterConfig
from .directory.formatting import data_names
from .directory.layout import ClusterRefused, FormattedCluster
from .directory.metadata_counters import advance_counters, newest_image
from .directory.moved_addresses import record_move
from .directory.secret_files import SecretFiles
from .directory.temporary_directories import DirectoryRemover
from .launch.backends import Isolation

ROLLED_BYTES = 1 << 20  # copying a smaller segment costs little


class Snapshot:
    """The topics, records, configs, groups and offsets of a cluster at one moment. `Cluster.snapshot` creates it.

    It outlives its cluster. Its files are removed at `close`, or when the program no longer has it.
    """

    def __init__(self, source: FormattedCluster, isolation: Isolation, passwords: dict[str, str] | None = None) -> None:
        self.source = source
        self.passwords = dict(passwords or {})  # of the users that `Cluster.client_config` has created
        self.nodes = [node.id for node in source.config.nodes]
        self.isolation = isolation
        self.directory = Path(tempfile.mkdtemp(prefix="barnabas-snapshot-"))
        self._remover = DirectoryRemover(self.directory, written_by_threads=False)

    def close(self) -> None:
        """Remove the files. Forks keep running. A second call does nothing."""
        self._remover.remove()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def check_usable(snapshot: object) -> None:
    """Raise an exception unless this is a snapshot that has its files."""
    if not isinstance(snapshot, Snapshot):
        raise TypeError(f"snapshot must be the result of Cluster.snapshot(), not {type(snapshot).__name__}")
    if not snapshot.directory.is_dir():
        raise ClusterRefused("this snapshot is closed: take a new one.")


def save(snapshot: Snapshot) -> None:
    """Fill a new snapshot. No node of its cluster may be running."""
    config = snapshot.source.config
    _copy_secrets(snapshot, snapshot.source.directory, snapshot.directory)
    for node in config.nodes:
        directory = config.data_of(node)
        _copy(directory, data_names(directory), snapshot.directory / f"node-{node.id}")
        _roll_large_segments(snapshot.directory / f"node-{node.id}")


def _roll_large_segments(directory: Path) -> None:
    """Close the large active segments of one node, so that forks link them. Compacted logs stay as they are: the
    cleaner would remove records from a closed segment.
    """
    with closing(RealDisk(directory)) as disk:
        for name in filter(key_of, data_names(directory)):
            active = max((directory / name).glob("*.log"), default=None)
            # A clean stop writes a producer snapshot at the log end.
            at_end = max((directory / name).glob(f"*{SNAPSHOT_SUFFIX}"), default=None)
            if active is None or at_end is None or active.stat().st_size < ROLLED_BYTES:
                continue
            found = RecoverLog(name, int(at_end.stem), clean=True).run(disk)
            if found.clean and found.purged == -1 and found.topic_id is not None:
                Log.open(disk, name, parse_uuid(found.topic_id), LogSettings(), found).roll()
        flush_now(disk)


def load_into(formatted: FormattedCluster, snapshot: Snapshot) -> None:
    """Replace the data of all nodes, which must not be running. They keep their logs of events."""
    replaced = newest_image(formatted.config)
    for node in formatted.config.nodes:
        source, target = snapshot.directory / f"node-{node.id}", formatted.config.data_of(node)
        if node.is_registry:
            _keep_highest_id(source, target)
            continue
        for name in data_names(target):
            if (target / name).is_dir():
                shutil.rmtree(target / name)
            else:
                (target / name).unlink()
        _copy(source, data_names(source), target)
    advance_counters(formatted.config, replaced)
    record_move(snapshot.source.config, formatted)


def _keep_highest_id(source: Path, target: Path) -> None:
    """Clients outlive a restore and remember schemas by id, so the only data of a registry node must not go back."""
    from ..registry.highest_id import read_highest_id, read_highest_ids, write_highest_id

    _copy(source, {IDENTITY}, target)
    for context, number in read_highest_ids(source).items():
        write_highest_id(target, max(number, read_highest_id(target, context)), context)


def copy_identities(snapshot: Snapshot, directory: Path) -> None:
    """Give the nodes of a fork their identities and secrets, which is all that formatting needs."""
    _copy_secrets(snapshot, snapshot.directory, directory)
    for node in snapshot.source.config.nodes:
        _copy(snapshot.directory / f"node-{node.id}", {IDENTITY}, directory / f"node-{node.id}")


def _copy_secrets(snapshot: Snapshot, source: Path, target: Path) -> None:
    """Only the owner can enter `target`, which is a temporary directory."""
    if snapshot.source.config.cluster.secure:
        shutil.copytree(SecretFiles(source).directory, SecretFiles(target).directory)


def fork_config(snapshot: Snapshot) -> ClusterConfig:
    """Return the configuration of the snapshot's cluster without its fixed ports and directories."""
    config = in_one_directory(snapshot.source.config)
    nodes = (
        replace(
            node,
            address=FREE_PORT,
            broadcast=FREE_PORT,
            kafka=node.kafka if node.kafka_endpoint is None else FREE_KAFKA_PORT,
            advertised=None,
            http=FREE_KAFKA_PORT,
            metrics=node.metrics and FREE_KAFKA_PORT,
            listeners=tuple(replace(each, address=FREE_KAFKA_PORT, advertised="") for each in node.listeners),
        )
        for node in config.nodes
    )
    return replace(config, nodes=tuple(nodes))


def _copy(source: Path, names: set[str], target: Path) -> None:
    target.mkdir(exist_ok=True)
    closed = set(sorted(filter(SEGMENT_NAME.fullmatch, names))[:-1])
    for name in names:
        old, new = source / name, target / name
        if old.is_dir():
            _copy(old, set(os.listdir(old)), new)
        elif name not in closed or not _linked(old, new):
            shutil.copy2(old, new)


def _linked(old: Path, new: Path) -> bool:
    with suppress(OSError):  # another file system, or one without links
        os.link(old, new)
        return True
    return False
