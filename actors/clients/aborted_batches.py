"""Recognises the batches of aborted transactions in the answer to a fetch of committed records."""

from __future__ import annotations

from collections.abc import Iterable

from ...storage.records.batch import BatchHeader
from ..messages.consume import AbortedTransaction


class AbortedBatches:
    """A transaction reaches from its first offset to the next marker of its producer."""

    def __init__(self, aborted: Iterable[AbortedTransaction]) -> None:
        self._ahead = sorted(aborted, key=lambda each: each.first_offset, reverse=True)
        self._producers: set[int] = set()

    def includes(self, header: BatchHeader) -> bool:
        """Whether this batch is aborted. The caller passes every batch, in order."""
        while self._ahead and self._ahead[-1].first_offset < header.next_offset:
            self._producers.add(self._ahead.pop().producer_id)
        if header.is_control:
            self._producers.discard(header.producer_id)
        return header.is_transactional and header.producer_id in self._producers
