"""No request keeps the other clients waiting, however many topics, partitions or records it concerns.

Each served API gets a request for 1,000 topics with 2,000 partitions, on a simulated node with the real listener. The
request is made from its generated class, so a new API is tested without a change here. The work of each input of the
node is counted in function calls, and no clock is used.
"""

import sys
from functools import cache, lru_cache
from typing import get_args, get_origin, get_type_hints

import pytest

from barnabas.bench.kafka_connection import BY_NAME, Closed
from barnabas.client.acls import acls_for
from barnabas.storage.records.batch import Record, encode_batch
from barnabas.transport.kafka.codec import messages
from barnabas.transport.kafka.metadata_view import uuid_of
from barnabas.transport.kafka.supported_apis import SERVED
from barnabas.transport.kafka.wire import Schema
from support.kafka_client import error_codes
from support.worlds.acl_world import AclCluster
from support.worlds.kafka_world import ONE_NODE, KafkaCluster

MOST_CALLS = 200_000
"""The work of one input: a twentieth of a second. Reading a request, and a fetch, are not cut into slices."""

TOPICS = [f"t{number}" for number in range(1_000)]
SNAPSHOT_RECORDS = 2 * len(TOPICS)  # some snapshots have all topics; the simulator would write hundreds
NOW_MS = 1_700_000_000_000
BATCH = encode_batch([Record(None, b"v", (), NOW_MS)])
VALUES = {
    "acks": -1, "count": 3, "group_id": "g", "max_bytes": 50 << 20, "member_id": "", "num_partitions": 2,
    "partition_max_bytes": 1 << 20, "replication_factor": 1, "resource_type": 2, "timeout_ms": 60_000,
    "timestamp": NOW_MS, "rebalance_timeout_ms": 60_000, "session_timeout_ms": 60_000, "offset": 1, "replicas": [1],
    "configuration_keys": None, "replica_id": -1, "records": BATCH,
}  # fmt: skip
hints = cache(get_type_hints)
NAMES = {"name", "topic", "resource_name", "topic_name"}
INDEXES = {"index", "partition", "partition_index"}
ANY_ACL = {"resource_type_filter": 2, "operation": 1, "permission_type": 1}
SPECIAL = {
    "AlterConfigs": {"configs": [{"name": "retention.ms", "value": "86400000"}]},
    "IncrementalAlterConfigs": {"configs": [{"name": "retention.ms", "value": "86400001"}]},
    "CreateTopics": {"assignments": [], "configs": []},
    "CreatePartitions": {"assignments": None},
    "ConsumerGroupHeartbeat": {"member_id": "m", "topic_partitions": []},
    "Produce": {"transactional_id": None},
    "CreateAcls": {"principal": "User:eve", "host": "*", "operation": 3, "permission_type": 3},
    "DeleteAcls": {"principal_filter": "User:eve", "host_filter": None, "resource_name_filter": "t0", **ANY_ACL},
    "DescribeAcls": {"principal_filter": None, "host_filter": None, "resource_name_filter": None, **ANY_ACL},
    "AlterUserScramCredentials": {
        "deletions": [],
        "mechanism": 1,
        "iterations": 4096,
        "salt": b"s",
        "salted_password": b"p",
    },
    "Fetch": {"forgotten_topics_data": []},
}
FIRST = ["FindCoordinator", "CreateTopics", "Produce", "OffsetCommit"]
LAST = ["DeleteRecords", "CreatePartitions", "DeleteTopics"]
WORKING = {*FIRST, *LAST, "Fetch", "ListOffsets", "Metadata", "DescribeConfigs", "AlterConfigs", "OffsetFetch"}
"""APIs whose requests must succeed for every topic: a refusal would cost no work."""
ACLS = ["CreateAcls", "DescribeAcls", "DeleteAcls"]
ORDER = [*FIRST, *ACLS, *(api for api in SERVED if api not in FIRST + ACLS + LAST), *LAST]


def build(kind, values, ids, topic=None, index=None):
    """Return a structure whose outer lists have an element for each topic, and whose inner ones for each partition."""
    fields = {}
    for name, hint in hints(kind).items():
        if name not in kind.__struct_fields__:
            continue
        listed = next((one for one in (hint, *get_args(hint)) if get_origin(one) is list), None)
        element = listed and get_args(listed)[0]
        if name in values:
            fields[name] = [element(**one) for one in values[name]] if name == "configs" else values[name]
        elif element is str and topic is None:
            fields[name] = TOPICS
        elif element is int and topic is not None:
            fields[name] = [0, 1]
        elif isinstance(element, type) and issubclass(element, Schema):
            places = [(one, None) for one in TOPICS] if topic is None else [(topic, 0), (topic, 1)]
            fields[name] = [build(element, values, ids, *place) for place in places]
        elif name in NAMES and topic is not None:
            fields[name] = topic
        elif name == "topic_id" and topic is not None:
            fields[name] = ids.get(topic, bytes(16))
        elif name in INDEXES and index is not None:
            fields[name] = index
    return kind(**fields)


class Counter:
    """Counts on a cluster of one node. `most` is the largest number of calls that one of its inputs has made."""

    def __init__(self, cluster, connect):
        self.cluster, self.connect, self.most = cluster, connect, 0
        give = cluster.world.input

        count = lru_cache(maxsize=0)(slice)  # counts its calls without running any Python code

        def counted(host, action):
            def run():
                sys.setprofile(count)
                try:
                    action()
                finally:
                    sys.setprofile(None)

            count.cache_clear()
            give(host, run)
            self.most = max(self.most, count.cache_info().misses // 2)  # each call returns too

        cluster.world.input = counted

    def ask(self, request):
        """Return the response, and the largest work of an input until the node has come to rest."""
        self.most = 0
        with self.connect() as client:
            try:
                response = client.ask(request)
            except Closed:
                response = None
        self.cluster.run(300)
        return response, self.most


def results_of(cluster, connect):
    """Return a function that gives the error codes and the largest work of an API. It first sends the earlier ones."""
    counter, view = Counter(cluster, connect), cluster.listener("b1").core.state.view
    results = {}

    def result(wanted):
        for api in ORDER[len(results) : ORDER.index(wanted) + 1]:
            kind = get_type_hints(messages(BY_NAME[api]).read_request)["return"]
            ids = {name: uuid_of(known.id) for name in TOPICS if api != "DeleteTopics" and (known := view.topic(name))}
            response, calls = counter.ask(build(kind, VALUES | SPECIAL.get(api, {}), ids))
            results[api] = (set(error_codes(response)) if api in WORKING else None), calls
        return results[wanted]

    return result


@pytest.fixture(scope="module")
def without_acls():
    cluster = KafkaCluster(shape=ONE_NODE)
    cluster.machines.snapshot_records = SNAPSHOT_RECORDS
    cluster.started()
    return results_of(cluster, lambda: cluster.connect("b1"))


@pytest.fixture(scope="module")
def with_acls():
    cluster = AclCluster()
    existing = [cluster.request("CreateTopics", name, num_partitions=2).topics[0] for name in TOPICS[200:]]
    cluster.root.ask(cluster.request("CreateTopics", "", topics=existing, timeout_ms=60_000))
    cluster.grant(acls_for("ada", "all", group="g"))
    cluster.grant([acl for name in TOPICS[:20] for acl in acls_for("ada", "all", topic=name, group=name)])
    return results_of(cluster, lambda: cluster.connect_as("ada"))


@pytest.mark.long
@pytest.mark.parametrize("api", ORDER)
def test_a_request_for_all_topics_is_handled_in_slices(without_acls, api):
    codes, calls = without_acls(api)
    assert api not in WORKING or codes == {0}
    assert calls <= MOST_CALLS


@pytest.mark.heavy
@pytest.mark.xdist_group("large requests with ACLs")  # in another worker
@pytest.mark.parametrize("api", ORDER)
def test_so_it_is_if_acls_deny_most_of_the_names(with_acls, api):
    codes, calls = with_acls(api)
    assert api not in WORKING or 0 in codes <= {0, 29, 30, 100}
    assert calls <= MOST_CALLS
