"""The short path for Produce tells the broker and the client exactly what the general path does."""

from random import Random
from types import SimpleNamespace

import pytest

from barnabas.actors.broker.refused_batches import RefusedBatches
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.produce import Produced, ProducedBatch
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.apis.produce import produce
from barnabas.transport.kafka.client_session import ClientSession
from barnabas.transport.kafka.codec import Header, read_header, read_request, write_request
from barnabas.transport.kafka.metadata_view import MetadataView
from barnabas.transport.kafka.refusal_log import RefusalLog
from barnabas.transport.kafka.request_context import RequestContext, Unfinished
from barnabas.transport.kafka.short_produce import VERSIONS, short_produce
from support.kafka_client import batch, produce_request

NAMES = ["t", "orders", "x" * 126]


class Listener:
    """Stands for the dispatcher and its state."""

    def __init__(self):
        self.state = self
        topics = {name: SimpleNamespace(id=name, partitions=3) for name in [*NAMES, "x" * 127, "__consumer_offsets"]}
        image = SimpleNamespace(authorizer=None, topic=topics.get, partitions={("t", 0)}, brokers={})
        self.view = MetadataView(SimpleNamespace(image=image), 1, "cluster", "PLAINTEXT")
        self.now, self.messages, self.lines = 1.0, [], []
        self.refused, self.refusals = RefusedBatches(), RefusalLog(self.lines.append)

    def queue_message(self, context, actor, message):
        self.messages.append(message)


def records(size=1, producer=7):
    return batch(bytes(size), timestamp=1, producer_id=producer, producer_epoch=0, base_sequence=0)


def frame_of(request, version=VERSIONS[0], correlation=1, client="test"):
    return b"".join(write_request(Header(APIS[0], version, correlation, client), request)[1:])


def usual(random, size):
    request = produce_request(random.choice(NAMES), records(size), random.randrange(3), random.choice([-1, 1]))
    request.transactional_id = random.choice([None, None, "p", "é" * 4, "p" * 126])
    return frame_of(request, random.choice(VERSIONS), random.randrange(-(2**31), 2**31), random.choice(["", "é", "c"]))


def compare(frame, random):
    """Return whether the short path takes the frame. If so, the general path must do the same."""
    ours, theirs = Listener(), Listener()
    short = short_produce(ours, ClientSession("route"), 5, memoryview(frame))
    if short is None:
        return False
    header, reader = read_header(memoryview(frame))
    general = RequestContext(theirs, ClientSession("route"), 5, header)
    general.coroutine = produce(read_request(header, reader), general)
    with pytest.raises(Unfinished):
        general.resume(None)
    assert (short.header, [short.message]) == (header, theirs.messages)
    partition = short.message.batches[0].partition
    offset, start, time = (random.getrandbits(63) for _ in range(3))
    written = ProducedBatch(partition, ErrorCode.NONE, offset, start, append_time=random.choice([-1, time]))
    error = random.choice([code for code in ErrorCode if code])
    refused = ProducedBatch(partition, error, leader=2, leader_epoch=3, reason="why", record_errors=((0, "this"),))
    answer = Produced(5, [random.choice([written, refused])])
    assert b"".join(short.resume(answer)) == b"".join(general.resume(answer))
    assert (len(ours.refused), ours.lines) == (len(theirs.refused), theirs.lines)
    return True


def test_usual_requests_with_each_width_of_the_length():
    random = Random(1)
    for size in [*range(200), *range(16_280, 16_340), 1 << 20]:
        assert compare(usual(random, size), random), size


def test_damaged_requests_are_left_alone_or_understood_in_the_same_way():
    random, taken = Random(2), 0
    for _ in range(5_000):
        frame = bytearray(usual(random, random.randrange(100)))
        at = random.choice([random.randrange(60), random.randrange(len(frame)), len(frame) - 1])
        byte = random.choice([0, 1, 2, 3, 127, 128, 255, random.randrange(256)])
        frame[at : at + random.choice([0, 1, 1, 1, 999])] = bytes([byte] * random.choice([0, 1, 1, 1]))
        taken += compare(bytes(frame), random)
    assert 500 < taken < 4_500


@pytest.mark.parametrize(
    ("topic", "size", "index", "acks"),
    [
        ("unknown", 1, 0, 1),
        ("__consumer_offsets", 1, 0, 1),
        ("x" * 127, 1, 0, 1),
        ("t", 2 << 20, 0, 1),
        ("t", 1, 3, 1),
        ("t", 1, 0, 0),
    ],
)
def test_other_requests_take_the_general_path(topic, size, index, acks):
    assert not compare(frame_of(produce_request(topic, records(size), index, acks)), Random(3))


def test_only_the_producer_of_a_refused_batch_loses_the_short_path():
    listener = Listener()
    listener.refused.refused(("t", 0), records(producer=7), 0)
    frames = [memoryview(frame_of(produce_request("t", records(producer=producer)))) for producer in (7, 8)]
    assert [short_produce(listener, ClientSession("route"), 1, frame) is None for frame in frames] == [True, False]
