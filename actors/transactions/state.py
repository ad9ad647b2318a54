"""The transactional ids of one partition of `__transaction_state`. Only `apply` changes them."""

from __future__ import annotations

from ..messages.transactions import TransactionDescription, TransactionState
from .records import STATE, Addition, Entry, Participant, Transaction, decode_entries

DECIDED = (TransactionState.PREPARE_COMMIT, TransactionState.PREPARE_ABORT)
"""The outcome is decided, and some markers may be missing."""

OPEN = (TransactionState.ONGOING, *DECIDED)


class Participants:
    """The sum of the additions to one transaction. Compaction may leave them before its `Transaction` in the log."""

    __slots__ = ("additions", "known_at", "members", "number")

    def __init__(self, number: int) -> None:
        self.number = number
        self.known_at = -1
        self.additions = 0
        self.members: dict[Participant, None] = {}


class Transactions:
    """The state machine of a shard."""

    def __init__(self) -> None:
        self.by_id: dict[str, Transaction] = {}
        self.id_of_producer: dict[int, str] = {}
        self.slots: dict[str, int] = {}  # by id: how many keys of additions may have a value in the log
        self._participants: dict[str, Participants] = {}

    def participants(self, name: str) -> Participants:
        """Return the participants of the open transaction of an id; there are none if it has ended."""
        return self._participants.get(name) or Participants(-1)

    def unfinished(self) -> list[Transaction]:
        """Return the transactions that have participants and are not complete."""
        return [self.by_id[name] for name in self._participants if name in self.by_id]

    def describe(self, name: str, *, whole: bool) -> TransactionDescription:
        """Describe an id that exists. With `whole`, also the participants."""
        one = self.by_id[name]
        members = self.participants(name).members if whole else {}
        partitions = [member for member in members if not isinstance(member, str)]
        groups = [member for member in members if isinstance(member, str)]
        return TransactionDescription(
            name, one.state, *one.producer, one.timeout_ms, one.started_ms, partitions, groups
        )

    def load(self, data: memoryview) -> None:
        for entry in decode_entries(data):
            self.apply(entry)

    def apply(self, entry: Entry) -> None:
        name, slot, value = entry
        if isinstance(value, Addition):
            self._add(name, slot, value)
        elif slot == STATE:
            self._set(name, value)
        elif slot:  # additions are deleted from the highest slot down
            self.slots[name] = min(slot, self.slots.get(name, 0))
        else:
            self.slots.pop(name, None)

    def _add(self, name: str, slot: int, addition: Addition) -> None:
        self.slots[name] = max(slot + 1, self.slots.get(name, 0))
        found = self._participants.get(name)
        if found is None or found.number != addition.number:
            found = self._participants[name] = Participants(addition.number)
        found.additions = slot + 1
        found.known_at = max(found.known_at, addition.known_at)
        found.members.update(dict.fromkeys(addition.participants))

    def _set(self, name: str, value: Transaction | None) -> None:
        before = self.by_id.get(name)
        if before is not None:
            self.id_of_producer.pop(before.producer.id, None)
            self.id_of_producer.pop(before.in_markers.id, None)
        if value is None or value.state not in OPEN or self.participants(name).number != value.number:
            self._participants.pop(name, None)
        if value is None:
            self.by_id.pop(name, None)
            return
        self.by_id[name] = value
        self.id_of_producer[value.producer.id] = name
        if value.state in DECIDED:
            self.id_of_producer[value.in_markers.id] = name
