"""Each error that a broker can have for a partition reaches a client as a code that its API and version know.

The conformance check sees only the errors of a healthy broker. Here a stand-in answers with each error that the source
of the broker names, so a new error fails this test until it is translated, or listed as known to Kafka's clients.
"""

import inspect
import re

import pytest

from barnabas.actors.broker import delete_records as deletions
from barnabas.actors.broker import produce_purgatory, reads, writes
from barnabas.actors.broker.served_partitions import ServedPartitions
from barnabas.actors.broker.transactions import verifications
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.consume import Consumed, ConsumedPartition, FoundOffset, OffsetsFound
from barnabas.actors.messages.delete_records import DeletedPartition, RecordsDeleted
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.epoch_ends import EpochEndsFound, FoundEpochEnd
from barnabas.actors.messages.produce import Produced, ProducedBatch
from barnabas.bench.kafka_connection import BY_NAME
from barnabas.transport.kafka.messages import delete_records, fetch, list_offsets
from barnabas.transport.kafka.messages import offset_for_leader_epoch as epochs
from barnabas.transport.kafka.metadata_view import uuid_of
from support.kafka_client import batch, produce_request
from support.kafka_stand_in import TOPIC, StandIn, opened

PARTITION = Partition(TOPIC, 0)
EPOCH_ERRORS = {"FENCED_LEADER_EPOCH", "UNKNOWN_LEADER_EPOCH"}  # only for requests that have a leader epoch
KNOWN_TO_ALL = {"UNKNOWN_TOPIC_OR_PARTITION", "NOT_LEADER_OR_FOLLOWER"}
KNOWN_FROM = {  # API -> first version -> errors with which Kafka's brokers answer
    "Produce": {
        0: """CORRUPT_MESSAGE INVALID_PRODUCER_EPOCH INVALID_RECORD INVALID_REQUIRED_ACKS INVALID_TIMESTAMP
            INVALID_TOPIC_EXCEPTION MESSAGE_TOO_LARGE NOT_ENOUGH_REPLICAS OUT_OF_ORDER_SEQUENCE_NUMBER
            NOT_ENOUGH_REPLICAS_AFTER_APPEND REQUEST_TIMED_OUT RECORD_LIST_TOO_LARGE UNKNOWN_PRODUCER_ID
            INVALID_PRODUCER_ID_MAPPING INVALID_TXN_STATE POLICY_VIOLATION TRANSACTIONAL_ID_AUTHORIZATION_FAILED""",
        4: "KAFKA_STORAGE_ERROR",
        11: "TRANSACTION_ABORTABLE",
    },
    "Fetch": {0: "OFFSET_OUT_OF_RANGE", 6: "KAFKA_STORAGE_ERROR", 13: "UNKNOWN_TOPIC_ID"},
    "ListOffsets": {0: "LEADER_NOT_AVAILABLE KAFKA_STORAGE_ERROR", 5: "OFFSET_NOT_AVAILABLE"},
    "OffsetForLeaderEpoch": {0: "KAFKA_STORAGE_ERROR"},
    "DeleteRecords": {0: "OFFSET_OUT_OF_RANGE POLICY_VIOLATION REQUEST_TIMED_OUT KAFKA_STORAGE_ERROR"},
}


def named_in(*sources) -> set[str]:
    text = "".join(map(inspect.getsource, (ServedPartitions.find, *sources)))
    return set(re.findall(r"ErrorCode\.([A-Z_]+)", text)) - {"NONE", *EPOCH_ERRORS}


EXCHANGES = {  # API -> the broker's errors, a request, the broker's answer and its part for one partition
    "Produce": (
        named_in(writes, produce_purgatory, verifications) - {"PRODUCER_FENCED"},  # only the coordinator says this
        produce_request("t", batch(b"x")),
        Produced,
        ProducedBatch,
    ),
    "Fetch": (
        named_in(reads) - {"OFFSET_NOT_AVAILABLE"},
        fetch.FetchRequest(topics=[fetch.FetchTopic("t", uuid_of(TOPIC), [fetch.FetchPartition()])]),
        Consumed,
        ConsumedPartition,
    ),
    "ListOffsets": (
        named_in(reads) - {"OFFSET_OUT_OF_RANGE"},
        list_offsets.ListOffsetsRequest(
            topics=[list_offsets.ListOffsetsTopic("t", [list_offsets.ListOffsetsPartition()])]
        ),
        OffsetsFound,
        FoundOffset,
    ),
    "OffsetForLeaderEpoch": (
        named_in(),
        epochs.OffsetForLeaderEpochRequest(
            topics=[epochs.OffsetForLeaderTopic("t", [epochs.OffsetForLeaderPartition()])]
        ),
        EpochEndsFound,
        FoundEpochEnd,
    ),
    "DeleteRecords": (
        named_in(deletions),
        delete_records.DeleteRecordsRequest(
            [delete_records.DeleteRecordsTopic("t", [delete_records.DeleteRecordsPartition()])]
        ),
        RecordsDeleted,
        DeletedPartition,
    ),
}


@pytest.mark.parametrize("api", EXCHANGES)
def test_every_error_of_a_partition_is_one_that_the_version_knows(api: str) -> None:
    names, request, answer, part = EXCHANGES[api]
    assert names
    errors: list[ErrorCode] = []
    broker = StandIn(lambda message: answer(message.id, [part(PARTITION, errors.pop())]) if errors else None)
    with opened(broker) as place, place.client() as client:
        for version in range(BY_NAME[api].least, BY_NAME[api].newest + 1):
            known = KNOWN_TO_ALL.union(*(text.split() for first, text in KNOWN_FROM[api].items() if version >= first))
            for name in names:
                errors.append(ErrorCode[name])
                [code] = re.findall(r"error_code=([1-9]\d*)", repr(client.ask(request, version)))
                told = ErrorCode(int(code))
                assert told.name in ({name} & known or known), f"{name} in version {version}"
                assert told.retriable == ErrorCode[name].retriable, f"{name} in version {version}"
