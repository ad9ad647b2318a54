"""Transaction markers: control batches with one record, in Kafka's format.

The record has one header that Kafka does not write: the number of the transaction. Clients ignore it.

Only the transaction coordinator gives out the producer ids in `TRANSACTIONAL_IDS`, and leaders verify every batch with
such an id. Earlier releases stored batches with the transactional flag from any producer, and no marker follows them.
Their ids are outside of this range, so they count as plain batches.
"""

from __future__ import annotations

from typing import NamedTuple

TRANSACTIONAL_IDS = range(10**15, 2 * 10**15)  # below 2^53, for clients in JavaScript


class Marker(NamedTuple):
    """The end of a transaction in one partition."""

    producer_id: int
    producer_epoch: int
    commit: bool
    number: int
    coordinator_epoch: int
