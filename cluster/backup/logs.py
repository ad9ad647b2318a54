"""Turns the chunks of a partition into a log, or into its committed records."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ...storage.compaction.jobs import AbortedBatches
from ...storage.log.log import Log
from ...storage.log.producer_state import ProducerStates
from ...storage.records.batch import BatchHeader, Record, decode_batch, iter_headers, patch
from ...storage.records.markers import Marker, decode_marker, encode_marker, in_transaction
from .manifest import BackupError, Manifest, SavedLog
from .place import Place


def pieces(place: Place, manifest: Manifest, saved: SavedLog) -> Iterator[memoryview]:
    """Yield the batches of a restored log, one chunk at a time. Each transaction in them has ended: those that were
    open at the cut are aborted, because no coordinator knows them any more. Raises BackupError and InvalidBatch.
    """
    undone, end, epoch = set(manifest.undone), saved.start, 0
    opened: dict[int, int] = {}  # the epoch of each producer with an open transaction
    numbers: dict[int, int] = {}
    for chunk in saved.chunks:
        data, first = bytearray(place.chunk(chunk)), 0
        for at, header in list(iter_headers(data)):
            if header.next_offset <= saved.start:
                first = at + header.size
                continue
            end, epoch = header.next_offset, header.leader_epoch
            if header.is_control:
                marker = decode_marker(data[at : at + header.size])
                opened.pop(marker.producer_id, None)
                numbers[marker.producer_id] = marker.number
                if marker.commit and (marker.producer_id, marker.number) in undone:
                    data[at : at + header.size] = _abort(marker, header.base_offset, epoch, header.max_timestamp)
            elif in_transaction(header):
                opened[header.producer_id] = header.producer_epoch
        yield memoryview(data)[first:]
    if end != saved.end:
        raise BackupError(f"backup {manifest.number} is not valid: a log ends at offset {end} instead of {saved.end}.")
    for offset, (producer_id, producer_epoch) in enumerate(opened.items(), end):
        marker = Marker(producer_id, producer_epoch, False, numbers.get(producer_id, -1) + 1, 0)
        yield memoryview(_abort(marker, offset, epoch, manifest.time))


def _abort(marker: Marker, offset: int, epoch: int, timestamp: int) -> bytearray:
    batch = encode_marker(marker._replace(commit=False), timestamp)
    patch(batch, offset, epoch)
    return batch


def fill(logs: list[Log], saved: SavedLog, batches: Iterable[memoryview]) -> None:
    """Write the result of `pieces` into the new logs of a partition."""
    for log in logs:
        if saved.start:
            log.reset_to(saved.start)
        if saved.compacted:
            log.compact(0)
    for data in batches:
        for log in logs:
            log.append_replica(data)


def committed_records(place: Place, manifest: Manifest, saved: SavedLog) -> Iterator[Record]:
    """Yield what a reader of committed records gets. The chunks are read twice: the aborts must be known first."""

    def batches() -> Iterator[tuple[BatchHeader, memoryview]]:
        for data in pieces(place, manifest, saved):
            yield from ((header, data[at : at + header.size]) for at, header in iter_headers(data))

    marked = ((header, decode_marker(data) if header.is_control else None) for header, data in batches())
    aborted = AbortedBatches(ProducerStates().replay(each for each in marked if in_transaction(each[0])))
    for header, data in batches():
        if not header.is_control and header not in aborted:
            yield from (record for record in decode_batch(data) if record.offset >= saved.start)
