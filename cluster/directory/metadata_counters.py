"""Keeps the counters of the metadata from going back when a cluster returns to a snapshot.

Clients outlive a restore, and they remember. If a producer id is assigned twice, the leader takes the records of one
producer for repetitions of the other's, and drops them. Clients also ignore metadata whose offset, controller epoch or
leader epoch is lower than one that they have seen.

So every controller of a restored cluster starts from a metadata snapshot in which these counters have moved on. It lies
beyond the end of the controller's log, like a snapshot from a leader.
"""

from contextlib import closing, suppress
from pathlib import Path
from random import SystemRandom

from msgspec.structs import replace

from ...actors.metadata.codec import decode_batches
from ...actors.metadata.image import ImpossibleRecord, MetadataImage, load_latest
from ...actors.metadata.snapshot import write_snapshot
from ...actors.quorum import state as quorum_state
from ...actors.quorum.log import DIRECTORY
from ...storage.disk.files import FileReader
from ...storage.disk.interface import StorageError, flush_now
from ...storage.disk.real import RealDisk
from ...storage.records.batch import InvalidBatch, iter_headers
from ..config.settings import ClusterConfig

PRODUCER_ID_JUMP = 1 << 40
"""Producer ids jump ahead by a random number below this. Forks then assign different ids, so that the snapshot of one
fork can be restored into another.
"""


def newest_image(config: ClusterConfig) -> MetadataImage:
    """Return the metadata of the controller that would win an election."""
    return _images(config)[-1]


def advance_counters(config: ClusterConfig, replaced: MetadataImage) -> None:
    """Move the counters of the stopped controllers beyond those of the metadata that their data has replaced."""
    *others, image = _images(config)
    image.end = max(other.end for other in (*others, image, replaced)) + 1
    image.controller_epoch = epoch = max(image.controller_epoch, replaced.controller_epoch)
    image.next_producer_id = max(image.next_producer_id, replaced.next_producer_id)
    image.next_producer_id += SystemRandom().randrange(PRODUCER_ID_JUMP)
    # Each leader epoch took a record, so none has reached the end offset, not even in a topic that was deleted.
    for partition, state in image.partitions.items():
        image.partitions[partition] = replace(state, leader_epoch=max(state.leader_epoch, replaced.end))
    data = image.to_snapshot()
    for node in config.controllers:
        with closing(RealDisk(config.data_of(node))) as disk:
            disk.lock()
            voter = quorum_state.read(disk)
            if voter is None or voter.epoch < epoch:
                quorum_state.write(disk, quorum_state.QuorumState(epoch))
            write_snapshot(disk, data, image.end, epoch, needed=0)
            flush_now(disk)


def _images(config: ClusterConfig) -> list[MetadataImage]:
    """Return the metadata of each controller, the newest last."""
    images = (image_in(config.data_of(node))[0] for node in config.controllers)
    return sorted(images, key=lambda image: (image.controller_epoch, image.end))


def image_in(directory: Path) -> tuple[MetadataImage, bool]:
    """Return the metadata of one controller, as far as it can be read, and whether that is all of it."""
    image = MetadataImage()
    with suppress(OSError, StorageError, InvalidBatch, ImpossibleRecord):
        image, _ = load_latest(FileReader(directory))
        for segment in sorted((directory / DIRECTORY).glob("*.log")):
            data = memoryview(segment.read_bytes())
            for position, header in iter_headers(data):
                if header.base_offset >= image.end:
                    [(offset, _, records)] = decode_batches(data[position : position + header.size])
                    image.apply(records, offset)
        return image, True
    return image, False
