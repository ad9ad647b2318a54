"""Gives each data directory an identity, and checks it before a node starts, so that no node uses the data of another.

    formatted = format_cluster(config)         # chooses ports and writes identities, or raises ClusterRefused

The first `barnabas up` writes an identity into each node's directory: the cluster, the node, and the voters
(`storage.identity`). It also writes `DATA/cluster.json`, the configuration with the chosen ports, so that after a
restart the nodes listen where clients expect them.

Later starts compare the identities. They refuse the directory of another cluster or node, and a changed list of voters.
They also refuse a voter's directory that has lost its identity, because this voter might vote twice. Times, defaults
and the number of brokers may change between two starts.
"""

import fcntl
import os
import uuid
from contextlib import suppress
from pathlib import Path

import msgspec

from ...actors.broker import boot_count
from ...actors.quorum.voters import is_majority
from ...storage.disk.files import FileReader
from ...storage.disk.interface import StorageError, flush_now
from ...storage.disk.real import RealDisk
from ...storage.disk.unsynced import LOCK, RESERVED
from ...storage.identity import (
    IDENTITY,
    DirectoryIdentity,
    ForeignDirectory,
    check_identity,
    read_identity,
    write_identity,
)
from ...storage.uuids import format_uuid
from ..config.link_ports import link_ports
from ..config.ports import chosen_ports, free_addresses
from ..config.settings import ClusterConfig, NodeConfig
from .layout import (
    EVENTS_FILE,
    LOG_FILE,
    OLD_EVENTS_FILE,
    ClusterRefused,
    FormattedCluster,
    LostDirectory,
    read_formatted,
    write_formatted,
)
from .rotating_log import OLD_LOG_FILES

_OURS = {  # files that a directory may have before it has an identity
    *(LOG_FILE, *OLD_LOG_FILES, EVENTS_FILE, OLD_EVENTS_FILE),
    *RESERVED,
}
_USED = {boot_count.PATH, "metadata"}  # only a running node creates these
_OF_VOLUMES = {
    *("lost+found", ".snapshot", ".snapshots", ".zfs", "@eaDir"),  # Linux, file servers
    *(".DS_Store", ".Spotlight-V100", ".Trashes", ".fseventsd", ".TemporaryItems", ".apdisk"),  # macOS
    *("System Volume Information", "$RECYCLE.BIN", "desktop.ini", "Thumbs.db"),  # Windows
}
"""Files that operating systems and file servers create in the top directory of a volume. A directory with only these
files counts as empty.
"""


def format_cluster(config: ClusterConfig) -> FormattedCluster:
    """Choose ports, check or write the identity of every node's directory, and write the runtime file.

    If the cluster was started before, a node whose directory cannot be used does not stop the others, as long as they
    can serve without it. The function writes nothing into such a directory.
    """
    directory = Path(config.cluster.data).absolute()
    config = config.with_data(str(directory))
    stored = read_formatted(directory)
    voters = tuple(sorted(node.id for node in config.controllers))
    if stored is None:
        found = {node.id: identity_in(node, config.data_of(node)) for node in config.nodes}
        cluster_id = _cluster_id(config, found)
        for node in config.nodes:
            check_directory(node, config.data_of(node), found[node.id], cluster_id, voters, None)
    else:
        found = _usable(config, stored, voters)
        cluster_id = stored.cluster_id
    directories: dict[int, str] = {} if stored is None else dict(stored.directories)
    for node in config.nodes:
        if node.id not in found:
            continue  # the node itself reports why it cannot start, see `claim_directory`
        identity = found[node.id]
        if identity is None:
            identity = DirectoryIdentity(cluster_id, node.id, new_id(), voters)
            make_identity(config.data_of(node), identity)
        directories[node.id] = identity.directory_id
    asked, config = config, chosen_ports(config, None if stored is None else stored.config)
    links = link_ports(config, None if stored is None else stored.links)
    formatted = FormattedCluster(
        cluster_id, config, directories, links=links, free=free_addresses(asked, config), wanted_level=config.level
    )
    write_formatted(formatted)
    return formatted


def _usable(
    config: ClusterConfig, stored: FormattedCluster, voters: tuple[int, ...]
) -> dict[int, DirectoryIdentity | None]:
    """Return the identities of all usable directories. Raises ClusterRefused if their nodes alone could not serve."""
    found: dict[int, DirectoryIdentity | None] = {}
    refusals: list[ClusterRefused] = []
    for node in config.nodes:
        directory = config.data_of(node)
        try:
            identity = identity_in(node, directory)
            check_directory(node, directory, identity, stored.cluster_id, voters, stored)
        except ClusterRefused as refusal:
            refusals.append(refusal)
        else:
            found[node.id] = identity
    if is_majority(found, voters) and any(node.id in found for node in config.brokers):
        return found
    if isinstance(refusals[0], LostDirectory):
        raise ClusterRefused(f"{refusals[0]} Without it, only a new cluster in another data directory can start.")
    raise refusals[0]


def new_id() -> str:
    """Return a new UUID in base64url, as Kafka prints it, but never with a dash in front: tools would read it as an
    option.
    """
    while True:
        text = format_uuid(uuid.uuid4().bytes)
        if not text.startswith("-"):
            return text


def _cluster_id(config: ClusterConfig, found: dict[int, DirectoryIdentity | None]) -> str:
    """Return the cluster id of these directories, or a new one if they have none. Only used without a runtime file."""
    known = [(node, identity) for node in config.nodes if (identity := found[node.id]) is not None]
    if not known:
        return new_id()
    first, identity = known[0]
    unused = all(never_used(config.data_of(node)) for node, _ in known)  # then the first formatting was interrupted
    for node in config.nodes:
        other = found[node.id]
        if other is None and (unused or node.is_registry):  # the schemas are in a topic
            continue
        if other is None or other.cluster_id != identity.cluster_id:
            whose = "nobody yet" if other is None else f"cluster {other.cluster_id}"
            raise ClusterRefused(
                f"the data directory of node {first.id}, {config.data_of(first)}, belongs to cluster "
                f"{identity.cluster_id}, but that of node {node.id}, {config.data_of(node)}, to {whose}: expected all "
                "of one cluster, or empty directories."
            )
    return identity.cluster_id


def check_directory(
    node: NodeConfig,
    directory: Path,
    found: DirectoryIdentity | None,
    cluster_id: str,
    voters: tuple[int, ...],
    stored: FormattedCluster | None,
) -> None:
    expected = None if stored is None else stored.directories.get(node.id)
    if found is None:
        if stored is not None and voters != _voters(stored):
            raise ClusterRefused(
                f"the cluster in {stored.directory} was made with the controllers {list(_voters(stored))}, the "
                f"configuration has {list(voters)}: the controllers of a cluster cannot be changed, so put them back "
                "or start a new cluster with another data directory."
            )
        if expected is not None and node.is_controller:
            raise LostDirectory(
                f"the data directory of node {node.id}, {directory}, is empty, but this controller has voted before: "
                "mount its disk, or else leave the node off: with an older copy of its data it might vote twice."
            )
        return
    try:
        check_identity(found, cluster_id=cluster_id, node_id=node.id, voters=voters)
    except ForeignDirectory as error:
        raise ClusterRefused(
            f"the data directory of node {node.id}, {directory}, cannot be used: {error}; choose another data "
            "directory, or the configuration that made this one."
        ) from None
    if expected is not None and found.directory_id != expected and node.is_controller:
        raise LostDirectory(
            f"the data directory of node {node.id}, {directory}, is not the one in which this controller has voted "
            f"before (its id is {found.directory_id}, expected {expected}): mount that one."
        )


def claim_directory(formatted: FormattedCluster, node_id: int) -> FormattedCluster:
    """Check the data directory of a node one last time, immediately before the node starts.

    If the directory of a broker is empty, it does not have the data of the earlier directory, so it gets a new
    identity. An empty directory of a controller is refused, because the controller might vote a second time.
    """
    node = formatted.config.node(node_id)
    directory = formatted.config.data_of(node)
    voters = _voters(formatted)
    found = identity_in(node, directory)
    check_directory(node, directory, found, formatted.cluster_id, voters, formatted)
    if found is None:
        found = DirectoryIdentity(formatted.cluster_id, node_id, new_id(), voters)
        make_identity(directory, found)
    return msgspec.structs.replace(formatted, directories={**formatted.directories, node_id: found.directory_id})


def refuse_if_in_use(node: NodeConfig, directory: Path) -> None:
    """Raise ClusterRefused if a node has locked this directory. That also finds nodes without a record of a living
    process: threads, and processes in other containers.
    """
    with suppress(OSError), (directory / LOCK).open(errors="replace") as lock:  # the node reports other errors
        try:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ClusterRefused(
                f"the data directory of node {node.id}, {directory}, is in use by process {lock.read(32).strip()}: "
                "stop it first, or choose another data directory."
            ) from None


def _voters(stored: FormattedCluster) -> tuple[int, ...]:
    return tuple(sorted(node.id for node in stored.config.controllers))


def identity_in(node: NodeConfig, directory: Path) -> DirectoryIdentity | None:
    """Return the identity of this directory, or None if the directory is empty or does not exist."""
    try:
        names = _names_in(directory) if directory.exists() else set()
        identity = read_identity(FileReader(directory)) if names else None
    except ForeignDirectory as error:
        raise ClusterRefused(f"the data directory of node {node.id}, {directory}, cannot be used: {error}.") from None
    except OSError as error:
        reason = (error.strerror or "unreadable").lower()
        raise ClusterRefused(
            f"the data directory of node {node.id}, {directory}, cannot be read: {reason}; choose another one."
        ) from None
    except StorageError as error:
        raise ClusterRefused(f"the data directory of node {node.id} cannot be used: {error}.") from None
    if identity is None and names & _USED:
        raise ClusterRefused(
            f"the data directory of node {node.id}, {directory}, has lost its {IDENTITY}, which says whose data it is: "
            "put back a copy of this one file."
        )
    if identity is None and names - _OURS:
        stranger = min(names - _OURS)
        raise ClusterRefused(
            f"the data directory of node {node.id}, {directory}, is not empty and was not made by Barnabas (it has "
            f"{stranger}): choose an empty directory, or one that does not exist."
        )
    return identity


def _names_in(directory: Path) -> set[str]:
    """List the files of a directory, without those that operating systems create."""
    return set(os.listdir(directory)) - _OF_VOLUMES


def data_names(directory: Path) -> set[str]:
    """List the files with the identity and the data of a node: not its lock, its log file or its events."""
    return _names_in(directory) - _OURS if directory.is_dir() else set()


def never_used(directory: Path) -> bool:
    """Whether no node has ever run on this directory. The directory may already have an identity."""
    return data_names(directory) <= {IDENTITY}


def make_identity(directory: Path, identity: DirectoryIdentity) -> None:
    """Write an identity into a directory, and flush it to the disk."""
    try:
        disk = RealDisk(directory)
        try:
            write_identity(disk, identity)
            flush_now(disk)
        finally:
            disk.close()
    except StorageError as error:
        raise ClusterRefused(
            f"the data directory of node {identity.node_id}, {directory}, cannot be written: {error}."
        ) from None
