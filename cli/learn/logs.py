"""Lessons about logs: what a topic is, how long it keeps records, and their order."""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path

from ...actors.clients.partitioner import partition_of
from ...actors.controller.hash_ring import name_of, ring_of
from ...client import Consumer, Producer, TopicPartition
from .stage import PATIENCE, LessonStage, seconds, take, values


def log(stage: LessonStage) -> None:
    """A log, not a queue."""
    topic = stage.topic("learn-log")
    stage.will(
        """
        A queue gives each message to one reader and deletes it. A topic is a log: the records stay, and each reader
        has its own position. We write five records. Two readers read them, and one of them reads them again.
        """
    )
    stage.write(topic, [(None, f"event {number}") for number in range(5)])
    with Consumer(stage.cluster.access, topic) as ada, Consumer(stage.cluster.access, topic) as bob:
        first, second = values(take(ada, 5)), values(take(bob, 5))
        stage.did(f"the first reader got {', '.join(first)}")
        stage.did(f"the second reader got {', '.join(second)}")
        ada.seek(topic, 0, "earliest")
        again = values(take(ada, 5))
        stage.did(f"the first reader went back to the beginning and got {', '.join(again)}")
    stage.check("both readers got all five records", first == second and len(first) == 5)
    stage.check("the records are still there after they were read", again == first)


def immutable(stage: LessonStage) -> None:
    """Records are immutable."""
    topic = stage.topic("learn-immutable")
    stage.will(
        """
        A record says what happened, and the past does not change. A passenger books a seat and then returns it: the
        return is a second record after the first one. Nothing can change a record, but you can write a new one.
        """
    )
    places = stage.write(topic, [("seat 12A", "booked by Ada"), ("seat 12A", "returned by Ada")])
    stage.did(f"the two records are at the offsets {places[0][1]} and {places[1][1]}")
    read = stage.read(topic, 2)
    stage.did("read from the beginning: " + "; then ".join(values(read)))
    stage.check("the first record did not change", values(read)[:1] == ["booked by Ada"])
    stage.check("the second record comes after it", [record.offset for record in read] == [0, 1])
    latest = {record.key: record.value for record in read}
    stage.check("the newest record of each key gives the present state", len(latest) == 1, "12A is free")


def expiry(stage: LessonStage) -> None:
    """Records expire, or stay for ever."""
    forgetful = stage.topic("learn-expiry", retention_ms="1500", segment_ms="300")
    lasting = stage.topic("learn-for-ever", retention_ms="-1", segment_ms="300")
    stage.will(
        """
        Each topic decides how long it keeps records. One topic here keeps them for 1.5 seconds, the other one for
        ever, as a system of record does. We write the same ten records to both, and wait.
        """
    )
    place = TopicPartition(forgetful, 0)
    with Producer(stage.cluster.access) as producer, Consumer(stage.cluster.access, forgetful) as consumer:
        for topic in (forgetful, lasting):
            for number in range(10):
                producer.send(topic, f"event {number}").result(PATIENCE)

        def expired() -> bool:
            # Only whole segments expire, and a segment is closed when a later record needs a new one.
            producer.send(forgetful, "and time passes").result(PATIENCE)
            return consumer.beginning_offsets([place])[place] >= 10

        took = stage.until(expired)
        begins = consumer.beginning_offsets([place])[place]
    stage.did(f"after {seconds(took)} the first log begins at offset {begins}")
    stage.check("the ten records expired in the first topic", took is not None)
    stage.check("the second topic still has all of them", values(stage.read(lasting, 10))[:1] == ["event 0"])


def order(stage: LessonStage) -> None:
    """Records with one key keep their order. There is no order across partitions."""
    topic = stage.topic("learn-order", partitions=6)
    stage.will(
        """
        A topic is split into partitions. Records with the same key go to the same partition and keep their order.
        There is no order between partitions. Three aircraft take turns to report five positions each, to a topic
        with six partitions.
        """
    )
    planes = ("N14228", "N24211", "N619AA")
    events = [(plane, f"{plane} position {number}") for number in range(5) for plane in planes]
    places = stage.write(topic, events)
    used: dict[str, set[int]] = defaultdict(set)
    for (plane, _), (partition, _) in zip(events, places, strict=True):
        used[plane].add(partition)
    stage.did("; ".join(f"{plane} is in partition {sorted(found)}" for plane, found in used.items()))
    read = stage.read(topic, len(events))
    by_key: dict[bytes, list[str]] = defaultdict(list)
    for record in read:
        by_key[record.key or b""].append((record.value or b"").decode())
    stage.check("each key has one partition", all(len(found) == 1 for found in used.values()))
    expected = all(used[plane] == {partition_of(plane.encode(), 6)} for plane in planes)
    stage.check("Kafka's clients would choose the same partition (murmur2 of the key)", expected)
    in_order = all(found == sorted(found) for found in by_key.values()) and len(read) == len(events)
    stage.check("the positions of each aircraft arrived in their order", in_order)


def dumb(stage: LessonStage) -> None:
    """Brokers never look inside a record."""
    topic = stage.topic("learn-dumb")
    stage.will(
        """
        A broker does not interpret records: it stores bytes and returns the same bytes. The producer compresses a
        poem, and sends a second value that is not text. We look into the brokers' files, and read both values.
        """
    )
    poem = "So much depends upon a red wheelbarrow. " * 50
    strange = bytes(range(256)) * 4
    with Producer(stage.cluster.access, compression="zstd") as producer:
        producer.send(topic, poem)
        producer.send(topic, strange, key=b"\xff\x00")
        producer.flush(PATIENCE)
    config = stage.cluster.formatted.config
    files = [config.data_of(node) / f"{topic}-0" / f"{0:020d}.log" for node in config.nodes]
    took = stage.until(lambda: len({_size(path) for path in files}) == 1 and _size(files[0]) > 0)
    sizes = {_size(path) for path in files}
    stage.did(f"the files of the three brokers have {sorted(sizes)} bytes, the records had {len(poem) + len(strange)}")
    plain = any(b"wheelbarrow. So much depends" in path.read_bytes() for path in files)
    read = stage.read(topic, 2)
    stage.check("no broker has unpacked the poem", not plain and took is not None)
    got = [record.value for record in read] == [poem.encode(), strange]
    stage.check("the consumer got exactly the bytes that the producer sent", got)


def hashing(stage: LessonStage) -> None:
    """Partitions are spread over brokers by consistent hashing."""
    topic = stage.topic("learn-hashing", partitions=12)
    stage.will(
        """
        Each broker has many points on a circle, and each partition has one. From its point the partition goes round
        the circle and takes the first brokers that have room. This spreads partitions evenly, and few of them move
        when a broker joins. We place twelve partitions on three brokers, and then compute what would happen in a
        larger cluster.
        """
    )
    description = stage.describe(topic)
    leaders = [partition.replicas[0] for partition in description.partitions]
    counts = {node: leaders.count(node) for node in stage.cluster.nodes}
    stage.did(
        "number of partitions that prefer each broker as leader: "
        + ", ".join(f"broker {n}: {c}" for n, c in counts.items())
    )
    stage.check("these numbers differ by at most one", max(counts.values()) - min(counts.values()) <= 1)
    names = [name_of("learn", index) for index in range(300)]
    ten, eleven = ring_of(tuple(range(1, 11))), ring_of(tuple(range(1, 12)))
    moved = sum(next(ten.walk(name)) != next(eleven.walk(name)) for name in names)
    naive = sum(number % 10 != number % 11 for number in range(300))
    stage.did(
        f"""
        with 300 partitions on 10 brokers, an eleventh broker would change the first choice of {moved} partitions;
        with `partition number modulo brokers` it would change {naive}
        """
    )
    stage.check("far fewer partitions move than with the modulo", moved < naive / 2, f"{moved} of 300")


def _size(path: Path) -> int:
    return path.stat().st_size if path.exists() else 0
