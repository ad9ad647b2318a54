"""The replica of a leader, for tests of requests of producers and consumers."""

from __future__ import annotations

from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Address, Context, Millis
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.replication.replica import Replica
from support.logs import P0, flush, grow, new_log, state
from support.recording import Recording

ASKER = Address("@c/client")


class Serving:
    """A partition that leads in epoch 0, with its whole log committed. `refusal` is the error that the broker
    returns.
    """

    def __init__(self, words: str = "", *, isr: tuple[int, ...] = (1,), min_insync: int = 1) -> None:
        self.ctx = Recording("b1/broker")
        log = new_log(self.ctx.disk)  # type: ignore[arg-type]
        self.replica = Replica(P0, "orders", log, 0, min_insync, 1 << 20)
        self.replica.lead(1, state(isr=isr), Millis(0))
        grow(log, words, 0)
        flush(log)
        self.replica.hw = log.end
        self.refusal: ErrorCode | None = None
        self.like_kafka = False
        self.failures: list[Exception] = []
        self.appended: list[Partition] = []

    def find(self, partition: Partition, epoch: int, ctx: Context) -> Replica | ErrorCode:
        if partition != P0:
            return ErrorCode.UNKNOWN_TOPIC_ID
        return self.replica if self.refusal is None else self.refusal

    def where(self, partition: Partition) -> tuple[int, int]:
        return 2, 7

    def on_failure(self, partition: Partition, error: Exception, ctx: Context) -> None:
        self.failures.append(error)

    def on_repeated(self, replica: Replica, ctx: Context) -> None:
        """The original batch of a duplicate may already be committed. The test decides when to check that."""

    def on_appended(self, replica: Replica, ctx: Context) -> None:
        self.appended.append(replica.partition)
