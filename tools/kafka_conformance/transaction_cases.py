"""Requests about transactions. Each public function has the name of its API, or adds cases to the API in its name."""

# ruff: noqa: C408  # the fields of requests read best as keywords

from collections.abc import Callable
from functools import cache

from group_cases import classic_member, commit_of, consumer_member
from scene import EMPTY, TIMEOUT_MS, UNKNOWN, VALID, WRONG, Cases, Fields, Scene
from transactional_producer import LONG_MS, V2, Producer


def _timed_out(scene: Scene) -> Producer:
    return Producer(scene, timeout_ms=1).added(scene.compacted).complete()


def _of_a_producer(scene: Scene, valid: Callable[[], Producer]) -> Cases:
    """Yield the fields of producers that are right or wrong in the usual ways."""
    yield VALID, valid().fields
    yield UNKNOWN, valid().fields | dict(transactional_id=scene.unknown)
    yield EMPTY, valid().fields | dict(transactional_id="")
    yield WRONG, valid().fields | dict(producer_id=Producer(scene).fields["producer_id"])
    yield "future epoch", valid().fields | dict(producer_epoch=9)
    yield "zombie", Producer(scene).fenced().fields
    yield "zombie of a transaction", Producer(scene).added(scene.compacted).fenced().fields
    yield "timed out", _timed_out(scene).fields


def transactional_init_producer_id(scene: Scene, version: int) -> Cases:
    def request(producer: Producer, *, own: bool = False) -> Fields:
        return dict(producer.fields if own else {}, transactional_id=producer.name, transaction_timeout_ms=LONG_MS)

    yield UNKNOWN, dict(transactional_id=scene.new_name(), transaction_timeout_ms=LONG_MS)
    yield "no timeout", dict(transactional_id=scene.new_name())
    yield "long timeout", dict(transactional_id=scene.new_name(), transaction_timeout_ms=LONG_MS + 1)
    yield "successor", request(Producer(scene))
    yield "successor after a commit", request(Producer(scene).added(scene.compacted).ended(commit=True))
    yield "successor in a transaction", request(Producer(scene).added(scene.compacted))
    if version >= 3:
        producer = Producer(scene)
        yield "recovery", request(producer, own=True)
        yield "recovery again", request(producer, own=True)
        yield "recovery of a zombie", request(Producer(scene).fenced(), own=True)
        yield "recovery after the timeout", request(_timed_out(scene), own=True)
        yield "recovery of an expired id", request(producer, own=True) | dict(transactional_id=scene.new_name())


def add_partitions_to_txn(scene: Scene, version: int) -> Cases:
    producer, topic = Producer(scene), scene.topic
    yield from ((case, producer.adding(topic, **fields)) for case, fields in _of_a_producer(scene, lambda: producer))
    yield "again", producer.adding(topic)
    yield "unknown topic", producer.adding(topic, dict(name=scene.unknown, partitions=[0]))
    yield "unknown partition", producer.adding(topic, topics=[dict(name=topic, partitions=[0, 7])])
    yield "internal topic", producer.adding(topic, dict(name="__consumer_offsets", partitions=[0]))
    yield "no topics", producer.adding(topic, topics=[])


def add_offsets_to_txn(scene: Scene, version: int) -> Cases:
    producer = Producer(scene)
    yield from (
        (case, dict(fields, group_id=scene.unknown)) for case, fields in _of_a_producer(scene, lambda: producer)
    )
    yield "empty group", dict(producer.fields, group_id="")


def end_txn(scene: Scene, version: int) -> Cases:
    def begun() -> Producer:
        return Producer(scene).added(scene.compacted)

    for commit, word in ((True, "commit"), (False, "abort")):
        for case, fields in _of_a_producer(scene, begun):
            yield case if commit else f"abort: {case}", dict(fields, committed=commit)
        yield f"{word} of nothing", dict(Producer(scene).fields, committed=commit)
        yield f"{word} twice", dict(begun().ended(commit=commit, version=version).fields, committed=commit)
        yield f"opposite of {word}", dict(begun().ended(commit=commit, version=version).fields, committed=not commit)
    topic = scene.new_topic()
    producer = Producer(scene).written(topic)
    scene.ask("DeleteTopics", topics=[dict(name=topic)], timeout_ms=TIMEOUT_MS)
    yield "deleted topic", dict(producer.fields, committed=True)


def txn_offset_commit(scene: Scene, version: int) -> Cases:
    def request(group: str, member: Fields | None = None, topic: str = scene.topic, **partition: object) -> Fields:
        return producer.with_group(group).fields | commit_of(group, topic, **partition) | (member or {})

    producer, group = Producer(scene), scene.new_name()
    for case, fields in _of_a_producer(scene, lambda: Producer(scene).with_group(group)):
        yield case, fields | commit_of(group, scene.topic)
    yield "not added", Producer(scene).fields | commit_of(group, scene.topic)
    yield "empty group", request("")
    yield "unknown topic", request(group, topic=scene.unknown)
    yield "unknown partition", request(group, partition_index=7)
    yield "long metadata", request(group, committed_metadata="x" * 5000)
    classic, (consumer, epoch) = classic_member(scene), consumer_member(scene)
    for kind, member, generation in (("classic", classic, 1), ("consumer", consumer, epoch)):
        name = member["group_id"]
        yield f"{kind}: no member", request(name)
        if version >= 3:
            yield f"{kind}: member", request(name, dict(member, generation_id=generation))
            yield f"{kind}: other generation", request(name, dict(member, generation_id=9))
            yield f"{kind}: unknown member", request(name, dict(member_id="nobody", generation_id=generation))
    if version >= 3:
        yield "member of no group", request(scene.new_name(), dict(member_id="nobody", generation_id=1))


def write_txn_markers(scene: Scene, version: int) -> Cases:
    def request(name: str, index: int = 0, **changes: object) -> Fields:
        marker = {field: producer.fields[field] for field in ("producer_id", "producer_epoch")}
        return dict(markers=[dict(marker, topics=[dict(name=name, partition_indexes=[index])]) | changes])

    topic, producer = scene.new_topic(), Producer(scene)
    producer.fields = producer.successor()
    producer.written(topic)
    yield "old epoch", request(topic, producer_epoch=0)
    yield from ((case, request(name)) for case, name in scene.names(topic))
    yield WRONG, request(topic, 7)
    yield "again", request(topic)
    yield "old coordinator", request(topic, coordinator_epoch=-1)
    yield "commit", request(topic, transaction_result=True)


def describe_transactions(scene: Scene, version: int) -> Cases:
    def request(producer: Producer) -> Fields:
        return dict(transactional_ids=[producer.name])

    ongoing = Producer(scene).added(scene.compacted).with_group("conformance")
    yield from ((case, dict(transactional_ids=[name])) for case, name in scene.names(ongoing.name))
    yield WRONG, dict(transactional_ids=[])
    yield "no transaction yet", request(Producer(scene))
    yield "committed", request(Producer(scene).added(scene.compacted).ended(commit=True))
    yield "aborted under KIP-890", request(Producer(scene).added(scene.compacted).ended(commit=False, version=V2))
    yield "timed out", request(_timed_out(scene))


def list_transactions(scene: Scene, version: int) -> Cases:
    producer = Producer(scene).added(scene.compacted)
    Producer(scene)
    yield from ((case, dict(state_filters=[name])) for case, name in scene.names("Ongoing"))
    yield WRONG, dict(producer_id_filters=[-5], duration_filter=-5)
    ends = [f"{phase}{end}" for phase in ("Prepare", "Complete") for end in ("Commit", "Abort")]
    yield "all states", dict(state_filters=["Empty", "Dead", "PrepareEpochFence", "ongoing", *ends])
    yield "one producer", dict(producer_id_filters=[producer.fields["producer_id"]])
    yield "long ones", dict(state_filters=["Ongoing"], duration_filter=LONG_MS)


def transactional_produce(scene: Scene) -> Cases:
    topic = scene.new_topic()
    producer = Producer(scene).added(topic)
    yield "transaction", producer.writing(topic)
    yield "transaction: plain batch", producer.writing(topic, transactional=False, base_sequence=3)
    yield "transaction: no id", producer.writing(topic, base_sequence=3) | dict(transactional_id=None)
    yield "transaction: zombie", producer.fenced().writing(topic, base_sequence=3)
    yield "transaction: first batch of a zombie", Producer(scene).fenced().writing(topic)
    yield "transaction: not added", Producer(scene).writing(topic)
    yield "transaction: gap", Producer(scene).added(topic).writing(topic, base_sequence=3)
    yield "transaction: unknown id", Producer(scene).writing(topic) | dict(transactional_id=scene.unknown)
    yield "transaction: plain producer", Producer(scene).writing(topic, producer_id=scene.new_producer())


@cache
def topic_with_transactions(scene: Scene) -> str:
    """Return a topic with an aborted, a committed and an open transaction."""
    topic = scene.new_topic()
    Producer(scene).written(topic).ended(commit=False)
    Producer(scene).written(topic).ended(commit=True, version=V2)
    Producer(scene).written(topic)
    return topic
