"""Reads given ranges of offsets from the partitions of a topic, for dumps and the console."""

from collections.abc import Iterator, Mapping

from ..transport.clock import monotonic
from .access import Access
from .consumer import Consumer, ConsumerRecord
from .errors import OperationTimeout

STEP = 0.01  # seconds between two looks at the positions: a range may end with markers, which wake no poll


def range_consumer(access: Access, topic: str, partitions: int, isolation: str = "committed") -> Consumer:
    """Return a consumer that reads only within `read_ranges`. The caller closes it."""
    places = [(topic, index) for index in range(partitions)]
    consumer = Consumer(
        access, assignments=places, start="latest", reset="earliest", prefetch_bytes=2 << 20, isolation=isolation
    )
    consumer.pause(*places)
    return consumer


def read_ranges(
    consumer: Consumer, topic: str, ranges: Mapping[int, range], patience: float
) -> Iterator[list[ConsumerRecord]]:
    """Yield the records of each partition's range in order. Records that retention deletes meanwhile are left out.
    Raises OperationTimeout after `patience` seconds without progress.
    """
    left = {index: offsets for index, offsets in ranges.items() if offsets}
    for index, offsets in left.items():
        consumer.seek(topic, index, offsets.start)
    consumer.resume(*[(topic, index) for index in left])
    heard = monotonic()
    while left:
        records = consumer.poll(STEP, 2_000)
        if wanted := [record for record in records if record.offset in left.get(record.partition, ())]:
            yield wanted
        for index in {record.partition for record in records} & left.keys() if records else [*left]:
            position = consumer.position(topic, index, patience)
            if position > left[index].start:
                left[index], heard = range(position, left[index].stop), monotonic()
            if not left[index]:
                consumer.pause((topic, index))
                del left[index]
        if left and monotonic() - heard > patience:
            raise OperationTimeout(f"{topic}-{min(left)} could not be read for {patience:g} s")
