"""An id is never given to two schemas."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPException

import pytest

from barnabas import Cluster
from barnabas.registry import records
from barnabas.registry.highest_id import HIGHEST_ID_FILE
from barnabas.registry.records import Version, key_of
from barnabas.registry.schema_log import TOPIC
from support.real_clusters import eventually
from support.registry import Refusal, Rest, record, stored

CLIENTS, EACH = 8, 125


def registry_node(cluster):
    [node] = (node for node in cluster.formatted.config.nodes if "registry" in node.actors)
    return node


def restart_without_its_file(cluster):
    """Only the topic is left to say which ids were given."""
    node = registry_node(cluster)
    cluster.kill(node.id)
    (cluster.formatted.config.data_of(node) / HIGHEST_ID_FILE).unlink()
    cluster.restart(node.id)


@pytest.mark.heavy
def test_eight_clients_register_while_the_registry_and_the_leader_of_its_topic_are_killed():
    given, progress, failed = {}, threading.Semaphore(0), []

    def client(number):
        rest = Rest(url)
        for count in range(EACH):
            doc = f"{number}-{count}"  # the clients share subjects, so they compete for versions too
            while doc not in given:
                try:
                    answer = rest.register(f"s{count % 10}", record("R", doc=doc))
                except (OSError, HTTPException):
                    answer = Refusal(503)
                if isinstance(answer, Refusal):
                    assert answer.code in (503, 50001, 50002), rest.message
                    failed.append(doc)
                    if over.wait(0.02):
                        return
                else:
                    given[doc] = answer
            progress.release()

    over = threading.Event()
    with Cluster(brokers=3, registry=True) as cluster, ThreadPoolExecutor(CLIENTS) as pool:
        url, registry = cluster.registry, registry_node(cluster).id
        clients = [pool.submit(client, number) for number in range(CLIENTS)]
        try:
            for kills_registry, kills_leader in [(True, False), (False, True), (True, True)] * 2:
                assert all(progress.acquire(timeout=60) for _ in range(130))
                cluster.await_isr(TOPIC)
                victims = [cluster.leader(TOPIC, 0)] * kills_leader + [registry] * kills_registry
                for step in (cluster.kill, cluster.restart):
                    for victim in victims:
                        step(victim)
            for done in clients:
                done.result(120)
        finally:
            over.set()
        restart_without_its_file(cluster)
        listed = Rest(url)("GET", "/schemas")
        written = {(value.id, value.schema) for _, value in stored(cluster) if isinstance(value, Version)}
    assert failed, "the kills have hit requests"
    assert len(set(given.values())) == len(listed) == CLIENTS * EACH
    assert {json.loads(one["schema"])["doc"]: one["id"] for one in listed} == given
    assert len(written) == len(dict(written))


@pytest.mark.long
def test_ids_go_on_after_a_permanent_deletion_and_a_compaction_and_after_a_restore():
    with Cluster(brokers=1, registry=True, faults="allowed") as cluster:
        rest = Rest(cluster.registry)
        assert [rest.register(name, record(name)) for name in "AB"] == [1, 2]
        rest("DELETE", "/subjects/B")
        rest("DELETE", "/subjects/B?permanent=true")

        def compacted():  # first the schema goes, and in a later cleaning its tombstone
            rest("PUT", "/config", {"compatibility": "FULL"})
            cluster.advance(days=8)
            return all(key.subject != "B" for key, _ in stored(cluster))

        assert eventually(compacted, 60)
        restart_without_its_file(cluster)
        assert rest.register("C", record("C")) == 3
        snapshot = cluster.snapshot()
        assert rest.register("D", record("D")) == 4
        cluster.restore(snapshot)
        assert rest("GET", "/subjects") == ["A", "C"]
        assert rest.register("E", record("E")) == 5


def test_the_late_record_of_a_killed_registry_is_overruled(registry_cluster, rest, subject):
    number = rest.register(subject, record("R", doc=subject))
    late = Version(subject=subject, version=1, id=number + 1_000, schema='"int"')
    key, value = records.encode(key_of(late), late)
    with registry_cluster.producer() as producer:
        producer.send(TOPIC, value, key).result(30)
    assert eventually(lambda: dict(stored(registry_cluster))[key_of(late)].id == number)
    assert rest("GET", f"/subjects/{subject}/versions/1")["id"] == number


@pytest.mark.long
def test_the_registry_waits_for_a_topic_that_keeps_schemas_and_goes_on_with_new_ids():
    with Cluster(brokers=1, registry=True) as cluster, cluster.admin() as admin:
        rest, node = Rest(cluster.registry), registry_node(cluster).id
        assert rest.register("A", record("A")) == 1
        cluster.pause(node)
        admin.delete_topic(TOPIC)
        admin.create_topic(TOPIC, 1)
        cluster.resume(node)
        assert eventually(lambda: rest("GET", "/subjects") == Refusal(503) and "cleanup.policy=compact" in rest.message)
        admin.delete_topic(TOPIC)
        assert eventually(lambda: rest("GET", "/subjects") == [])
        assert rest.register("B", record("B")) == 2
