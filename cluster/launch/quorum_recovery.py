"""Makes the controllers of this machine the only voters, after the majority of the voters is lost for ever.

    plan = plan_recovery(formatted)            # changes nothing; a person reads what may be lost
    recover(formatted, plan)

Each survivor gets a metadata snapshot from the longest log. The lost voters may have committed more, and clients and
logs remember it. So all counters jump far ahead, and the in-sync replicas count for nothing: each partition begins
without a leader, and all its replicas compare their logs (`elr_election`). Brokers set the logs of
unknown partitions aside, and do not delete them.
"""

from contextlib import closing, suppress
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from ...actors.broker.log_directories import key_of
from ...actors.messages.envelope import Partition, TopicId
from ...actors.messages.voters import AddVoter
from ...actors.metadata.image import MetadataImage
from ...actors.metadata.snapshot import write_snapshot
from ...actors.quorum import recovery_point
from ...actors.quorum import state as quorum_state
from ...actors.quorum.log import DIRECTORY
from ...actors.quorum.state import RECOVERY_EPOCHS
from ...actors.quorum.voters import Voter, is_majority
from ...storage.disk.files import FileReader
from ...storage.disk.interface import Flushable, StorageError, flush_now
from ...storage.disk.real import RealDisk
from ...storage.identity import FORMAT_OF_LEVEL, DirectoryIdentity, write_identity
from ...storage.log.recovery import topic_id_in
from ..config.settings import NodeConfig
from ..directory.formatting import data_names, identity_in, refuse_if_in_use
from ..directory.layout import ClusterRefused, FormattedCluster, nodes_in_words, write_formatted
from ..directory.metadata_counters import PRODUCER_ID_JUMP, image_in
from ..directory.process_registry import living, supervisor_of
from .restart_policy import listens

OFFSET_JUMP = 1 << 32  # beyond the end of each lost log; a broker's epoch is an offset too


class Survivor(NamedTuple):
    """A controller of this machine with metadata."""

    node: NodeConfig
    identity: DirectoryIdentity
    image: MetadataImage
    intact: bool  # it can vote with its files


class RecoveryPlan(NamedTuple):
    """The metadata that a recovery keeps, and its known losses."""

    survivors: list[Survivor]  # the one with the longest log first
    lost: list[int]  # the voters that lose their votes
    emptied: list[int]  # the nodes of this machine whose data directories are empty
    unknown_logs: list[Path]  # of partitions that the surviving metadata does not have on their broker
    without_replica: list[str]  # the partitions that had all their replicas in these empty directories

    @property
    def image(self) -> MetadataImage:
        return self.survivors[0].image


def plan_recovery(formatted: FormattedCluster) -> RecoveryPlan:
    """Read the disks of this machine. Raises ClusterRefused if a node runs, or if no recovery is possible or needed."""
    _refuse_running(formatted)
    config = formatted.config
    here = [node for node in config.nodes if formatted.is_here(node.id)]
    survivors = [found for node in here if node.is_controller and (found := _survivor(formatted, node))]
    if not survivors:
        raise ClusterRefused(f"no controller in {formatted.directory} has metadata: run the command where one has.")
    survivors.sort(key=lambda each: (each.image.controller_epoch, each.image.end), reverse=True)
    image = survivors[0].image
    voters = {number: voter.directory_id for number, voter in image.voter_set.items()} or formatted.founders
    voting = [
        each.node.id for each in survivors if each.intact and each.identity.directory_id == voters.get(each.node.id)
    ]
    if is_majority(voting, voters):
        raise ClusterRefused(
            f"a majority of the voters is intact ({nodes_in_words(voting)}), so nothing must be recovered: start the "
            "cluster, and use `barnabas controller replace` for a lost disk."
        )
    emptied = [node.id for node in here if not data_names(config.data_of(node))]
    brokers = [node for node in here if node.is_broker]
    return RecoveryPlan(
        survivors,
        sorted(set(voters or image.voters) - {each.node.id for each in survivors}),
        emptied,
        [log for node in brokers for log in _unknown_logs(config.data_of(node), node.id, image)],
        sorted(image.name(at) for at, state in image.partitions.items() if set(state.replicas) <= set(emptied)),
    )


def _refuse_running(formatted: FormattedCluster) -> None:
    running = [process.node for process in living(formatted.directory)]
    running += [node.id for node in formatted.config.nodes if not formatted.is_here(node.id) and listens(node.endpoint)]
    if running or supervisor_of(formatted.directory) is not None:
        which = f" ({nodes_in_words(running)})" if running else ""
        raise ClusterRefused(f"the cluster is running{which}: stop all its nodes first, on all machines.")
    for node in formatted.config.nodes:
        refuse_if_in_use(node, formatted.config.data_of(node))


def _survivor(formatted: FormattedCluster, node: NodeConfig) -> Survivor | None:
    directory = formatted.config.data_of(node)
    try:
        identity = identity_in(node, directory)
    except ClusterRefused:
        return None
    image, whole = image_in(directory)
    if identity is None or (identity.cluster_id, identity.node_id) != (formatted.cluster_id, node.id) or not image.end:
        return None
    reader, intact = FileReader(directory), False
    with suppress(StorageError):
        flushed = recovery_point.RecoveryPoint().read(reader, fresh=False) or 0
        intact = whole and image.end >= flushed and quorum_state.read(reader) is not None
    return Survivor(node, identity, image, intact)


def _unknown_logs(directory: Path, broker: int, image: MetadataImage) -> list[Path]:
    unknown = []
    for name in sorted(data_names(directory)):
        if (key := key_of(name)) is not None and (directory / name).is_dir():
            state = image.partitions.get(Partition(TopicId(topic_id_in(FileReader(directory), name) or ""), key[1]))
            if state is None or broker not in state.replicas:
                unknown.append(directory / name)
    return unknown


def recover(formatted: FormattedCluster, plan: RecoveryPlan) -> None:
    """Write the new metadata to each survivor. The empty directories of the plan then count as those of new nodes."""
    voters = {
        each.node.id: Voter(each.node.address, each.identity.directory_id, each.node.broadcast)
        for each in plan.survivors
    }
    image = recovered_image(plan.image, voters)
    directories = {node: known for node, known in formatted.directories.items() if node not in plan.emptied}
    directories |= {node: voter.directory_id for node, voter in voters.items()}
    for survivor in plan.survivors:
        with closing(RealDisk(formatted.config.data_of(survivor.node))) as disk:
            disk.lock()
            write_identity(disk, replace(survivor.identity, level=FORMAT_OF_LEVEL[image.level]))
            replace_metadata(disk, image)
    write_formatted(replace(formatted, directories=directories, once_changed=True))


def replace_metadata(disk: Flushable, image: MetadataImage) -> None:
    """Let a stopped controller begin with this image, an empty log, and no vote."""
    quorum_state.write(disk, quorum_state.QuorumState(image.controller_epoch))
    if disk.size(recovery_point.PATH) is not None:
        disk.delete(recovery_point.PATH)
    flush_now(disk)
    write_snapshot(disk, image.to_snapshot(), image.end, image.controller_epoch, needed=0)
    flush_now(disk)
    if disk.list(DIRECTORY):  # it may be damaged
        disk.rename(DIRECTORY, f"{DIRECTORY}.before-{image.end}")
    flush_now(disk)


def recovered_image(surviving: MetadataImage, voters: dict[int, Voter]) -> MetadataImage:
    """Return the metadata with which these voters go on."""
    image = MetadataImage.from_snapshot(surviving.to_snapshot())
    image.level = max(image.level, AddVoter.since_level)
    image.voter_set = voters
    image.voters = tuple(sorted(image.voter_set))
    image.recovered_at = image.end = image.end + OFFSET_JUMP
    image.controller, image.controller_epoch = -1, image.controller_epoch + RECOVERY_EPOCHS
    image.next_producer_id += PRODUCER_ID_JUMP
    image.brokers = {number: replace(state, fenced=True) for number, state in image.brokers.items()}
    for partition, state in image.partitions.items():
        image.partitions[partition] = replace(
            state,
            leader=-1,
            isr=(),
            elr=state.replicas,  # a reassignment may have ended since
            last_known_elr=(),
            claims=(),
            pristine=False,
            recovered=True,
            leader_epoch=state.leader_epoch + RECOVERY_EPOCHS,
            partition_epoch=state.partition_epoch + RECOVERY_EPOCHS,
        )
    assert not image.violations(), image.violations()
    return image
