"""The transactions of a run, as their applications know them, and the interface of a transactional producer."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

import msgspec

from ..storage.records.batch import Record
from .world import Micros

Place = tuple[str, int]
Identity = tuple[int, int]
"""A producer id and an epoch."""

INPUT, TABLE, OUTPUT = "ledger", "balances", "results"
"""The topics. The pipeline copies `INPUT` to `OUTPUT`. Only `TABLE` is compacted or loses old records."""

PIPELINE = "pipeline"
"""The group of the pipeline."""


class Session(msgspec.Struct, eq=False):
    """A producer, from its first InitProducerId until it is fenced, replaced or dead."""

    name: str
    transactional_id: str
    raises_epochs: bool  # V2
    began: Micros
    ready: Micros | None = None  # None: InitProducerId has not returned
    fenced: Micros | None = None  # when a later session became ready; None: none has


class Transaction(msgspec.Struct, eq=False):
    """One transaction. For `asked`, `told` and `fate`, True is a commit, False an abort, and None neither."""

    name: str
    session: Session
    inputs: list[tuple[int, int]] = []  # the partitions and offsets of `INPUT` that it has processed
    offsets: dict[Place, int] = {}  # the positions that it commits for `PIPELINE`
    identity: Identity = (-1, -1)  # unknown for a native producer
    sent: int = 0  # records
    asked: bool | None = None
    asked_at: Micros = 0
    unanswered: int = 0  # EndTxn requests whose outcome the producer does not know
    told: bool | None = None
    fate: bool | None = None  # according to its markers
    number: int = -1  # in its markers
    written: int = 0  # the records that its markers have ended
    torn: bool = False  # V1's exception applies: the EndTxn of an earlier transaction arrived while it ran

    def record(self, key: bytes | None, value: bytes | None) -> Record:
        """Return its next record. A header names the transaction, and makes the record unique."""
        self.sent += 1
        return Record(key, value, ((self.name, b"%d" % self.sent),))


class Member(NamedTuple):
    """A member of the group, at the time when it gave records to its application."""

    name: str
    epoch: int
    leader_epochs: dict[Place, int]  # committed with the offsets, so that the next owner asks no earlier leader


class MustAbort(Exception):
    """The transaction has failed, but the producer can abort it and go on."""


class SessionLost(Exception):
    """The producer is fenced or has given up. The outcome of its transaction is unknown."""


class OutcomeUnknown(Exception):
    """A commit has no answer. The producer can go on, and learns nothing more of the transaction."""


class TransactionalClient(Protocol):
    """The calls of an application. Each may raise `SessionLost`, and all between `begin` and `abort` may raise
    `MustAbort`.
    """

    async def init(self, session: Session) -> None: ...

    async def begin(self, transaction: Transaction) -> None: ...

    async def send(self, place: Place, records: Sequence[Record]) -> None: ...

    async def commit_offsets(self, member: Member) -> None: ...

    async def flush(self) -> None: ...

    async def commit(self, *, patient: bool) -> None:
        """A producer that is not `patient` gives up after one request without an answer."""

    async def abort(self) -> None: ...
