"""Messages to read the metrics of a broker: `Measure` and its answer."""

from ..kernel import Incarnation, Message, Sender
from .envelope import Part, Partition
from .troubles import Trouble


class Measure(Message, frozen=True):
    """Asks a broker for the replicas that have changed since an earlier answer.

    `life` and `since` repeat the fields `life` and `moment` of that answer. With `since` 0, or if the broker has
    restarted, the new answer contains all replicas. `partitions` selects replicas, changed or not; `since` is then
    ignored.
    """

    sent_by = Sender.CLIENT

    id: int
    life: Incarnation = Incarnation(0)
    since: int = 0
    partitions: list[Partition] | None = None


class ReplicaMeasure(Part, frozen=True):
    """The metrics of one replica.

    `durable` is the end of the durable part of the log. `bytes_in` counts the bytes that this process has written to
    the log, as leader or follower. `bytes_out` and `records_out` count what it has sent to consumers; records are
    counted by their offsets.
    """

    partition: Partition
    leading: bool
    leader_epoch: int
    start: int
    end: int
    durable: int
    hw: int
    size: int  # bytes on disk
    bytes_in: int
    bytes_out: int
    records_out: int
    held_at: int = -1  # a leader's last stable offset, if it is below `hw`


class Measured(Message, frozen=True):
    """The answer to `Measure`: changed replicas, and the state of the broker.

    `state` is recovering, registering, running or stopping. `controller_epoch` and `metadata_offset` are those of the
    metadata that the broker has applied. `wall` is the time on the broker's wall clock.
    """

    sent_by = Sender.BROKER

    id: int
    broker: int
    life: Incarnation  # the broker's process, to which `moment` belongs
    moment: int  # a counter, not a time: pass it as `since` to get only later changes
    state: str
    fenced: bool
    wall: int
    metadata_offset: int
    controller: int
    controller_epoch: int
    open: int  # the number of open replicas
    disk_free: int  # free bytes, without the reserve for metadata
    replicas: list[ReplicaMeasure] = []
    majority_lost_at: int = -1  # as in `Described`
    troubles: list[Trouble] = []  # as in `Described`
