"""Collects the metrics of a broker and of its coordinators, on the node's loop."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterable
from typing import TypeVar

from ...actors.broker.broker import Broker
from ...actors.groups.group_coordinator import GroupCoordinator
from ...actors.messages.envelope import Partition
from ...actors.node import Node
from ...actors.topic_traffic import TopicCounts, TopicTraffic
from ...actors.transactions.coordinator import TransactionCoordinator
from .families import OfBroker
from .text import Page, labels

SLICE = 400
"""Partitions or topics in one turn of the loop: a few milliseconds."""

T = TypeVar("T")

_NO_TRAFFIC = TopicCounts()


async def _slices(items: Iterable[T]) -> AsyncIterator[list[T]]:
    """The node works between two slices, so the items may be outdated."""
    whole = list(items)
    for start in range(0, len(whole), SLICE):
        yield whole[start : start + SLICE]
        await asyncio.sleep(0)


class BrokerMetrics:
    """Turns the broker's counting of topics on."""

    def __init__(self, node: Node, broker: Broker) -> None:
        self._node = node
        self._broker = broker
        self._traffic = broker.writes.traffic = broker.reads.traffic = TopicTraffic(broker.metadata)
        self._labels: dict[Partition, str] = {}  # of the last scrape: making them takes longer than all the rest

    async def collect(self, page: Page) -> None:
        broker = self._broker
        page.add(OfBroker.WAITING, len(broker.writes.purgatory), labels(queue="produce"))
        page.add(OfBroker.WAITING, broker.reads.waiting, labels(queue="fetch"))
        self._coordinators(page)
        await self._partitions(page)
        await self._topics(page)

    def _coordinators(self, page: Page) -> None:
        for actor in self._node.actors.values():
            if isinstance(actor, GroupCoordinator):
                page.add(OfBroker.GROUPS, sum(len(shard.groups) for shard in actor.shards.values()))
            elif isinstance(actor, TransactionCoordinator):
                loaded = [shard.transactions for shard in actor.shards.values() if shard.log.loaded]
                starts = [each.started_ms for transactions in loaded for each in transactions.unfinished()]
                page.add(OfBroker.TRANSACTIONS, len(starts))
                page.add(
                    OfBroker.TRANSACTION_AGE, max(0, self._node.wall - min(starts, default=self._node.wall)) / 1000
                )

    async def _partitions(self, page: Page) -> None:
        broker, add = self._broker, page.add
        known, self._labels = self._labels, {}
        leaders = under_replicated = under_min_isr = damaged = 0
        async for partitions in _slices(broker.replicas):
            states = broker.image.partitions
            for partition in partitions:
                replica, state = broker.replicas.get(partition), states.get(partition)
                if replica is None or state is None:
                    continue
                of = known.get(partition) or labels(topic=replica.topic, partition=partition.index)
                self._labels[partition] = of
                add(OfBroker.LOG_SIZE, replica.log.size_bytes, of)
                damaged += bool(replica.damaged)
                if (leading := replica.leading) is None:
                    continue
                in_sync = len(leading.isr)
                leaders += 1
                under_replicated += in_sync < len(state.replicas) - len(state.adding)
                under_min_isr += in_sync < leading.min_insync
                add(OfBroker.REPLICA_COUNT, len(state.replicas), of)
                add(OfBroker.AT_MIN, in_sync == leading.min_insync, of)
                add(OfBroker.UNDER_MIN, in_sync < leading.min_insync, of)
                if replica.log.producers.transactional:
                    add(OfBroker.UNSTABLE, replica.hw - replica.last_stable, of)
        add(OfBroker.LEADERS, leaders)
        add(OfBroker.REPLICAS, len(self._labels))
        add(OfBroker.UNDER_REPLICATED, under_replicated)
        add(OfBroker.UNDER_MIN_ISR, under_min_isr)
        add(OfBroker.OFFLINE_REPLICAS, damaged + len(broker.offline_replicas))

    async def _topics(self, page: Page) -> None:
        """A led topic has its counters before its first request, so that Prometheus sees the first increase."""
        add, replicas = page.add, self._broker.replicas
        led = (partition.topic for partition, replica in replicas.items() if replica.leading is not None)
        async for topic_ids in _slices(dict.fromkeys([*self._traffic.topics, *led])):
            for topic_id in topic_ids:
                if (topic := self._broker.image.topics.get(topic_id)) is None:
                    continue
                counts = self._traffic.topics.get(topic_id, _NO_TRAFFIC)
                of = f'{{topic="{topic.name}"}}'  # the name of a topic needs no escapes
                add(OfBroker.BYTES_IN, counts.bytes_in, of)
                add(OfBroker.RECORDS_IN, counts.records_in, of)
                add(OfBroker.BYTES_OUT, counts.bytes_out, of)
                add(OfBroker.PRODUCES, counts.produce_requests, of)
                add(OfBroker.FAILED_PRODUCES, counts.failed_produce_requests, of)
                add(OfBroker.FETCHES, counts.fetch_requests, of)
                add(OfBroker.FAILED_FETCHES, counts.failed_fetch_requests, of)
