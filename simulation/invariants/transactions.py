"""Checks transactions: what their applications were told, against the committed batches of the partitions.

    T1   A transaction has the same outcome in all partitions, and this is the outcome that its producer was told. If it
         commits, the producer has asked for that, and each of its records is there once. The same holds for offsets.
    T3   A marker ends the records of one transaction only, and a committed transaction has one number. Under V2 a
         producer id and epoch belong to one transaction, and its marker has a higher epoch.
    T4   No two producers get the same id and epoch. After a later producer with the same transactional id is ready, the
         earlier one gets no epoch and commits nothing. No batch follows a marker with a higher epoch.
    T5   The markers of a producer id in a partition have rising numbers, and their coordinator epochs never fall.
    T7   In a healthy cluster, no transaction stays open much longer than its timeout.
    T8   After all faults, each transactional id commits a transaction. The workload checks this (`converged`).
    T9   The pipeline has exactly one committed output for each committed input.
    T10  A producer that repeats EndTxn gets the outcome of the transaction, and no error because of the repetition.

`transaction_coordinators` has T2 and T6, and `committed_reads` checks what consumers get.

V1 has one exception. Its transactions share an epoch, and EndTxn and TxnOffsetCommit have no sequence number. So if
such a request arrives after the producer has repeated it and gone on, it acts on a later transaction. The checker sees
each such arrival, and excuses only the transactions that it concerns. A late EndTxn concerns none before the next
transaction has sent a record, or after it has ended.
"""

from __future__ import annotations

from typing import cast

from ...actors.messages.envelope import Envelope
from ...actors.messages.transactions import CommitOffsetsInTransaction, EndTransaction
from ...storage.records.batch import BatchHeader, Record
from ...storage.records.markers import Marker, decode_marker
from ..oracle import Checker
from ..state_views import coordinator_of
from ..transaction_history import INPUT, OUTPUT, PIPELINE, TABLE, Identity, Place, Session, Transaction
from ..world import Host, Micros, World
from .committed_batches import CommittedBatches
from .groups import GroupsChecker
from .run_view import RunView
from .transaction_coordinators import TransactionCoordinatorsChecker
from .transaction_log import Span, TransactionLog

MARKERS_US = 5_000_000
"""How long a healthy cluster may take to abort a transaction after its timeout."""

_OUTCOMES = {True: "committed", False: "aborted", None: "not ended"}


class TransactionsChecker(Checker):
    """The applications of the workload report their sessions and transactions to this checker."""

    looks_at = frozenset(("broker",))
    hears = (EndTransaction, CommitOffsetsInTransaction)

    def __init__(self, run: RunView, coordinators: TransactionCoordinatorsChecker, groups: GroupsChecker) -> None:
        self.run = run
        self._groups = groups
        self._coordinators = coordinators
        self.logs: dict[Place, TransactionLog] = {}
        self.transactions: dict[str, Transaction] = {}  # by name
        self.outputs: dict[tuple[int, int], Transaction] = {}  # by the partition and offset of their input
        self.excused: set[tuple[int, int]] = set()  # inputs that may have any number of outputs
        self._sessions: dict[str, list[Session]] = {}  # by transactional id
        self._holders: dict[Identity, Session] = {}
        self._by_identity: dict[Identity, list[Transaction]] = {}  # those of V1, in their order
        self._writers: dict[Identity, Transaction] = {}  # the first transaction with records of each identity
        self._batches = CommittedBatches(run)
        self._healthy_since: Micros | None = None

    def log(self, place: Place) -> TransactionLog:
        """Return the account of a partition."""
        if place not in self.logs:
            self.logs[place] = TransactionLog(f"{place[0]}-{place[1]}")
        return self.logs[place]

    # --- Reports of the applications ---

    def identified(self, session: Session, identity: Identity, asked: Micros) -> None:
        """A request that was first sent at `asked` has returned a producer id and epoch."""
        self._hold(session, identity)
        if session.fenced is not None and asked > session.fenced:
            self.violated("T4", f"{session.name} was fenced, and has got {identity}")

    def fenced(self, session: Session, identity: Identity) -> None:
        """A producer was told that this producer id and epoch are over."""
        self._coordinators.fenced(session.transactional_id, identity)

    def ready(self, session: Session) -> None:
        """A producer may begin its first transaction."""
        session.ready = self.run.world.now
        sessions = self._sessions.setdefault(session.transactional_id, [])
        for other in sessions:
            if other.fenced is None and other.ready is not None and other.ready < session.began:
                other.fenced = session.ready
        sessions.append(session)

    def began(self, transaction: Transaction) -> None:
        self.transactions[transaction.name] = transaction
        if not transaction.session.raises_epochs:
            self._by_identity.setdefault(transaction.identity, []).append(transaction)

    def told(self, transaction: Transaction, commit: bool) -> None:
        """The producer has reported the outcome."""
        transaction.told = commit
        self._judge(transaction)

    def resumed(self, place: Place, offset: int) -> None:
        """T1: The group has returned this committed offset of the input to a member; a negative one if it has none."""
        concerned = [each for each in self.transactions.values() if place in each.offsets]
        if offset < 0:
            if self.has_expired(place):
                self.excused.update(at for each in concerned for at in each.inputs if at[0] == place[1])
            return
        self.premise("T1 offsets")
        sources = [each for each in concerned if each.offsets[place] == offset]
        possible = (each.asked and False not in (each.told, each.fate) for each in sources)
        if not any(possible) and not any(self._is_excused(each) for each in sources):
            names = [each.name for each in sources]
            self.violated("T1", f"the group has {offset} for {place}, from the uncommitted transactions {names}")

    def _hold(self, session: Session, identity: Identity) -> None:
        self.premise("T4")
        holder = self._holders.setdefault(identity, session)
        if holder is not session:
            self.violated("T4", f"{holder.name} and {session.name} both have the producer id and epoch {identity}")

    def has_expired(self, place: Place) -> bool:
        topics = self.run.metadata.topics
        return any((group, topics[of.topic], of.index) == (PIPELINE, *place) for group, of in self._groups.expired)

    def _is_excused(self, transaction: Transaction) -> bool:
        return not self.excused.isdisjoint(transaction.inputs)

    # --- V1's exception ---

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        request = cast("EndTransaction | CommitOffsetsInTransaction", envelope.body)
        series = self._by_identity.get((request.producer_id, request.producer_epoch))
        if series is None:
            return
        present = series[-1]
        if isinstance(request, EndTransaction):
            lost = any(each.unanswered and each.asked == request.commit for each in series[:-1])
            running = present.sent > 0 and present.told is None and present.fate is None
            if lost and running and present.asked != request.commit:
                self.premise("V1 late EndTxn")
                present.torn = True
                self.excused.update(present.inputs)
            return
        sender = self.transactions[request.offsets[0].metadata]
        if sender is not present or present.told is not None:
            self.premise("V1 late TxnOffsetCommit")
            self.excused.update(at for each in series[series.index(sender) :] for at in each.inputs)

    # --- Committed batches ---

    def handled(self, world: World, host: Host) -> None:
        for copy in self.run.copies.changed:
            topic = self.run.metadata.topics.get(copy.partition.topic)
            if topic is not None and topic in (INPUT, TABLE, OUTPUT):
                log = self.log((topic, copy.partition.index))
                for batch, header, records in self._batches.new(copy):
                    log.end = header.next_offset
                    if header.is_control:
                        self.marked(log, decode_marker(batch), header.base_offset)
                    else:
                        self.written(log, header, records)

    def written(self, log: TransactionLog, header: BatchHeader, records: list[Record]) -> None:
        """Check a committed batch with data."""
        log.add(header, records, self.run.world.now)
        if not header.is_transactional:
            return
        transaction, identity = self._of(records[0]), (header.producer_id, header.producer_epoch)
        what = f"{log.name} has a batch of {transaction.name} with {identity} at {header.base_offset}"
        self._hold(transaction.session, identity)
        marker = log.markers.get(header.producer_id)
        if marker is not None and header.producer_epoch < marker.producer_epoch:
            self.violated("T4", f"{what}, after {marker}")
        self.premise("T3")
        first = self._of(log.open[header.producer_id].records[0])
        if transaction.session.raises_epochs and first is transaction:
            first = self._writers.setdefault(identity, transaction)
        if first is not transaction:
            self.violated("T3", f"{what}, as a part of {first.name}")

    def marked(self, log: TransactionLog, marker: Marker, offset: int) -> None:
        """Check a committed marker."""
        what = f"{log.name} has {marker} at {offset}"
        last = log.markers.get(marker.producer_id)
        if last is not None:
            self.premise("T5")
            if marker.number <= last.number or marker.coordinator_epoch < last.coordinator_epoch:
                self.violated("T5", f"{what}, after {last}")
        span = log.mark(marker, offset)
        if span is None:
            return
        transaction = self._of(span.records[0])
        if transaction.session.raises_epochs and marker.producer_epoch <= span.epoch:
            self.violated("T3", f"{what}, which does not raise the epoch of {transaction.name}")
        if not transaction.torn and transaction.fate is not None:
            self.premise("T1 partitions")
            if transaction.fate != marker.commit:
                self.violated("T1", f"{what}, but {transaction.name} is {_OUTCOMES[transaction.fate]} elsewhere")
            if marker.commit and marker.number != transaction.number:
                self.violated("T3", f"{what}, but {transaction.name} has the number {transaction.number} elsewhere")
        transaction.fate, transaction.number = marker.commit, marker.number
        transaction.written += len(span.records)
        self._judge(transaction)
        if marker.commit and transaction.inputs:
            self._computed(transaction, span)

    def _of(self, record: Record) -> Transaction:
        return self.transactions[record.headers[0][0]]

    def _judge(self, transaction: Transaction) -> None:
        """Compare the fate of a transaction with what its application has asked for and was told."""
        name, fate, told, fenced = transaction.name, transaction.fate, transaction.told, transaction.session.fenced
        if transaction.torn:
            return
        if fate and not transaction.asked:
            self.violated("T1", f"{name} is committed, and its producer has not asked for that")
        if fenced is not None and transaction.asked and transaction.asked_at > fenced:
            self.premise("T4 zombie")
            if fate or told:
                self.violated("T4", f"{name} is committed, although {transaction.session.name} was fenced before")
        if fate is not None and told is not None:
            promise = "T10" if transaction.unanswered else "T1"
            self.premise(promise)
            if fate != told:
                self.violated(promise, f"{name} is {_OUTCOMES[fate]}, and its producer was told {_OUTCOMES[told]}")

    def _computed(self, transaction: Transaction, span: Span) -> None:
        for record in span.records:
            index, offset = map(int, (record.value or b"").split())
            self.premise("T9")
            other = self.outputs.get((index, offset))
            if other is not None and (index, offset) not in self.excused:
                what = f"{offset} of {INPUT}-{index}"
                self.violated("T9", f"{what} has committed outputs of {other.name} and {transaction.name}")
            self.outputs[index, offset] = transaction

    # --- Liveness ---

    def watch(self, timeout_ms: int, *, healthy: bool) -> None:
        """T7: The workload calls this now and then, after all faults are repaired."""
        now = self.run.world.now
        self._healthy_since = (self._healthy_since or now) if healthy else None
        for log in self.logs.values():
            for span in log.open.values() if self._healthy_since is not None else ():
                self.premise("T7")
                if now - max(span.opened, self._healthy_since or 0) > 1000 * timeout_ms + MARKERS_US:
                    name = self._of(span.records[0]).name
                    self.violated("T7", f"{name} is open in {log.name} from {span.first}, since {span.opened / 1e6} s")

    def has_open(self, transactional_id: str) -> bool:
        """Whether a log has records of this id without a marker."""
        spans = (span for log in self.logs.values() for span in log.open.values())
        return any(self._of(span.records[0]).session.transactional_id == transactional_id for span in spans)

    def unfinished(self) -> str | None:
        """Describe a transaction that is open, or an input without an output. None: there is neither."""
        for log in self.logs.values():
            for span in log.open.values():
                return f"T7: {self._of(span.records[0]).name} is open in {log.name} from {span.first}"
        for (topic, index), log in self.logs.items():
            for offset in log.visible if topic == INPUT else ():
                if (index, offset) not in self.outputs and (index, offset) not in self.excused:
                    return f"T9: {offset} of {log.name} has no output"
        return None

    def at_rest(self, world: World) -> None:
        """T1: Check that each committed transaction is whole, and that the group has the last committed offsets."""
        positions: dict[Place, int] = {}
        for each in self.transactions.values():
            if (each.told or each.fate) and not each.torn:
                self.premise("T1 whole")
                if each.written != each.sent:
                    self.violated("T1", f"{each.name} is committed with {each.written} of its {each.sent} records")
                for place, offset in each.offsets.items():
                    positions[place] = max(offset, positions.get(place, 0))
        group = coordinator_of(world, PIPELINE)
        if group is None:
            return
        for place, offset in positions.items():
            found = group.committed(PIPELINE, place)
            if found == offset or (found == -1 and self.has_expired(place)):
                continue
            sources = (each for each in self.transactions.values() if each.offsets.get(place, -1) == found >= 0)
            if not any(self._is_excused(each) for each in sources):
                self.violated("T1", f"the group has {found} for {place}, and a transaction has committed {offset}")
