"""Requests about the cluster, configs and logins. Each function has the name of its API."""

# ruff: noqa: C408  # the fields of requests read best as keywords

from scene import EMPTY, UNKNOWN, VALID, WRONG, Cases, Fields, Scene

TOPIC, BROKER, CLIENT_METRICS, GROUP = 2, 4, 16, 32
DELETE, APPEND = 1, 2
METADATA_LOG = "__cluster_metadata"
DIRECTORY = bytes(range(16))


def api_versions(scene: Scene, version: int) -> Cases:
    for case, name in [*scene.names("librdkafka"), (WRONG, "no spaces")]:
        yield case, dict(client_software_name=name, client_software_version="1.0")


def update_features(scene: Scene, version: int) -> Cases:
    """Kafka and Barnabas have no feature in common, so the valid request changes nothing."""

    def request(name: str, level: int = 1) -> Fields:
        return dict(feature_updates=[dict(feature=name, max_version_level=level)], timeout_ms=10_000)

    yield VALID, dict(feature_updates=[], timeout_ms=10_000)
    yield UNKNOWN, request(scene.unknown)
    yield EMPTY, request("")
    yield WRONG, request(scene.unknown, -1)


def describe_quorum(scene: Scene, version: int) -> Cases:
    def request(name: str, *indexes: int) -> Fields:
        return dict(topics=[dict(topic_name=name, partitions=[dict(partition_index=index) for index in indexes])])

    yield from ((case, request(name, 0)) for case, name in scene.names(METADATA_LOG))
    yield WRONG, request(METADATA_LOG, 1)
    yield "two partitions", request(METADATA_LOG, 0, 1)
    yield "no topic", dict(topics=[])


def add_raft_voter(scene: Scene, version: int) -> Cases:
    """No other controller runs, so the valid request names the voter that exists."""
    listener = dict(name="CONTROLLER", host="127.0.0.1", port=1)
    for case, fields in _voter_changes(scene):
        yield case, dict(fields, timeout_ms=10_000, listeners=[listener])


def remove_raft_voter(scene: Scene, version: int) -> Cases:
    """The valid request names another directory than that of the only voter."""
    yield from _voter_changes(scene)
    yield "unknown voter", dict(cluster_id=None, voter_id=77, voter_directory_id=DIRECTORY)


def _voter_changes(scene: Scene) -> Cases:
    voter = scene.ask("DescribeQuorum", topics=[dict(topic_name=METADATA_LOG, partitions=[{}])])
    request = dict(cluster_id=None, voter_id=voter.topics[0].partitions[0].leader_id, voter_directory_id=DIRECTORY)
    yield VALID, request
    yield UNKNOWN, dict(request, cluster_id=scene.unknown)
    yield EMPTY, dict(request, cluster_id="")
    yield WRONG, dict(request, voter_id=-1)
    yield "no directory", dict(request, voter_directory_id=bytes(16))


def describe_cluster(scene: Scene, version: int) -> Cases:
    """The request has no name, so the type of the endpoint takes its place."""
    for case, endpoint_type in ((VALID, 1), (UNKNOWN, 9), (EMPTY, 0), (WRONG, 2)):
        yield case, dict(endpoint_type=endpoint_type)
    yield "authorized operations", dict(include_cluster_authorized_operations=True, include_fenced_brokers=True)


def describe_configs(scene: Scene, version: int) -> Cases:
    def request(name: str, kind: int = TOPIC, key: str | None = "cleanup.policy", times: int = 1) -> Fields:
        resource = dict(resource_type=kind, resource_name=name, configuration_keys=key and [key])
        return dict(resources=[resource] * times)

    yield from ((case, request(name, key=None)) for case, name in scene.names(scene.compacted))
    yield WRONG, request("one", BROKER)
    yield "synonyms", request(scene.compacted) | dict(include_synonyms=True)
    yield "unknown key", request(scene.compacted, key="unknown")
    yield "no keys", dict(resources=[dict(resource_type=TOPIC, resource_name=scene.compacted, configuration_keys=[])])
    yield "illegal name", request("no spaces")
    yield "defaults of all brokers", request("", BROKER, "log.retention.ms")
    yield "unknown type", request(scene.compacted, 99)
    yield "duplicate", request(scene.compacted, times=2)
    yield "broker", request("1", BROKER, "auto.create.topics.enable")
    yield "threads of the broker", request("1", BROKER, "num.io.threads")
    yield "other broker", request("9", BROKER)
    yield "group", request(scene.unknown, GROUP, "consumer.session.timeout.ms")


def _alteration(resource: str, kind: int = TOPIC, times: int = 1, entries: int = 1, **config: object) -> Fields:
    configs = [dict(name="retention.ms", value="3600000") | config] * entries
    return dict(resources=[dict(resource_type=kind, resource_name=resource, configs=configs)] * times)


def alter_configs(scene: Scene, version: int) -> Cases:
    yield from ((case, _alteration(name)) for case, name in scene.names(scene.topic))
    yield WRONG, _alteration(scene.topic, value="soon")
    yield "validate only", _alteration(scene.topic) | dict(validate_only=True)
    yield "unknown key", _alteration(scene.topic, name="unknown")
    yield "illegal name", _alteration("no spaces")
    yield "null", _alteration(scene.topic, value=None)
    yield "duplicate key", _alteration(scene.topic, entries=2)
    yield "unknown type", _alteration(scene.topic, 99)
    yield "other broker", _alteration("9", BROKER, name="log.retention.ms")
    yield "read-only", _alteration("1", BROKER, name="auto.create.topics.enable", value="false")


def incremental_alter_configs(scene: Scene, version: int) -> Cases:
    yield from alter_configs(scene, version)
    yield "duplicate", _alteration(scene.topic, times=2)  # Kafka never answers this as an AlterConfigs request
    yield "delete what is not set", _alteration(scene.topic, name="flush.ms", config_operation=DELETE)
    yield "append", _alteration(scene.topic, name="cleanup.policy", value="compact", config_operation=APPEND)
    yield "append to a number", _alteration(scene.topic, config_operation=APPEND)
    for case, broker, name, value in (
        ("harmless", "1", "log.cleaner.backoff.ms", "5"),
        ("wrong value of a broker", "1", "log.cleaner.backoff.ms", "soon"),
        ("small segments", "", "log.segment.bytes", "1024"),
        ("static in Kafka", "", "log.retention.check.interval.ms", "5"),
        ("static here", "", "max.connections", "500"),
        ("unknown key of a broker", "", "unknown", "1"),
        ("topic default of one broker", "1", "log.retention.ms", "5"),
    ):
        yield case, _alteration(broker, BROKER, name=name, value=value) | dict(validate_only=True)


def list_config_resources(scene: Scene, version: int) -> Cases:
    """The request has no name, so the type of the resources takes its place."""
    assert scene.topic
    for case, kinds in ((VALID, [TOPIC, BROKER]), (UNKNOWN, [99]), (EMPTY, []), (WRONG, [TOPIC, -1])):
        yield case, dict(resource_types=kinds)
    yield "not configured", dict(resource_types=[CLIENT_METRICS, GROUP])


def sasl_handshake(scene: Scene, version: int) -> Cases:
    yield from ((case, dict(mechanism=name)) for case, name in [*scene.names("PLAIN"), (WRONG, "no spaces")])


def sasl_authenticate(scene: Scene, version: int) -> Cases:
    yield from ((case, dict(auth_bytes=f"\0{name}\0word".encode())) for case, name in scene.names("ada"))
    yield WRONG, dict(auth_bytes=b"\xff")
