"""Messages to read the events of a node from outside: `FetchEvents` and its answer."""

from ..kernel import Incarnation, Message, Sender


class FetchEvents(Message, frozen=True):
    """Asks for the events of this node after number `after`. The node waits up to `max_wait_ms` for a new event.

    The numbers start at 0 in each process, so `life` names the process to which `after` belongs. If another process
    runs now, or `after` is -1, the answer starts with the oldest event that the node remembers, including events of
    earlier processes.
    """

    sent_by = Sender.CLIENT

    id: int
    life: Incarnation = Incarnation(0)
    after: int = -1
    max_wait_ms: int = 0


class EventsFetched(Message, frozen=True):
    """Consecutive events from number `first` on, each as one line of `events.jsonl`; empty if there is no new event.

    If `first` is greater than `after` + 1, the node has already discarded the events in between.
    """

    sent_by = Sender.NODE

    id: int
    life: Incarnation  # the process that has numbered these events
    first: int
    lines: list[bytes]
