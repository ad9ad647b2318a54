"""Collects offsets and lags of the whole cluster, as a client. It blocks, so it must not run on a node's loop.

No node knows a lag alone: the group's coordinator has the commit, and the partition's leader has the end.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

from ...actors.messages.consume import EARLIEST, LATEST
from ...actors.messages.describe_cluster import Described
from ...actors.messages.envelope import Partition
from ...client import Admin
from ...client.errors import BarnabasError, UnknownGroup
from ...client.fetch_buffer import TopicPartition
from ...client.group_admin import names_of
from ...transport.clock import monotonic
from .families import OfCluster
from .text import Page, labels

PATIENCE_S = 2.0
"""For each of the four steps, so that all fit into Prometheus's default timeout of 10 s."""

GROUPS_AT_ONCE = 50

Offsets = Mapping[TopicPartition, int]


class ClusterMetrics(Admin):
    """Sends many requests at once, which the public methods of `Admin` cannot."""

    _complete = True

    def collect(self) -> Page:
        """Raises BarnabasError if no broker describes the cluster. Otherwise the page has what has arrived in time."""
        page, cluster = Page(), self.describe_cluster(PATIENCE_S)
        self._complete = cluster.majority_lost_at < 0
        # Commits come before ends, so that no lag is negative.
        commits = self._groups(page) if self._complete else {}
        starts, ends = self._ends(cluster) if cluster.majority_lost_at < 0 else ({}, {})
        _topology(page, cluster, starts, ends)
        names = names_of(cluster)
        for group, offsets in commits.items():
            for partition, (offset, _) in offsets.items():
                if partition.topic in names:
                    at = TopicPartition(names[partition.topic], partition.index)
                    of = labels(consumergroup=group, topic=at.topic, partition=at.partition)
                    page.add(OfCluster.COMMITTED, offset, of)
                    if at in ends:
                        page.add(OfCluster.LAG, max(0, ends[at] - offset), of)
        page.add(OfCluster.COMPLETE, self._complete)
        return page

    def _groups(self, page: Page) -> dict[str, dict[Partition, tuple[int, str]]]:
        commits = {}
        try:
            names = [listing.group for listing in self.list_groups(timeout=PATIENCE_S)]
            deadline = monotonic() + PATIENCE_S
            for start in range(0, len(names), GROUPS_AT_ONCE):
                left = max(0.0, deadline - monotonic())
                some = names[start : start + GROUPS_AT_ONCE]
                asked = [(name, self._describe_group(name, left), self._committed_offsets(name, left)) for name in some]
                for name, description, offsets in asked:
                    with suppress(UnknownGroup):  # it was deleted in between
                        page.add(OfCluster.MEMBERS, len(description.wait().members), labels(consumergroup=name))
                        commits[name] = offsets.wait()
        except BarnabasError:
            self._complete = False
        return commits

    def _ends(self, cluster: Described) -> tuple[Offsets, Offsets]:
        """Each leader is asked by itself, so that a silent one hides only its own partitions."""
        led: dict[int, list[tuple[str, int]]] = {}
        for topic in cluster.topics:
            for partition in topic.partitions:
                led.setdefault(partition.leader, []).append((topic.name, partition.index))
        self._complete = led.pop(-1, None) is None and self._complete
        found: dict[int, dict[TopicPartition, int]] = {EARLIEST: {}, LATEST: {}}
        asked = [(at, self._log_offsets(dict.fromkeys(some, at), PATIENCE_S)) for at in found for some in led.values()]
        for at, request in asked:
            try:
                found[at] |= request.wait()
            except BarnabasError:
                self._complete = False
        return found[EARLIEST], found[LATEST]


def _topology(page: Page, cluster: Described, starts: Offsets, ends: Offsets) -> None:
    serving = [broker for broker in cluster.brokers if not broker.fenced and cluster.majority_lost_at < 0]
    page.add(OfCluster.BROKERS, len(serving))
    for broker in serving:
        addresses: Sequence[str] = [*broker.listeners.values(), broker.endpoint.removeprefix("tcp://")]
        page.add(OfCluster.BROKER_INFO, 1, labels(id=broker.broker, address=addresses[0]))
    for topic in cluster.topics:
        page.add(OfCluster.PARTITIONS, len(topic.partitions), labels(topic=topic.name))
        for each in topic.partitions:
            at, of = TopicPartition(topic.name, each.index), labels(topic=topic.name, partition=each.index)
            for family, offsets in ((OfCluster.START, starts), (OfCluster.END, ends)):
                if at in offsets:
                    page.add(family, offsets[at], of)
            page.add(OfCluster.LEADER, each.leader if serving else -1, of)
            page.add(OfCluster.PREFERRED, bool(serving) and each.leader == each.replicas[0], of)
            page.add(OfCluster.COPIES, len(each.replicas), of)
            page.add(OfCluster.IN_SYNC, len(each.isr), of)
            page.add(OfCluster.BEHIND, len(each.isr) < len(each.replicas) - len(each.adding), of)
