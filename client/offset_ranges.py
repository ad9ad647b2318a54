"""Reads given ranges of offsets from the partitions of a topic, for dumps and the console."""

from collections.abc import Callable, Iterator, Mapping

from ..actors.clients.consumer_callbacks import Chunk
from ..storage.disk.interface import Buffer
from ..storage.records.batch import parse_header
from ..storage.records.search import tail_from
from ..transport.clock import monotonic
from .access import Access
from .consumer import Consumer, ConsumerRecord
from .errors import OperationTimeout

STEP = 0.005  # seconds between two looks at the positions: markers and skipped batches wake no poll

BatchFilter = Callable[[int, Buffer], Buffer | None]
"""Gets a partition and one of its batches. Returns a batch that has at least the wanted records, or None for none."""


class RangeConsumer(Consumer):
    """A consumer that fetches only within `read`."""

    def __init__(self, access: Access, topic: str, partitions: int, isolation: str = "committed") -> None:
        self._topic = topic
        self._left: dict[int, range] = {}
        self._wants: BatchFilter | None = None  # None: all
        places = [(topic, index) for index in range(partitions)]
        super().__init__(
            access, assignments=places, start="latest", reset="earliest", prefetch_bytes=2 << 20, isolation=isolation
        )
        self.pause(*places)

    def read(
        self, ranges: Mapping[int, range], patience: float, wants: BatchFilter | None = None
    ) -> Iterator[list[ConsumerRecord]]:
        """Yield the records of each partition's range in order. Records that retention deletes meanwhile are left
        out. Raises OperationTimeout after `patience` seconds without progress.
        """
        topic, self._wants = self._topic, wants
        self._left = left = {index: offsets for index, offsets in ranges.items() if offsets}
        for index, offsets in left.items():
            self.seek(topic, index, offsets.start)
        self.resume(*[(topic, index) for index in left])
        heard = monotonic()
        while left:
            records = self.poll(STEP, 5_000)
            if wanted := [record for record in records if record.offset in left.get(record.partition, ())]:
                yield wanted
            for index in [*left]:
                position = self.position(topic, index, patience)
                if position > left[index].start:
                    left[index], heard = range(position, left[index].stop), monotonic()
                if not left[index]:
                    self.pause((topic, index))
                    del left[index]
            if left and monotonic() - heard > patience:
                raise OperationTimeout(f"{topic}-{min(left)} could not be read for {patience:g} s")

    def _unpack(self, chunk: Chunk) -> None:
        """Parsing costs far more than fetching, so batches beyond the range and unwanted records are dropped first."""
        stop = self._left.get(chunk.partition, range(0)).stop
        chunk.batches = [
            tail_from(data, chunk.first) for data in chunk.batches if parse_header(data).base_offset < stop
        ]
        if self._wants is not None:
            chunk.batches = [kept for data in chunk.batches if (kept := self._wants(chunk.partition, data))]
        if chunk.batches:
            # Only a taken record moves the position, and a filtered batch may have none from `first` on.
            chunk.first = 0
            super()._unpack(chunk)
        else:
            self._next_position = chunk.next
            self._taken()
