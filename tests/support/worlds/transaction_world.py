"""Three simulated nodes, and a test that sends the messages of a transactional producer one by one.

The coordinator of `name` is never the leader of `orders`, so that the test can hold back the messages between them.
"""

from itertools import count

from msgspec.structs import replace

from barnabas.actors.clients.aborted_batches import AbortedBatches
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Actor, Message, Payload
from barnabas.actors.messages.consume import Consume, ConsumePartition
from barnabas.actors.messages.coordinators import CoordinatorKind, FindCoordinator
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.produce import Produce, ProduceBatch
from barnabas.actors.messages.transactions import (
    AddToTransaction,
    DescribeTransaction,
    EndTransaction,
    InitTransactions,
)
from barnabas.actors.metadata.internal_topics import TRANSACTIONS, partition_of
from barnabas.storage.records.batch import Record, decode_batch, encode_batch, iter_headers
from support.worlds.cluster_world import NODES, Cluster


class Send(Message, frozen=True):
    to: str
    message: Message


class Asker(Actor):
    def __init__(self):
        self.answers = {}

    def on_message(self, sender, message, ctx):
        if isinstance(message, Send):
            ctx.send(message.to, message.message)
        elif hasattr(message, "id"):
            self.answers[message.id] = message


class TransactionWorld(Cluster):
    def __init__(self, seed=1, level=2, configs=None):
        super().__init__(seed)
        self.machines.first_level = level
        self.machines.static_configs |= {"transaction.state.log.num.partitions": "3"} | (configs or {})
        self.asker, self.ids = Asker(), count(1)
        self.holds, self.held = (), []
        self._receive, self.world.receive = self.world.receive, self._hold_or_receive
        self.client("x", "client", self.asker)
        self.begin().world.start("x")
        self.orders = Partition(self.image.topic("orders").id, 0)
        self.ask("b1/broker", FindCoordinator(0, CoordinatorKind.TRANSACTION, ["t"]))
        self.run(300)
        self.name = next(name for name in map("t{}".format, count()) if self.coordinator(name) != self.leader())

    @property
    def image(self):
        return max((broker.image for broker in map(self.broker, NODES) if broker), key=lambda image: image.end)

    def coordinator(self, name=None):
        topic = self.image.topic(TRANSACTIONS)
        return f"b{self.image.partitions[Partition(topic.id, partition_of(name or self.name, 3))].leader}"

    def actor(self, node=None):
        return self.world.hosts[node or self.coordinator()].node.actors["transactions"]

    def leader(self):
        return f"b{self.image.partitions[self.orders].leader}"

    def replica(self, name):
        found = self.broker(name).replicas.values() if self.broker(name) else ()
        return next((replica for replica in found if replica.topic == "orders"), None)

    # --- The network ---

    def _hold_or_receive(self, host, frames, origin, actor=None):
        if host.name != "x" and self.holds and isinstance(self.world._codec.decode(frames).body, self.holds):
            self.held.append((host, frames, origin, actor))
        else:
            self._receive(host, frames, origin, actor)

    def hold(self, *kinds):
        """From now on, messages of these kinds do not reach brokers. Return those that were held so far."""
        held, self.held, self.holds = self.held, [], kinds
        return held

    def deliver(self, held):
        assert held
        for each in held:
            self._receive(*each)
        self.run(50)

    # --- Requests ---

    def send(self, to, request):
        number = next(self.ids)
        self.world.tell("x", "client", Send(to, replace(request, id=number)))
        return number

    def answer(self, number, limit_ms=10_000):
        self.until(lambda: number in self.asker.answers, limit_ms)
        return self.asker.answers[number]

    def ask(self, to, request):
        return self.answer(self.send(to, request))

    def tell_coordinator(self, request):
        return self.send(f"{self.coordinator(request.transactional_id)}/transactions", request)

    def ask_coordinator(self, request):
        return self.answer(self.tell_coordinator(request))

    def init(self, producer=(-1, -1), timeout_ms=60_000, nonce=0):
        """Return the producer id and epoch, or the error."""
        return producer_of(self.ask_coordinator(InitTransactions(0, self.name, timeout_ms, *producer, nonce)))

    def add(self, producer, *partitions, groups=()):
        partitions = list(partitions or [self.orders])
        return self.ask_coordinator(AddToTransaction(0, self.name, *producer, partitions, list(groups))).error

    def end(self, producer, *, commit=True, v2=True):
        """Return the producer id and epoch of the next transaction, or the error."""
        return producer_of(self.ask_coordinator(EndTransaction(0, self.name, *producer, commit, v2)))

    def send_record(self, producer, value, sequence=0, *, v2=True, transactional=True, name=None):
        writer = {"producer_id": producer[0], "producer_epoch": producer[1], "base_sequence": sequence}
        _, wall = self.world.times(self.world.hosts["x"])
        batch = encode_batch([Record(None, value.encode())], timestamp=wall, transactional=transactional, **writer)
        name = self.name if name is None else name
        request = Produce(0, -1, 5_000, [ProduceBatch(self.orders, -1, Payload(batch))], True, False, name, v2)
        return self.send(f"{self.leader()}/broker", request)

    def write(self, *arguments, **options):
        return self.answer(self.send_record(*arguments, **options)).batches[0].error

    def describe(self):
        answer = self.ask_coordinator(DescribeTransaction(0, self.name))
        return answer.error or answer.transactions[0]

    def state(self):
        return self.describe().state.value

    def visible(self):
        """Return the values that a reader of committed records gets, and whether a transaction holds it back."""
        self.run(50)
        request = Consume(0, 0, 1, 1 << 20, [ConsumePartition(self.orders, -1, 0, 1 << 20)], read_committed=True)
        [part] = self.ask(f"{self.leader()}/broker", request).partitions
        assert part.error is ErrorCode.NONE, part
        data, aborted = memoryview(part.records.data if part.records else b""), AbortedBatches(part.aborted)
        batches = [data[at : at + h.size] for at, h in iter_headers(data) if not (aborted.includes(h) or h.is_control)]
        values = [record.value.decode() for batch in batches for record in decode_batch(batch)]
        return values, 0 <= part.last_stable < part.hw

    def replace_coordinator(self):
        """Kill the coordinator, and wait until another one serves."""
        old = self.coordinator()
        self.world.crash(old)
        self.until(lambda: self.coordinator() != old, 10_000)
        self.run(300)
        return old


def producer_of(answer):
    return answer.error or (answer.producer_id, answer.producer_epoch)
