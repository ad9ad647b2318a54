"""Users send requests whose values have the right types, but make no sense. No node may fail."""

import math
from functools import cache
from random import Random

import crc32c
import pytest
from msgspec import inspect
from msgspec.structs import replace

from barnabas.actors.kernel import Payload
from barnabas.actors.messages import admin, classic_groups
from barnabas.actors.messages.envelope import VERSION, Envelope
from barnabas.actors.messages.groups import GroupHeartbeat, Plan, PlanShare, TopicPartitions
from barnabas.actors.metadata import broker_configs, topic_configs
from barnabas.storage.records.batch import Record, encode_batch
from barnabas.transport.codec import Codec
from support.seeds import seeds
from support.worlds.cluster_world import NODES
from support.worlds.gate_world import ANN, ME, ROOT, Guarded, requests

type_info = cache(inspect.type_info)
NUMBERS = [-2, -1, 0, 1, 2, 3, 100, 2**15, 2**31 - 1, 2**31, -(2**31) - 1, 2**62, 2**63 - 1, 2**63, 2**64 - 1, -(2**63)]
TEXTS = ["", " ", "*", "\0", "a/b", "../x", "é" * 300, "x" * 40_000, "1", "-1", "²", "9" * 5_000, "nan", "(", ".*"]
TEXTS += ["orders", "billing", "new", "m", "__consumer_offsets", "consumer", "range", "leader", "User:ann"]
TEXTS += ["retention.ms", "segment.bytes", "cleanup.policy", "compact", "producer_byte_rate", "request_percentage"]


class Absurd(Guarded):
    """Each message of a node must be fit for the network."""

    codec = Codec()

    def __init__(self, seed):
        super().__init__()
        self.random = Random(seed)

    def sent(self, world, source, to, envelope):
        self.codec.decode(self.codec.encode(envelope))
        super().sent(world, source, to, envelope)

    def value(self, kind, usual=None):
        """Return a value of this type. Most parts of a usual value stay, so that it passes the first checks."""
        choose, chance = self.random.choice, self.random.random()
        match kind:
            case inspect.StructType(cls=admin.ConfigChange) if chance < 0.9:
                name = choose([*choose((topic_configs.DEFINITIONS, broker_configs.DEFINITIONS))])
                return admin.ConfigChange(name, "set", str(choose(choose((NUMBERS, NUMBERS, TEXTS)))))
            case inspect.StructType() | inspect.NamedTupleType():
                share = 1.5 / max(1, len(kind.fields))
                parts = {}
                for field in kind.fields:
                    part = getattr(usual, field.name, None)
                    stays = usual is not None and self.random.random() > share
                    parts[field.name] = part if stays else self.value(field.type, part)
                return kind.cls(**parts)
            case inspect.ListType():
                items = [self.value(kind.item_type, choose(usual or [None])) for _ in range(choose((0, 1, 1, 2)))]
                return (items + list(usual or ()) if chance < 0.3 else items) * choose((1, 1, 1, 2, 30))
            case inspect.DictType():
                return {self.value(kind.key_type): self.value(kind.value_type) for _ in range(choose((0, 1, 2)))}
            case inspect.TupleType():
                return tuple(map(self.value, kind.item_types))
            case inspect.UnionType():
                return self.value(choose(kind.types), usual)
            case inspect.IntType():
                return choose(NUMBERS)
            case inspect.FloatType():
                return choose((math.nan, math.inf, -1.0, 0.0, 5e-324, 1e308, 1e6))
            case inspect.StrType():
                return choose((self.orders.topic, str(choose(NUMBERS)))) if chance < 0.2 else choose(TEXTS)
            case inspect.BytesType():
                return self.random.randbytes(choose((0, 1, 32))) if chance < 0.5 else bytes(10)
            case inspect.BoolType():
                return chance < 0.5
            case inspect.EnumType():
                return choose(list(kind.cls))
            case inspect.LiteralType():
                return choose(kind.values)
            case inspect.NoneType():
                return None
        assert kind.cls is Payload, kind
        batch = bytearray(encode_batch([Record(None, b"v")]))
        at, size = choose(((0, 8), (12, 4), (21, 2), (23, 4), (27, 8), (35, 8), (43, 8), (51, 2), (53, 4), (57, 4)))
        batch[at : at + size] = (choose(NUMBERS) % 256**size).to_bytes(size)
        batch[17:21] = crc32c.crc32c(batch[21:]).to_bytes(4)
        return Payload(bytes(batch[: choose((0, 30, 100, 100, 100))]))

    def examples(self):
        """The requests that leave the cluster usable for the others, and more of those with many fields."""
        ending = admin.DeleteTopic | admin.DeleteTopics | admin.DrainBroker | admin.RemoveBroker
        owned, group = [TopicPartitions(self.orders.topic, [0])], (0, "billing", -1)
        protocols = [classic_groups.JoinProtocol("range", bytes(10))]
        return [request for request, _ in requests(self.orders) if not isinstance(request, ending)] + 3 * [
            admin.CreateTopic(0, ME, "other", 1, 1, {"retention.ms": "1"}),
            admin.AlterConfigs(0, ME, "topic", "orders", [admin.ConfigChange("segment.ms", "set", "1000")]),
            admin.AlterConfigs(0, ME, "broker", "", [admin.ConfigChange("log.roll.ms", "set", "1000")]),
            *[request for request, _ in requests(self.orders)[:3]],
            admin.Reassign(0, ME, [admin.PartitionTarget("orders", 0, [3, 2, 1])]),
            GroupHeartbeat(*group, "m", 0, topics=["orders"], owned=[], rebalance_timeout_ms=1_000),
            GroupHeartbeat(*group, "m", 1, owned=owned, plan=Plan(1, [PlanShare("m", owned)])),
            classic_groups.JoinGroup(0, "classic", -1, "", 10_000, 100, "consumer", protocols),
        ]

    def bombard(self, caller, count, examples):
        for _ in range(count):
            usual = self.random.choice(examples)
            if hasattr(usual, "id"):
                usual = replace(usual, id=self.random.randrange(count))
            for _ in range(self.random.choice((1, 1, 3))):  # at the same moment, and often with the same id
                request = self.value(type_info(type(usual)), usual)
                request = self.codec.decode(self.codec.encode(Envelope(VERSION, "", ME, "", 0, request))).body
                actors = self.random.choice(8 * [None] + [("broker", "controller", "groups", "gateway", "", "a/b")])
                self.deliver(
                    request, caller, actors, self.random.choice(("c/c", "c/c", "", "/", "b1/broker", "x" * 999))
                )
            self.run(self.random.choice((0, 1, 20)))
        self.run(2_000)
        assert all(self.world.hosts[name].node.gate is not None for name in NODES), "a node has started again"


def test_a_user_without_acls_changes_nothing():
    cluster = Absurd(1)
    before = cluster.state()
    cluster.bombard(ANN, 500, [request for request, _ in requests(cluster.orders)])
    assert cluster.state() == before


@pytest.mark.parametrize("seed", seeds(1, 3, long=True))
def test_a_super_user_ends_no_node(seed):
    cluster = Absurd(seed)
    cluster.bombard(ROOT, 600, cluster.examples())
