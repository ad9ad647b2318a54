"""A broker holds back batches that overtake a refused one, but only until the producer repeats them."""

import pytest

from barnabas.actors.broker.refused_batches import RefusedBatches
from barnabas.storage.records.batch import MAX_SEQUENCE, parse_header
from support.kafka_client import batch


@pytest.mark.parametrize("first", [20, MAX_SEQUENCE - 10])
def test_a_producer_continues_after_another_broker_wrote_the_refused_and_the_held_batches(first):
    def data(ahead):
        return batch(b"x", producer_id=7, producer_epoch=0, base_sequence=(first + ahead) & MAX_SEQUENCE)

    def held(*sent):
        return [refused.holds_back("orders-0", parse_header(data(ahead)), 0) for ahead in sent]

    refused = RefusedBatches()
    refused.refused("orders-0", data(0), 0)
    assert held(1, 2) == [True, True]
    assert held(20, 21) == [True, True], "this broker cannot know that the earlier ones are written"
    assert held(20, 21) == [False, False]
