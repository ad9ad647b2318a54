"""Checks the transaction coordinators.

    T2   The decision about a transaction is committed in `__transaction_state` before a marker leaves, and never
         changes.
    T6   A partition of `__transaction_state` has one coordinator in each leader epoch. It grants a request only when it
         has loaded all records, and a producer is told that its epoch is over only when that is committed.

The checkers see only messages that leave a node or go to its Kafka listener.
"""

from __future__ import annotations

from ...actors.errors import ErrorCode
from ...actors.messages.envelope import Envelope, Partition
from ...actors.messages.transactions import EndOffsets, TransactionAnswer, TransactionState, WriteMarkers
from ...actors.metadata.internal_topics import TRANSACTIONS
from ...actors.transactions.records import Transaction, decode_entries
from ...actors.transactions.state import DECIDED
from ...storage.records.markers import TRANSACTIONAL_IDS
from ..oracle import Checker
from ..state_views import transaction_shards
from ..world import Host, World
from .committed_batches import CommittedBatches
from .run_view import RunView


class TransactionCoordinatorsChecker(Checker):
    """Compares the messages of coordinators with the committed records of their topic."""

    looks_at = frozenset(("broker", "transactions"))
    says = (WriteMarkers, EndOffsets, TransactionAnswer)

    def __init__(self, run: RunView) -> None:
        self.run = run
        self.decisions: dict[tuple[int, int], bool] = {}  # by producer id and number: whether it commits
        self.producers: dict[str, tuple[int, int]] = {}  # by transactional id: the last committed id and epoch
        self._batches = CommittedBatches(run)
        self._coordinators: dict[tuple[Partition, int], str] = {}  # hosts, by leader epoch
        self._partitions: dict[int, Partition] = {}  # by index

    def handled(self, world: World, host: Host) -> None:
        for copy in self.run.copies.changed:
            if self.run.metadata.topics.get(copy.partition.topic) == TRANSACTIONS:
                self._partitions[copy.partition.index] = copy.partition
                for batch, _, _ in self._batches.new(copy):
                    for entry in decode_entries(memoryview(batch)):
                        if isinstance(entry.value, Transaction):
                            self.committed(entry.transactional_id, entry.value)
        for partition, shard in transaction_shards(host).items():
            first = self._coordinators.setdefault((partition, shard.log.leader_epoch), host.name)
            if first != host.name:
                what = f"partition {partition.index} in epoch {shard.log.leader_epoch}"
                self.violated("T6", f"{first} and {host.name} both coordinate {what}")

    def committed(self, name: str, one: Transaction) -> None:
        """Check a committed state of a transactional id."""
        self.producers[name] = one.producer
        commit = one.state is TransactionState.PREPARE_COMMIT
        if one.state in DECIDED and self.decisions.setdefault((one.in_markers.id, one.number), commit) != commit:
            self.violated("T2", f"the decision has changed to {one}")

    def fenced(self, name: str, identity: tuple[int, int]) -> None:
        """Check an error which says that a producer id and epoch are over."""
        self.premise("T6 fenced")
        if self.producers.get(name) == identity and self._knows_all():
            self.violated("T6", f"the producer of {name} was fenced, although {identity} is its present id and epoch")

    def _knows_all(self) -> bool:
        return all(self.run.copies.seen(partition) for partition in self._partitions.values())

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        body = envelope.body
        if isinstance(body, WriteMarkers | EndOffsets):
            self.premise("T2")
            decision = self.decisions.get((body.producer_id, body.number))
            if decision != body.commit and (decision is not None or self._knows_all()):
                what = "no decision is committed" if decision is None else "the opposite is decided"
                self.violated("T2", f"{source} sends {body}, and {what}")
        elif isinstance(body, TransactionAnswer) and body.error is ErrorCode.NONE and body.producer_id >= 0:
            self._granted(world.hosts[source], body)

    def _granted(self, host: Host, answer: TransactionAnswer) -> None:
        partitions = int(self.run.machines.static_configs["transaction.state.log.num.partitions"])
        index = (answer.producer_id - TRANSACTIONAL_IDS.start) % partitions
        shard = transaction_shards(host).get(self._partitions[index])
        if shard is not None:  # otherwise its leader epoch has ended in the same input
            self.premise("T6")
            if not shard.log.loaded:
                self.violated("T6", f"{host.name} sends {answer} before it has loaded partition {index}")
