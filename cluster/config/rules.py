"""Checks whether the values of a cluster file fit together. A check of a single value cannot find these problems.

Each rule reads a decoded configuration and yields its problems: the key, and one sentence without its full stop.
`config` raises an error for the first problem.
"""

from collections.abc import Iterator
from typing import NamedTuple

from .addresses import EXPECTED, Endpoint, parse_address
from .listeners import with_defaults
from .security_rules import security_problems
from .settings import FREE_KAFKA_PORT, NO_KAFKA_PORT, ClusterConfig, NodeConfig, Workload
from .toml_files import Problem
from .toml_lines import KeyPath

RECORD_OVERHEAD = 256  # bytes of a batch beside the value of a workload's record, rounded up


def problems(config: ClusterConfig) -> Iterator[Problem]:
    yield from _addresses(config)
    yield from _identities(config)
    yield from _registry(config)
    yield from _metrics(config)
    yield from security_problems(config)
    yield from _places(config)
    yield from _advertised(config)
    yield from _workloads(config)
    yield from _quorum(config)
    yield from _topics(config)
    yield from _listed_topics(config)
    yield from _patience(config)
    yield from _broker_configs(config)


def _addresses(config: ClusterConfig) -> Iterator[Problem]:
    for index, node in enumerate(config.nodes):
        for key, address in _listening(node):
            if parse_address(address) is None:
                expected = f'"{NO_KAFKA_PORT}", {EXPECTED}' if key == "kafka" else EXPECTED
                yield Problem(("node", index, key), f'`{key}` in [[node]] is "{address}", expected {expected}')
        for number, listener in enumerate(node.listeners):
            for key, address in (
                ("address", listener.address),
                ("advertised", listener.advertised or listener.address),
            ):
                if address and parse_address(address) is None:
                    text = f'`{key}` in [[node.listener]] is "{address}", expected {EXPECTED}'
                    yield Problem(("node", index, "listener", number, key), text)


def _identities(config: ClusterConfig) -> Iterator[Problem]:
    ids: dict[int, KeyPath] = {}
    for index, node in enumerate(config.nodes):
        path = ("node", index, "id")
        if node.id in ids:
            text = f"`id` in [[node]] is {node.id} as on line {{other}}, expected a different id for each node"
            yield Problem(path, text, ids[node.id])
        ids.setdefault(node.id, path)
        if node.id == 0 and config.level == 1:
            text = "`id` in [[node]] is 0, which release 0.2.0 cannot read; expected another id while `level` is 1"
            yield Problem(path, text)
        for actor in node.actors:
            if node.actors.count(actor) > 1:
                text = f'`actors` in [[node]] names "{actor}" twice, expected each actor once'
                yield Problem(("node", index, "actors"), text)


def _registry(config: ClusterConfig) -> Iterator[Problem]:
    first: KeyPath | None = None
    for index, node in enumerate(config.nodes):
        path: KeyPath = ("node", index, "actors")
        if not node.is_registry:
            if node.http != FREE_KAFKA_PORT:
                text = '[[node]] has `http`, expected `actors = ["registry"]` with it'
                yield Problem(("node", index, "http"), text)
        elif len(node.actors) > 1:
            yield Problem(path, "`actors` in [[node]] has a registry beside another actor, expected a node for each")
        elif first is not None:
            yield Problem(path, "`actors` in [[node]] has a registry as on line {other}, expected at most one", first)
        elif config.level == 1:
            yield Problem(
                path, "the cluster has a registry, which release 0.2.0 cannot read; expected a `level` above 1"
            )
        else:
            first = path


def _metrics(config: ClusterConfig) -> Iterator[Problem]:
    if config.cluster.metrics_security != "none" and not config.cluster.secure:
        yield Problem(("cluster", "metrics_security"), "[cluster] has `metrics_security`, expected `secure = true` too")
    for index, node in enumerate(config.nodes):
        if node.metrics is not None and node.is_client:
            text = f"`metrics` in [[node]] is given to a {node.actors[0]}, expected a broker or a controller"
            yield Problem(("node", index, "metrics"), text)
        elif node.metrics is not None and config.level == 1:
            text = "[[node]] has `metrics`, which release 0.2.0 cannot read; expected a `level` above 1"
            yield Problem(("node", index, "metrics"), text)


class _Port(NamedTuple):
    """An address at which a node listens."""

    path: KeyPath
    endpoint: Endpoint
    for_clients: bool = False  # of Kafka or HTTP
    told: bool = False  # clients learn another address
    has_login: bool = False

    @property
    def words(self) -> str:
        return f"{_key_in_table(self.path)} is {self.endpoint.plain if self.for_clients else self.endpoint}"


def _key_in_table(path: KeyPath) -> str:
    return f"`{path[-1]}` in [[node{'.listener' if 'listener' in path else ''}]]"


def _ports(config: ClusterConfig, index: int) -> Iterator[_Port]:
    node = config.nodes[index]
    yield _Port(("node", index, "address"), node.endpoint)
    yield _Port(("node", index, "broadcast"), node.broadcast_endpoint)
    if node.kafka_endpoint is not None:
        yield _Port(("node", index, "kafka"), node.kafka_endpoint, True, node.advertised is not None)
    if node.http_endpoint is not None:
        yield _Port(("node", index, "http"), node.http_endpoint, True, True)
    if node.metrics_endpoint is not None:
        yield _Port(("node", index, "metrics"), node.metrics_endpoint, True, True)
    for number, given in enumerate(node.listeners):
        has_login = given.has_sasl or with_defaults(given, config.broker.given).client_auth == "required"
        path = ("node", index, "listener", number, "address")
        yield _Port(path, given.endpoint, True, bool(given.advertised), has_login)


def _places(config: ClusterConfig) -> Iterator[Problem]:
    ports: dict[tuple[str, int], KeyPath] = {}
    directories: dict[str, KeyPath] = {}
    for index, node in enumerate(config.nodes):
        for port in _ports(config, index):
            yield from _reachability(port, config.cluster.insecure or config.cluster.secure)
            if port.endpoint.port != 0 and port.endpoint.place in ports:
                text = f"{port.words} as on line {{other}}, expected a different port"
                yield Problem(port.path, text, ports[port.endpoint.place])
            ports.setdefault(port.endpoint.place, port.path)
        directory = str(config.data_of(node))
        path: KeyPath = ("node", index, "data")
        if directory in directories:
            text = "`data` in [[node]] is the directory of the node on line {other}, expected a different directory"
            yield Problem(path, text, directories[directory])
        directories.setdefault(directory, path)


def _advertised(config: ClusterConfig) -> Iterator[Problem]:
    """Kafka clients connect to the advertised address of a broker, so it must be complete, and no other broker may have
    it.
    """
    places: dict[tuple[str, int], KeyPath] = {}
    for index, node in enumerate(config.nodes):
        if not node.is_broker and node.kafka not in (FREE_KAFKA_PORT, NO_KAFKA_PORT):
            text = '`kafka` in [[node]] is given to a node without a broker, expected "broker" among its `actors`'
            yield Problem(("node", index, "kafka"), text)
        told: dict[KeyPath, str | None] = {("node", index, "advertised"): node.kafka_endpoint and node.advertised}
        for number, listener in enumerate(node.listeners):
            told["node", index, "listener", number, "advertised"] = listener.advertised
        for path, address in told.items():
            if (endpoint := parse_address(address or "")) is None:
                continue
            if endpoint.port == 0 or endpoint.is_wildcard:
                text = f'{_key_in_table(path)} is "{address}", expected the HOST:PORT by which clients connect'
                yield Problem(path, text)
            if endpoint.place in places:
                text = f"{_key_in_table(path)} is {endpoint.plain} as on line {{other}}, expected one for each broker"
                yield Problem(path, text, places[endpoint.place])
            places.setdefault(endpoint.place, path)


def _reachability(port: _Port, may_be_reached: bool) -> Iterator[Problem]:
    """Check an address that other machines may reach."""
    if port.endpoint.is_loopback:
        return
    if not may_be_reached and not port.has_login:
        yield Problem(
            port.path,
            f"{port.words}, which other machines may reach without a password; expected a loopback address such as "
            "127.0.0.1, or `secure = true` or `insecure = true` in [cluster]",
        )
    if port.endpoint.is_wildcard and not port.told:
        yield Problem(
            port.path,
            f"{port.words}, to which no client can connect; expected "
            + (
                "an `advertised` one for clients"
                if port.for_clients
                else "the address by which the other nodes reach this one"
            ),
        )
    if port.endpoint.port == 0:
        yield Problem(port.path, f"{port.words}, expected a port from 1 to 65535, because other machines must know it")


def _workloads(config: ClusterConfig) -> Iterator[Problem]:
    for index, node in enumerate(config.nodes):
        if node.has_workload and len(node.actors) > 1:
            text = "`actors` in [[node]] has a producer or consumer beside another actor, expected a node for each"
            yield Problem(("node", index, "actors"), text)
        if node.workload is None:
            continue
        path = ("node", index, "workload")
        if not node.has_workload:
            yield Problem(path, '[[node]] has a `workload`, expected `actors = ["producer"]` or `["consumer"]` with it')
        for key in ("group",) if "producer" in node.actors else ("size", "keys", "acks", "idempotent"):
            if getattr(node.workload, key) != getattr(Workload(), key):
                yield Problem((*path, key), f"`{key}` in [node.workload] has no meaning for a {node.actors[0]}")
        most = config.topic_defaults.max_message_bytes - RECORD_OVERHEAD
        if node.workload.size > most:
            text = f"`size` in [node.workload] is {node.workload.size}, expected at most {most}"
            yield Problem((*path, "size"), f"{text}, or a larger `max_message_bytes` in [topic_defaults]")


def _quorum(config: ClusterConfig) -> Iterator[Problem]:
    if not config.brokers:
        yield Problem(("node", 0, "actors"), "no node hosts a broker, expected at least one")
    if not config.controllers:
        yield Problem(("node", 0, "actors"), "no node hosts a controller, expected at least one")


def _topics(config: ClusterConfig) -> Iterator[Problem]:
    defaults, brokers = config.topic_defaults, len(config.brokers)
    if defaults.partitions > 1:
        from ...actors.controller.topics import MAX_PARTITIONS  # most commands need no code of the controller

        if defaults.partitions > MAX_PARTITIONS:
            yield Problem(
                ("topic_defaults", "partitions"),
                f"`partitions` in [topic_defaults] is {defaults.partitions}, expected at most {MAX_PARTITIONS}",
            )
    if defaults.replication is not None and defaults.replication > brokers:
        yield Problem(
            ("topic_defaults", "replication"),
            f"`replication` in [topic_defaults] is {defaults.replication}, expected at most {brokers}, the number of "
            "brokers",
        )


def _listed_topics(config: ClusterConfig) -> Iterator[Problem]:
    """Find what the controller would refuse, before any node starts."""
    if not config.topics:
        return
    from ...actors.controller.creations import unified
    from ...actors.controller.topics import MAX_PARTITIONS
    from ...actors.metadata.internal_topics import INTERNAL_TOPICS
    from ...actors.metadata.topic_configs import validate

    names: dict[str, str] = {}
    for index, topic in enumerate(config.topics):
        name, brokers = topic.name, len(config.brokers)
        if name in INTERNAL_TOPICS:
            yield Problem(("topic", index, "name"), f"{name} is an internal topic, which the cluster creates itself")
        if other := names.get(unified(name)):
            how = "twice" if other == name else f"beside {other}, but names must differ in more than '.' and '_'"
            yield Problem(("topic", index, "name"), f"topic {name} is listed {how}")
        names[unified(name)] = name
        if (topic.partitions or 0) > MAX_PARTITIONS:
            text = f"topic {name} has {topic.partitions} partitions, expected at most {MAX_PARTITIONS}"
            yield Problem(("topic", index, "partitions"), text)
        if (topic.replication or 0) > brokers:
            text = f"topic {name} has {topic.replication} replicas, expected at most {brokers}, the number of brokers"
            yield Problem(("topic", index, "replication"), text)
        for sentence in validate(topic.configs):
            yield Problem(("topic", index, "configs"), f"topic {name}: {sentence.removesuffix('.')}")


def _patience(config: ClusterConfig) -> Iterator[Problem]:
    timing = config.timing
    least = timing.broker_heartbeat_ms + timing.broker_lease_margin_ms
    if timing.broker_session_ms <= least:
        yield Problem(
            ("timing", _first_given(config, "broker_session_ms", "broker_heartbeat_ms", "broker_lease_margin_ms")),
            f"`broker_session_ms` in [timing] is {timing.broker_session_ms}, expected more than `broker_heartbeat_ms` "
            f"and `broker_lease_margin_ms` together, {least}",
        )
    if timing.election_timeout_max_ms <= timing.election_timeout_min_ms:
        yield Problem(
            ("timing", _first_given(config, "election_timeout_max_ms", "election_timeout_min_ms")),
            f"`election_timeout_max_ms` in [timing] is {timing.election_timeout_max_ms}, expected more than "
            f"`election_timeout_min_ms`, {timing.election_timeout_min_ms}",
        )
    if timing.election_timeout_min_ms <= timing.fetch_wait_ms:
        yield Problem(
            ("timing", _first_given(config, "fetch_wait_ms", "election_timeout_min_ms")),
            f"`fetch_wait_ms` in [timing] is {timing.fetch_wait_ms}, expected less than `election_timeout_min_ms`, "
            f"{timing.election_timeout_min_ms}, or an idle quorum never stops its elections",
        )


def _broker_configs(config: ClusterConfig) -> Iterator[Problem]:
    if not config.broker.given:
        return
    from ...actors.metadata.broker_config_table import TABLE, TOPIC_NAMES, Verdict
    from .broker_configs import static_configs

    for name, value in config.broker.given.items() if config.level == 1 else ():
        keeps_data = name in TOPIC_NAMES or name in ("delete.topic.enable", "offsets.retention.minutes")
        if keeps_data and TABLE[name].verdict is Verdict.OBEYED and value != TABLE[name].default:
            advice = "set it with `barnabas broker alter`" if name in TOPIC_NAMES else "raise the level first"
            text = f"`{name}` is set with `level = 1`, but release 0.2.0 would ignore it in this place: {advice}"
            yield Problem(("broker", name), text)
    values = static_configs(config) | config.broker.given
    for low, high in (
        ("group.min.session.timeout.ms", "group.max.session.timeout.ms"),
        ("log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    ):
        least, most = (int(values.get(name, TABLE[name].default)) for name in (low, high))
        if least > most:
            path = ("broker", high if high in config.broker.given else low)
            yield Problem(path, f"`{low}` is {least}, expected at most `{high}`, {most}")


def _first_given(config: ClusterConfig, *keys: str) -> str:
    """Return the first of these conflicting keys that has not its default value, or the first key if all have."""
    defaults = type(config.timing)()
    return next((key for key in keys if getattr(config.timing, key) != getattr(defaults, key)), keys[0])


def _listening(node: NodeConfig) -> tuple[tuple[str, str], ...]:
    listening = ("address", node.address), ("broadcast", node.broadcast), ("http", node.http)
    kafka = None if node.kafka == NO_KAFKA_PORT else node.kafka
    optional = ("kafka", kafka), ("advertised", node.advertised), ("metrics", node.metrics)
    return (*listening, *((key, address) for key, address in optional if address is not None))
