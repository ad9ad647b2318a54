"""Requests that describe and change topics and their partitions. Each function has the name of its API."""

# ruff: noqa: C408  # the fields of requests read best as keywords

from scene import EMPTY, TIMEOUT_MS, UNKNOWN, UNKNOWN_ID, VALID, WRONG, Cases, Fields, Scene


def metadata(scene: Scene, version: int) -> Cases:
    def request(*names: str) -> Fields:
        return dict(topics=[dict(name=name) for name in names], allow_auto_topic_creation=False)

    operations = dict(include_cluster_authorized_operations=True, include_topic_authorized_operations=True)
    yield VALID, request(scene.topic)
    yield "all topics", dict(topics=None)
    yield UNKNOWN, (unknown := request(scene.new_name()))
    if version < 4:  # these versions always create the topic
        scene.until(lambda found: not found.topics[0].error_code, "Metadata", topics=unknown["topics"])
    if version == 13:
        deleted = request(name := scene.new_topic())
        scene.ask("DeleteTopics", topics=[dict(name=name)], timeout_ms=TIMEOUT_MS)
        scene.until(lambda found: found.topics[0].error_code, "Metadata", **deleted)
        yield "deleted", deleted | dict(allow_auto_topic_creation=True)
        scene.until(lambda found: not found.topics[0].error_code, "Metadata", topics=deleted["topics"])
    yield EMPTY, request("")
    yield WRONG, request("no spaces")
    yield "duplicate", request(scene.topic, scene.topic)
    yield "authorized operations", request(scene.topic, "") | operations
    if version >= 1:
        yield "no topics", request()
    if version >= 10:
        yield "by id", dict(topics=[dict(topic_id=scene.topic_id(scene.topic))])
        yield "unknown id", dict(topics=[dict(topic_id=UNKNOWN_ID)]) | operations


def describe_topic_partitions(scene: Scene, version: int) -> Cases:
    def request(*names: str, **more: object) -> Fields:
        return dict(topics=[dict(name=name) for name in names], **more)

    yield from ((case, request(name)) for case, name in scene.names(scene.topic))
    yield WRONG, request(scene.topic, cursor=dict(topic_name=scene.topic, partition_index=-1))
    yield "cursor in another topic", request(scene.topic, cursor=dict(topic_name=scene.unknown))
    yield "first page", request(scene.topic, scene.compacted, response_partition_limit=1)
    yield "second page", request(scene.topic, scene.compacted, cursor=dict(topic_name=scene.compacted))
    yield "duplicate", request(scene.topic, scene.topic)


def create_topics(scene: Scene, version: int) -> Cases:
    def request(times: int = 1, **topic: object) -> Fields:
        return dict(topics=[dict(name=scene.new_name(), num_partitions=2, replication_factor=1) | topic] * times)

    def assigned(*brokers: int, index: int = 0) -> Fields:
        assignments = [dict(partition_index=index, broker_ids=list(brokers))]
        return request(num_partitions=-1, replication_factor=-1, assignments=assignments)

    configs = [dict(name="retention.ms", value=" 60000")]
    yield VALID, request(configs=configs)
    yield UNKNOWN, request(configs=[dict(name="unknown", value="1")])
    yield EMPTY, request(name="")
    yield WRONG, request(num_partitions=0)
    yield "validate only", request(configs=configs) | dict(validate_only=True)
    yield "defaults", request(num_partitions=-1, replication_factor=-1) | dict(validate_only=True)
    yield "exists", request(name=scene.topic)
    yield "illegal name", request(name="no spaces")
    yield "duplicate", request(times=2)
    yield "no replicas", request(replication_factor=0)
    yield "too many replicas", request(replication_factor=4)
    yield "wrong config", request(configs=[dict(name="retention.ms", value="soon")])
    yield "small segments", request(configs=[dict(name="segment.bytes", value="1024")]) | dict(validate_only=True)
    yield "null config", request(configs=[dict(name="retention.ms", value=None)])
    yield "assigned", assigned(1) | dict(validate_only=True)
    yield "unknown broker", assigned(9)
    yield "broker twice", assigned(1, 1)
    yield "no first partition", assigned(1, index=1)
    yield "assignment and count", request(assignments=[dict(broker_ids=[1])])
    scene.ask("CreateTopics", **request(name=f"{scene.prefix}a.b"))
    yield "colliding name", request(name=f"{scene.prefix}a_b")


def delete_topics(scene: Scene, version: int) -> Cases:
    def request(*names: str) -> Fields:
        return dict(topic_names=list(names), topics=[dict(name=name) for name in names], timeout_ms=TIMEOUT_MS)

    yield from ((case, request(name)) for case, name in scene.names(scene.new_topic()))
    yield WRONG, request("no spaces")
    yield "duplicate", request(scene.topic, scene.topic)
    if version >= 6:
        name = scene.new_topic()
        by_name, by_id = dict(name=name), dict(topic_id=scene.topic_id(name))
        yield "name and id", request() | dict(topics=[by_name | by_id])
        yield "neither name nor id", request() | dict(topics=[{}])
        yield "duplicate id", request() | dict(topics=[by_id, by_id])
        yield "by name and by id", request() | dict(topics=[by_name, by_id])
        yield "unknown id", request() | dict(topics=[dict(topic_id=UNKNOWN_ID)])
        yield "by id", request() | dict(topics=[by_id])


def create_partitions(scene: Scene, version: int) -> Cases:
    topic = scene.new_topic()

    def request(name: str = topic, times: int = 1, **more: object) -> Fields:
        return dict(topics=[dict(name=name, count=2, assignments=None) | more] * times, timeout_ms=TIMEOUT_MS)

    yield "validate only", request() | dict(validate_only=True)
    yield from ((case, request(name)) for case, name in scene.names(topic))
    yield WRONG, request(count=1)
    yield "unknown broker", request(count=3, assignments=[dict(broker_ids=[9])])
    yield "too few assignments", request(count=4, assignments=[dict(broker_ids=[1])])
    yield "duplicate", request(times=2, count=3)


def elect_leaders(scene: Scene, version: int) -> Cases:
    def request(name: str, *partitions: int) -> Fields:
        return dict(topic_partitions=[dict(topic=name, partitions=list(partitions))])

    yield from ((case, request(name, 0)) for case, name in scene.names(scene.topic))
    yield WRONG, request(scene.topic, 7)
    yield "unclean", request(scene.topic, 0) | dict(election_type=1)
    yield "unknown type", request(scene.topic, 0) | dict(election_type=9)
    yield "duplicate", request(scene.topic, 0, 0)
    yield "all partitions", dict(topic_partitions=None)


def alter_partition_reassignments(scene: Scene, version: int) -> Cases:
    def request(name: str = scene.topic, **partition: object) -> Fields:
        return dict(topics=[dict(name=name, partitions=[{"replicas": [1], **partition}])])

    yield from ((case, request(name)) for case, name in scene.names(scene.topic))
    yield WRONG, request(replicas=[9])
    yield "no replicas", request(replicas=[])
    yield "broker twice", request(replicas=[1, 1])
    yield "nothing to cancel", request(replicas=None)
    yield "unknown partition", request(partition_index=7)


def list_partition_reassignments(scene: Scene, version: int) -> Cases:
    for case, name in scene.names(scene.topic):
        yield case, dict(topics=[dict(name=name, partition_indexes=[0])])
    yield WRONG, dict(topics=[dict(name=scene.topic, partition_indexes=[-1])])
    yield "all topics", dict(topics=None)


def describe_log_dirs(scene: Scene, version: int) -> Cases:
    yield from ((case, dict(topics=[dict(topic=name, partitions=[0])])) for case, name in scene.names(scene.topic))
    yield WRONG, dict(topics=[dict(topic=scene.topic, partitions=[-1])])
    yield "duplicate", dict(topics=[dict(topic=scene.topic, partitions=[0, 0])])
