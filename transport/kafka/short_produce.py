"""The short path for the usual Produce request: one batch for one known partition, in a flexible version.

The general path decodes field by field and runs a coroutine, which costs as much as the broker's own work. This path
reads the request and writes a successful response with a few `struct` calls. It refuses nothing: it leaves every other
request to `apis.produce`, and also the response after an error of the broker.
"""

from __future__ import annotations

import struct

from ...actors.kernel import Payload
from ...actors.messages.acls import Operation, ResourceType
from ...actors.messages.envelope import Partition
from ...actors.messages.produce import Produce, ProduceBatch, Produced
from ...actors.metadata.internal_topics import INTERNAL_TOPICS
from ...storage.records.batch import HEADER_SIZE
from .api_keys import APIS
from .apis.produce import ADDS_PARTITIONS_FROM, MAGIC_AT, respond
from .client_session import ClientSession
from .codec import Header, read_header, read_request, write_response
from .request_context import Dispatch, RequestContext
from .wire import Records

VERSIONS = range(9, 13)  # they have the same layout

_API = APIS[0]
_WRITE, _TOPIC, _TRANSACTIONAL_ID = Operation.WRITE, ResourceType.TOPIC, ResourceType.TRANSACTIONAL_ID
_ONE = 2  # a compact length is one more than the number of elements
_HEADER = struct.Struct(">hhih")  # API key, version, correlation id, length of the client id
_REQUEST = struct.Struct(">HhiBB")  # header tags and the id's length, acks, timeout, topics, length of the name
_PARTITION = struct.Struct(">Bi3B")  # partitions, index, the first bytes of the batch's length
_NO_TAGS = bytes(3)  # of the partition, the topic and the request

_RESPONSE = struct.Struct(">iixB")  # length, correlation id, no tags, topics; then follows the name
# Partitions, index, no error, base offset, append time, log start, record errors; no message, tags or throttle time.
_WRITTEN = struct.Struct(">Bi2xqqqB8x")
_RESPONSE_BYTES = _RESPONSE.size - 4 + _WRITTEN.size


class ShortProduce(RequestContext):
    """A request without a coroutine. The listener gives `message` to the broker, which answers once."""

    __slots__ = ("frame", "message", "name")

    frame: memoryview
    message: Produce
    name: bytes  # of the topic, encoded with its length

    def resume(self, answer: object) -> list[Records]:
        assert isinstance(answer, Produced), f"Produce expected Produced, found {answer!r}"
        [batch] = answer.batches
        if batch.error:
            request = read_request(*read_header(self.frame))
            place = (request.topic_data[0].name, batch.partition.index)
            return write_response(self.header, respond(request, {place: self.message.batches[0]}, {place: batch}, self))
        return [
            _RESPONSE.pack(_RESPONSE_BYTES + len(self.name), self.header.correlation, _ONE)
            + self.name
            + _WRITTEN.pack(_ONE, batch.partition.index, batch.base_offset, batch.append_time, batch.log_start, 1)
        ]


def short_produce(dispatcher: Dispatch, session: ClientSession, number: int, frame: memoryview) -> ShortProduce | None:
    """Return the request in this frame, or None if it needs the general path."""
    try:
        key, version, correlation, length = _HEADER.unpack_from(frame)
        if key or version not in VERSIONS or length < 0:
            return None
        at = _HEADER.size + length
        client = str(frame[_HEADER.size : at], "utf-8")
        id_length, acks, timeout_ms, topics, length = _REQUEST.unpack_from(frame, at)
        transactional_id = ""
        if id_length:
            if not _ONE <= id_length <= 127:  # a tag in the header, or an id that is empty or long
                return None
            transactional_id = str(frame[at + 2 : at + 1 + id_length], "utf-8")
            at += id_length - 1
            _, acks, timeout_ms, topics, length = _REQUEST.unpack_from(frame, at)
        if topics != _ONE or length > 127 or acks not in (-1, 1):
            return None
        at += _REQUEST.size - 1
        encoded_name = frame[at : at + length].tobytes()
        name = encoded_name[1:].decode()
        at += length
        partitions, index, low, middle, high = _PARTITION.unpack_from(frame, at)
    except (struct.error, UnicodeDecodeError):
        return None
    if low < 128:
        length, at = low, at + 6
    elif middle < 128:
        length, at = low - 128 | middle << 7, at + 7
    elif high < 128:
        length, at = low - 128 | middle - 128 << 7 | high << 14, at + 8
    else:
        return None
    end = at + length - 1
    if partitions != _ONE or length <= HEADER_SIZE or frame[end:] != _NO_TAGS or frame[at + MAGIC_AT] != 2:
        return None
    records = frame[at:end]
    listener = dispatcher.state
    image = listener.view.image
    if (authorizer := image.authorizer) is not None:
        if not authorizer.allows(session.identity, _WRITE, _TOPIC, name):
            return None
        if transactional_id and not authorizer.allows(session.identity, _WRITE, _TRANSACTIONAL_ID, transactional_id):
            return None
    topic = image.topic(name)
    if topic is None or not 0 <= index < topic.partitions or name in INTERNAL_TOPICS:
        return None
    if listener.refused.knows((name, index), records):
        return None
    request = ShortProduce(dispatcher, session, number, Header(_API, version, correlation, client))
    request.frame, request.name = frame, encoded_name
    batch = ProduceBatch(Partition(topic.id, index), -1, Payload(records))
    request.message = Produce(
        number,
        acks,
        timeout_ms,
        [batch],
        kafka_client=True,
        transactional_id=transactional_id,
        adds_partitions=version >= ADDS_PARTITIONS_FROM,
    )
    return request
