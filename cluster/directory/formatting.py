"""Gives each data directory an identity, and checks it before a node starts, so that no node uses the data of another.

    formatted = format_cluster(config)         # chooses ports and writes identities, or raises ClusterRefused

The first `barnabas up` writes an identity into each node's directory: the cluster, the node, and the founders
(`storage.identity`). It also writes `DATA/cluster.json`, the configuration with the chosen ports, so that after a
restart the nodes listen where clients expect them.

Later starts compare the identities, and refuse the directory of another cluster or node. A controller whose directory
is empty does not start: its disk may only not be mounted. Times, defaults and nodes may change between two starts, but
the voters do not: a new controller gets a directory with which it only observes, until a command adds it.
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
from ..config.held_ports import HeldPorts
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
from .moved_addresses import record_move
from .rotating_log import OLD_LOG_FILES
from .stored_voters import logged_voters

RESTORING = f"{IDENTITY}.restoring"  # the name of the identity until a restore is complete
_GONE = format_uuid(bytes(16))  # the id of a founder's directory that no longer exists
_IF_LOST = "; if that is lost, "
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


def format_cluster(config: ClusterConfig, held: HeldPorts | None = None) -> FormattedCluster:
    """Choose ports, check or write the identity of every node's directory, and write the runtime file. `held` holds
    the ports.

    If the cluster was started before, a node whose directory cannot be used does not stop the others, as long as they
    can serve without it. The function writes nothing into such a directory.
    """
    directory = Path(config.cluster.data).absolute()
    config = config.with_data(str(directory))
    stored = read_formatted(directory)
    if stored is None:
        found = {node.id: identity_in(node, config.data_of(node)) for node in config.nodes}
        cluster_id = _cluster_id(config, found)
        for node in config.nodes:
            check_directory(node, config.data_of(node), found[node.id], cluster_id, None)
        known = [identity.voters for identity in found.values() if identity is not None]
        first = max(known, default=tuple(sorted(node.id for node in config.controllers)), key=len)
    else:
        refuse_other_controllers(config, stored)
        found, cluster_id, first = _usable(config, stored), stored.cluster_id, ()
    directories: dict[int, str] = {} if stored is None else dict(stored.directories)
    founders = dict.fromkeys(first, _GONE) if stored is None else stored.founders
    for node in config.nodes:
        if node.id not in found:
            continue  # the node itself reports why it cannot start, see `claim_directory`
        identity = found[node.id]
        if identity is None:
            identity = (
                DirectoryIdentity(cluster_id, node.id, new_id(), first)
                if stored is None
                else later_identity(stored, node)
            )
            make_identity(config.data_of(node), identity)
        directories[node.id] = identity.directory_id
        if node.id in first and node.id in identity.voters:
            founders[node.id] = identity.directory_id
    asked, config = config, chosen_ports(config, None if stored is None else stored.config, held)
    links = link_ports(config, None if stored is None else stored.links, held)
    formatted = FormattedCluster(
        cluster_id,
        config,
        directories,
        links=links,
        free=free_addresses(asked, config),
        wanted_level=config.level,
        first_voters=founders,
        once_changed=stored is not None and stored.once_changed,
    )
    if stored is not None and not {node.address for node in stored.config.brokers} & {
        node.address for node in config.nodes
    }:
        record_move(stored.config, formatted)  # the original of a copy may listen at the old addresses
    write_formatted(formatted)
    return formatted


def _usable(config: ClusterConfig, stored: FormattedCluster) -> dict[int, DirectoryIdentity | None]:
    """Return the identities of all usable directories. Raises ClusterRefused if their nodes alone could not serve."""
    found: dict[int, DirectoryIdentity | None] = {}
    refusals: list[ClusterRefused] = []
    for node in config.nodes:
        directory = config.data_of(node)
        try:
            identity = identity_in(node, directory)
            check_directory(node, directory, identity, stored.cluster_id, stored)
        except ClusterRefused as refusal:
            refusals.append(refusal)
        else:
            found[node.id] = identity
    if not any(node.id in found for node in config.brokers):
        raise _no_start(refusals[0], config, found)
    here = {node.id: identity.directory_id for node in config.controllers if (identity := found.get(node.id))}
    if not refusals and here == {node.id: stored.directories.get(node.id) for node in stored.config.controllers}:
        return found
    voters = logged_voters(config) or stored.founders
    missing = sorted(voter for voter in voters if here.get(voter) != voters[voter])
    if is_majority(voters.keys() - missing, voters):
        return found
    if refusals:
        raise _no_start(refusals[0], config, found)
    raise ClusterRefused(
        f"the controllers {sorted(voters)} vote in the cluster in {stored.directory}, and the configuration lacks "
        f"{missing} or their data: put them back, or start a new cluster with another data directory."
    )


def _no_start(
    refusal: ClusterRefused, config: ClusterConfig, found: dict[int, DirectoryIdentity | None]
) -> ClusterRefused:
    """A replacement needs a majority, so the advice for a lost directory is another one if the cluster cannot start."""
    if not isinstance(refusal, LostDirectory):
        return refusal
    way_out = "only a new cluster in another data directory can start"
    if any(found.get(node.id) for node in config.controllers):
        way_out = "the controllers have no majority, and `barnabas controller recover` shows what can be saved"
    return ClusterRefused(f"{str(refusal).partition(_IF_LOST)[0]}. Without it, {way_out}.")


def refuse_other_controllers(config: ClusterConfig, stored: FormattedCluster) -> None:
    """Raise ClusterRefused if the controllers have changed in a cluster that must stay at level 1."""
    before, now = ([node.id for node in each.controllers] for each in (stored.config, config))
    if config.level == 1 and set(before) != set(now):
        raise ClusterRefused(
            f"the cluster in {stored.directory} has the controllers {sorted(before)}, the configuration has "
            f"{sorted(now)}: at cluster level 1 the controllers cannot be changed, so put them back or remove `level` "
            "from [cluster]."
        )


def later_identity(formatted: FormattedCluster, node: NodeConfig) -> DirectoryIdentity:
    """Return an identity for an empty directory in a cluster that exists. No controller votes with it yet."""
    joins = node.is_controller or node.id in formatted.founders
    founders = () if joins else tuple(sorted(formatted.founders))  # release 0.2.0 compares them with its file
    return DirectoryIdentity(formatted.cluster_id, node.id, new_id(), founders)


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
    node: NodeConfig, directory: Path, found: DirectoryIdentity | None, cluster_id: str, stored: FormattedCluster | None
) -> None:
    """Raise ClusterRefused if the directory is of another node, or if a controller of `stored` has lost its own."""
    if found is None:
        if stored is not None and node.id in stored.directories and node.is_controller:
            first = (
                ""
                if stored.here is None
                else f"format it with `--format --cluster-id {cluster_id} --join`, start it, and "
            )
            raise LostDirectory(
                f"the data directory of node {node.id}, {directory}, is empty, but this controller has voted before: "
                f"mount its disk{_IF_LOST}{first}run `barnabas controller replace {node.id}`."
            )
        return
    try:
        check_identity(found, cluster_id=cluster_id, node_id=node.id)
    except ForeignDirectory as error:
        raise ClusterRefused(
            f"the data directory of node {node.id}, {directory}, cannot be used: {error}; choose another data "
            "directory, or the configuration that made this one."
        ) from None


def claim_directory(formatted: FormattedCluster, node_id: int) -> FormattedCluster:
    """Check the data directory of a node one last time, immediately before the node starts.

    If the directory of a broker is empty, it does not have the data of the earlier directory, so it gets a new
    identity. An empty directory of a controller is refused: a person decides that it is lost.
    """
    node = formatted.config.node(node_id)
    directory = formatted.config.data_of(node)
    found = identity_in(node, directory)
    check_directory(node, directory, found, formatted.cluster_id, formatted)
    if found is None:
        found = later_identity(formatted, node)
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
    if RESTORING in names:
        raise ClusterRefused(
            f"the restore of node {node.id} into {directory} has not ended: if it was interrupted, delete the data "
            "directory and restore again."
        )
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
