"""The settings of one partition's log."""

from __future__ import annotations

from typing import Literal

import msgspec

from ..limits import MAX_BATCH


class LogSettings(msgspec.Struct, frozen=True):
    """Settings of a log. The defaults are Kafka's, except for `durability`."""

    segment_bytes: int = 1 << 30
    segment_ms: int = 7 * 24 * 3600 * 1000
    index_interval: int = 4096
    max_batch_bytes: int = MAX_BATCH
    durability: Literal["fsync", "os"] = "fsync"
    verify_reads: bool = True  # check header and CRC of batches that are read from the disk
    tail_cache_bytes: int = 1 << 20
    compacted: bool = False  # offsets may be missing between batches
    snapshot_interval: int = 64 << 20  # bytes between two producer snapshots; this limits the work after a crash
    # Bytes that each batch adds to this count, because reading a header takes as long as reading that many bytes.
    batch_cost: int = 256
