"""The settings of a cluster file: one frozen struct for each table, each field with its unit and its default.

`loading.parse` reads and checks the file, so these values are valid. The `Meta` description of a type is the text that
an error message shows after "expected".
"""

from collections.abc import Iterable, Iterator
from itertools import islice
from pathlib import Path
from typing import Annotated, Literal

from msgspec import Meta, Struct
from msgspec.structs import replace

from ...actors.controller.settings import USUAL_REPLICATION
from ...storage.identity import FORMAT_OF_LEVEL
from ...storage.limits import DEFAULT_MAP_BYTES, MAX_BATCH
from .addresses import Endpoint, free_ports, parse_address
from .held_ports import HeldPorts

MIB = 1024 * 1024
DAY_MS = 24 * 60 * 60 * 1000
FREE_PORT = "tcp://127.0.0.1:0"
FREE_KAFKA_PORT = "127.0.0.1:0"
KAFKA_PORT = 9092  # Kafka's usual port: the default for brokers that other machines can reach
REGISTRY_PORT = 8081  # the same for a schema registry
CONNECTIONS = 1_000_000  # of one broker, at most: it has no more file descriptors
FIRST_USER = "admin"  # the super user that a secure cluster creates
NO_KAFKA_PORT = "none"  # in place of an address: the broker does not serve Kafka clients

Durability = Literal["fsync", "os"]
Actor = Literal["controller", "broker", "producer", "consumer", "registry"]
Restart = Literal["never", "always"]
LinkKind = Literal["direct", "proxied"]
Faults = Literal["refused", "allowed"]
Like = Literal["barnabas", "kafka"]
Level = Literal["newest", 1, 2]
SecurityProtocol = Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
Mechanism = Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
Library = Literal["confluent-kafka", "aiokafka", "kafka-python", "schema-registry"]
ClientAuth = Literal["none", "requested", "required"]

Flag = Annotated[bool, Meta(description="true or false")]
Text = Annotated[str, Meta(min_length=1, description="a string that is not empty")]
Name = Annotated[
    str, Meta(pattern=r"^[A-Za-z0-9._-]{1,64}$", description="up to 64 letters, digits, dots, dashes and underscores")
]
NodeId = Annotated[int, Meta(ge=0, le=2**31 - 1, description="a whole number from 0 to 2147483647")]
Count = Annotated[int, Meta(ge=1, le=32_767, description="a whole number from 1 to 32767")]
Millis = Annotated[int, Meta(ge=1, le=2**31 - 1, description="a whole number of milliseconds from 1 to 2147483647")]
LongMillis = Annotated[int, Meta(ge=1, description="a whole number of milliseconds, at least 1")]
MillisOrForEver = Annotated[int, Meta(ge=-1, description="a whole number of milliseconds, or -1 for ever")]
BytesOrUnlimited = Annotated[int, Meta(ge=-1, description="a whole number of bytes, or -1 for no limit")]
SegmentBytes = Annotated[
    int, Meta(ge=MIB, le=2**31 - 1, description="a whole number of bytes from 1048576 to 2147483647")
]
RequestBytes = Annotated[
    int, Meta(ge=1024, le=2**31 - 1, description="a whole number of bytes from 1024 to 2147483647")
]
QueuedBytes = Annotated[int, Meta(ge=MIB, description="a whole number of bytes, at least 1048576")]
Connections = Annotated[int, Meta(ge=1, le=CONNECTIONS, description="a whole number from 1 to 1000000")]
Actors = Annotated[
    tuple[Actor, ...],
    Meta(
        min_length=1,
        description='an array of "controller" and "broker", at least one of them, or ["producer"], ["consumer"] or '
        '["registry"]',
    ),
]
TopicName = Annotated[
    str,
    Meta(
        pattern=r"^(?!\.\.?$)[A-Za-z0-9._-]{1,249}\Z",
        description="the name of a topic: up to 249 letters, digits, dots, dashes and underscores",
    ),
]
TopicConfigs = Annotated[dict[str, str], Meta(description='a table such as { "retention.ms" = -1 }')]
GroupName = Annotated[str, Meta(min_length=1, max_length=255, description="a string of 1 to 255 characters")]
Rate = Annotated[float, Meta(gt=0, le=1e9, description="a number of records a second, above 0")]
Seconds = Annotated[float, Meta(gt=0, le=1e9, description="a number of seconds above 0")]
Whole = Annotated[int, Meta(ge=0, le=2**63 - 1, description="a whole number, at least 0")]
MetricsSecurity = Literal["none", "tls", "login"]
Acks = Literal["all", 0, 1]
SECRET = {"secret": True}  # no error message shows such a value
Secret = Annotated[str, Meta(min_length=1, description="a string that is not empty", extra=SECRET)]
Passwords = Annotated[dict[Text, Secret], Meta(description='a table such as { alice = "a password" }', extra=SECRET)]


def dotted(name: str) -> str:
    """Return a field's name as Kafka writes it, with dots."""
    return name.replace("_", ".")


class ClusterOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[cluster]: options that apply to all nodes."""

    name: Name = "barnabas"
    data: Text = "barnabas-data"  # relative to the working directory; each node has a directory in it, node-ID
    restart: Restart = "never"  # whether nodes that have ended are started again, see `restart_policy`
    links: LinkKind = "direct"  # "proxied": nodes connect through a proxy that can cut and slow links, see `links`
    faults: Faults = "refused"  # "allowed": `disk_and_clock` can simulate full disks and wrong clocks
    insecure: Flag = False  # whether nodes may listen where other machines reach them, without authentication
    level: Level = "newest"  # a number pins the cluster level: a start does not raise the level above it
    like: Like = "barnabas"  # "kafka": the defaults and bounds of Apache Kafka, see `broker_configs.with_like`
    secure: Flag = False  # CURVE between nodes, SASL_SSL for Kafka clients, and ACLs that deny by default
    metrics_security: MetricsSecurity = "none"  # of a secure cluster; "login" includes "tls"


class TopicDefaults(Struct, frozen=True, forbid_unknown_fields=True):
    """[topic_defaults]: the configs of topics that do not set their own."""

    partitions: Count = 1
    replication: Count | None = None  # replicas of each partition; None means min(3, brokers)
    min_insync: Count = 2  # replicas that must have a record before acks=all is answered; at most `replication`
    durability: Durability = "fsync"  # acknowledged records are on disk ("fsync") or in the page cache ("os")
    segment_bytes: SegmentBytes = 1024 * MIB  # a segment is closed when it has this size ...
    segment_ms: LongMillis = 7 * DAY_MS  # ... or when its first record is this old
    retention_ms: MillisOrForEver = 7 * DAY_MS  # closed segments are deleted when all their records are older
    retention_bytes: BytesOrUnlimited = -1  # if a partition is larger, its oldest closed segments are deleted
    max_message_bytes: RequestBytes = 1_048_588  # the largest record batch a producer may send, compressed


class Timing(Struct, frozen=True, forbid_unknown_fields=True):
    """[timing]: timeouts and intervals in milliseconds. The defaults suit one machine and a local network."""

    broker_heartbeat_ms: Millis = 250  # between two heartbeats of a broker to the controllers
    broker_session_ms: Millis = 3_000  # the controller fences a broker after so long without a heartbeat
    broker_lease_margin_ms: Millis = 300  # a broker stops serving so long before its session ends
    election_timeout_min_ms: Millis = 300  # without a leader for this time, a voter starts an election; ...
    election_timeout_max_ms: Millis = 600  # ... each time is random between these two limits
    fetch_wait_ms: Millis = 250  # how long a leader delays its reply to a follower's fetch if there is nothing new
    replica_lag_ms: Millis = 5_000  # a follower that is behind for longer leaves the ISR
    broadcast_heartbeat_ms: Millis = 250  # between two broadcasts of the controller when there is nothing new
    consumer_session_ms: Millis = 10_000  # after so long without a heartbeat, a member loses its partitions to others
    consumer_grace_ms: Millis = 1_000  # the same, if the member's connection has closed

    @property
    def quorum_fetch_timeout_ms(self) -> int:
        """The active controller is replaced after so long a silence. Half a session leaves time to elect the next one
        before the leases of the brokers end.
        """
        return max(self.broker_session_ms // 2, self.election_timeout_min_ms)

    @property
    def broker_lease_ms(self) -> int:
        """A broker fences itself after this time without a reply from the controllers. This is earlier than the time at
        which the controller gives its partitions to others.
        """
        return self.broker_session_ms - self.broker_lease_margin_ms


class BrokerSettings(Struct, frozen=True, forbid_unknown_fields=True, rename=dotted):
    """[broker]: how brokers work. All names are Kafka's, with dots. The table may have any broker config of Kafka."""

    auto_create_topics_enable: Flag = True  # whether a Kafka client that asks for an unknown topic creates it
    socket_request_max_bytes: RequestBytes = MAX_BATCH  # the largest request that a broker reads
    max_connections: Connections = 10_000  # of Kafka clients to one broker; it closes further connections at once
    connections_max_idle_ms: Millis = 600_000  # the broker closes a connection without requests for so long
    queued_max_request_bytes: QueuedBytes = 256 * MIB  # in one broker's memory: requests that are incomplete or wait
    queued_max_response_bytes: QueuedBytes = 256 * MIB  # in one broker's memory: replies that clients have not read
    fetch_max_bytes: RequestBytes = 55 * MIB  # of records in one response, even if the consumer asks for more
    producer_id_expiration_ms: Millis = DAY_MS  # a broker forgets a producer that writes nothing for so long
    log_cleaner_dedupe_buffer_size: QueuedBytes = DEFAULT_MAP_BYTES  # for the keys of the log that is compacted
    log_retention_check_interval_ms: LongMillis = 300_000  # no segment expires by age so soon after its last write
    given: dict[str, str] = {}  # not a key of the file: the configs without a field, see `broker_configs`


class Workload(Struct, frozen=True, forbid_unknown_fields=True):
    """`workload` in [[node]]: what a producer or a consumer does."""

    topic: TopicName = "events"
    rate: Rate | None = None  # None means 100 for a producer, and no limit for a consumer
    duration: Seconds | None = None  # None means until the node stops
    size: Whole = 100  # producer: bytes in each value
    keys: Whole = 0  # producer: the number of different keys; 0 means records without a key
    acks: Acks = "all"  # producer
    idempotent: Flag = True  # producer
    group: GroupName | None = None  # consumer; None means that it reads all partitions from the beginning


class Listener(Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """[[node.listener]]: a port of a broker for Kafka clients. `listeners.with_defaults` fills in the open values.

    `certificate`, `key` and `ca` are paths of files in PEM or PKCS12, or text in PEM.
    """

    name: Name = "PLAINTEXT"  # clients learn the listeners with the same name; if the file has none, the protocol
    address: Text = FREE_KAFKA_PORT  # HOST:PORT; port 0 means a free port
    advertised: Text = ""  # empty means `address`
    protocol: SecurityProtocol = "PLAINTEXT"
    # TLS
    certificate: Secret | None = None  # with its chain; None means that of a secure cluster
    key: Secret | None = None  # None: `certificate` has the key too
    key_password: Secret | None = None  # of the key or of its PKCS12 file; None: there is none, or it is in a file
    key_password_file: Text | None = None
    ca: Secret | None = None  # the authorities that sign the certificates of clients
    ca_password: Secret | None = None  # of a PKCS12 file
    ca_password_file: Text | None = None
    client_auth: ClientAuth | None = None  # None means ssl.client.auth
    principal_rules: Text | None = None  # None means ssl.principal.mapping.rules
    # SASL
    mechanisms: tuple[Mechanism, ...] = ()  # empty means sasl.enabled.mechanisms, or else all that can work
    users: Passwords = {}  # for PLAIN, beside the users in the metadata
    users_file: Text | None = None  # a JAAS file with more of them
    jwks: Text | None = None  # for OAUTHBEARER: the file with the keys that sign tokens
    audience: tuple[Text, ...] = ()  # a token must have one of them
    issuer: Text | None = None
    reauth_ms: Whole | None = None  # None means connections.max.reauth.ms

    def __repr__(self) -> str:
        return f"Listener({self.name!r}, {self.address!r}, {self.advertised!r}, {self.protocol!r})"  # without secrets

    def __iter__(self) -> Iterator[str]:
        """In release 0.2.0 a listener is a tuple of these three, which programs may unpack."""
        return iter((self.name, self.address, self.advertised))

    @property
    def has_tls(self) -> bool:
        return self.protocol in ("SSL", "SASL_SSL")

    @property
    def has_sasl(self) -> bool:
        return self.protocol in ("SASL_PLAINTEXT", "SASL_SSL")

    @property
    def endpoint(self) -> Endpoint:
        return _endpoint(self.address)


class NodeConfig(Struct, frozen=True, forbid_unknown_fields=True, rename={"listeners": "listener"}):
    """[[node]]: one process. Its actors crash together."""

    id: NodeId
    actors: Actors = ("controller", "broker")
    address: Text = FREE_PORT  # of the ROUTER socket: tcp://HOST:PORT; port 0 means a free port
    broadcast: Text = FREE_PORT  # of the PUB socket; if the file has no value, a free port on the host of `address`
    kafka: Text = FREE_KAFKA_PORT  # HOST:PORT for Kafka clients; port 0 means a free port, "none" means no listener
    advertised: Text | None = None  # HOST:PORT that the broker advertises to Kafka clients; None means `kafka`
    data: Text | None = None  # the node's data directory; None means DATA/node-ID
    rack: Text | None = None  # the controller spreads replicas over racks; None means unknown
    restart: Restart | None = None  # None means the value in [cluster]
    workload: Workload | None = None  # of a producer or consumer; None means the defaults
    http: Text = FREE_KAFKA_PORT  # HOST:PORT for the clients of a schema registry; port 0 means a free port
    listeners: tuple[Listener, ...] = ()  # for Kafka clients, beside the one at `kafka`
    metrics: Text | None = None  # HOST:PORT for Prometheus and health checks; port 0 means a free port, None no port

    @property
    def is_client(self) -> bool:
        """Whether the node uses the cluster as an application does: a producer, a consumer or a schema registry."""
        return self.has_workload or self.is_registry

    @property
    def has_workload(self) -> bool:
        return "producer" in self.actors or "consumer" in self.actors

    @property
    def is_registry(self) -> bool:
        return "registry" in self.actors

    @property
    def is_controller(self) -> bool:
        return "controller" in self.actors

    @property
    def is_broker(self) -> bool:
        return "broker" in self.actors

    @property
    def endpoint(self) -> Endpoint:
        return _endpoint(self.address)

    @property
    def broadcast_endpoint(self) -> Endpoint:
        return _endpoint(self.broadcast)

    @property
    def kafka_endpoint(self) -> Endpoint | None:
        """The address in `kafka`, or None if this node has no listener there."""
        return _endpoint(self.kafka) if self.is_broker and self.kafka != NO_KAFKA_PORT else None

    @property
    def http_endpoint(self) -> Endpoint | None:
        """The address of the schema registry, or None if this node is not one."""
        return _endpoint(self.http) if self.is_registry else None

    @property
    def metrics_endpoint(self) -> Endpoint | None:
        return None if self.metrics is None else _endpoint(self.metrics)

    @property
    def endpoints(self) -> tuple[Endpoint, ...]:
        """All addresses at which this node listens: for nodes and clients, for its broadcast, for Kafka or HTTP, and
        for metrics.
        """
        third = self.kafka_endpoint or self.http_endpoint
        further = (listener.endpoint for listener in self.listeners)
        found = (self.endpoint, self.broadcast_endpoint, third, *further, self.metrics_endpoint)
        return tuple(endpoint for endpoint in found if endpoint is not None)

    def listening_at(self, endpoints: Iterable[Endpoint]) -> "NodeConfig":
        """Return the same node with other `endpoints`, in the order of the property."""
        address, broadcast, *rest = endpoints
        metrics = self.metrics and rest.pop().plain
        count = len(rest) - len(self.listeners)
        plain = {"http" if self.is_registry else "kafka": endpoint.plain for endpoint in rest[:count]}
        listeners = (replace(each, address=at.plain) for each, at in zip(self.listeners, rest[count:], strict=True))
        return replace(
            self, address=str(address), broadcast=str(broadcast), listeners=tuple(listeners), metrics=metrics, **plain
        )

    @property
    def kafka_advertised(self) -> str | None:
        """HOST:PORT at which Kafka clients reach the first listener of this broker, or None if it has none."""
        if self.kafka_endpoint is not None:
            return self.advertised or self.kafka_endpoint.plain
        return next((listener.advertised or listener.address for listener in self.listeners), None)


class Topic(Struct, frozen=True, forbid_unknown_fields=True):
    """[[topic]]: a topic that each start creates if it does not exist."""

    name: TopicName
    partitions: Count | None = None  # None means the cluster's default
    replication: Count | None = None  # None means the cluster's default
    configs: TopicConfigs = {}


class ClusterConfig(Struct, frozen=True, forbid_unknown_fields=True, rename={"nodes": "node", "topics": "topic"}):
    """A whole cluster file. Create it with `loading.load`, `loading.parse` or `loading.local`."""

    nodes: tuple[NodeConfig, ...]
    cluster: ClusterOptions = ClusterOptions()
    topic_defaults: TopicDefaults = TopicDefaults()
    broker: BrokerSettings = BrokerSettings()
    timing: Timing = Timing()
    topics: tuple[Topic, ...] = ()

    @property
    def controllers(self) -> tuple[NodeConfig, ...]:
        return tuple(node for node in self.nodes if node.is_controller)

    @property
    def brokers(self) -> tuple[NodeConfig, ...]:
        return tuple(node for node in self.nodes if node.is_broker)

    @property
    def registry(self) -> NodeConfig | None:
        """The node of the schema registry, or None if the cluster has none."""
        return next((node for node in self.nodes if node.is_registry), None)

    @property
    def client_ids(self) -> tuple[int, ...]:
        """The ids of the nodes that are producers, consumers or the schema registry."""
        return tuple(node.id for node in self.nodes if node.is_client)

    @property
    def replication(self) -> int:
        """The default replication factor of topics."""
        return self.topic_defaults.replication or min(USUAL_REPLICATION, len(self.brokers) or 1)

    @property
    def min_insync(self) -> int:
        """The default number of in-sync replicas that acks=all needs. It is at most the replication factor."""
        return min(self.topic_defaults.min_insync, self.replication)

    def node(self, node_id: int) -> NodeConfig:
        """Return the node with this id. Raises KeyError if there is none."""
        for node in self.nodes:
            if node.id == node_id:
                return node
        raise KeyError(node_id)

    def restarts(self, node: NodeConfig) -> bool:
        """Whether the supervisor restarts this node when it has ended."""
        return (node.restart or self.cluster.restart) == "always"

    def data_of(self, node: NodeConfig) -> Path:
        """Return the absolute path of the node's data directory."""
        return Path(node.data or Path(self.cluster.data, f"node-{node.id}")).absolute()

    def with_node(self, changed: NodeConfig) -> "ClusterConfig":
        """Return this configuration with `changed` in place of the node with its id."""
        return replace(self, nodes=tuple(changed if node.id == changed.id else node for node in self.nodes))

    def with_level(self, level: Level) -> "ClusterConfig":
        """Return this configuration with another pin of the cluster level."""
        return replace(self, cluster=replace(self.cluster, level=level))

    @property
    def level(self) -> int:
        """The highest cluster level that a start may set."""
        return max(FORMAT_OF_LEVEL) if self.cluster.level == "newest" else self.cluster.level

    def with_data(self, directory: str) -> "ClusterConfig":
        """Return the same cluster with another data directory. Nodes that have a `data` of their own keep it."""
        return replace(self, cluster=replace(self.cluster, data=directory))

    def with_ports(self, held: HeldPorts | None = None) -> "ClusterConfig":
        """Return the same cluster with a free port for each port 0. Another program may take them, unless `held` holds
        them.
        """
        chosen = iter(free_ports([endpoint for node in self.nodes for endpoint in node.endpoints], held))
        return replace(self, nodes=tuple(node.listening_at(islice(chosen, len(node.endpoints))) for node in self.nodes))


def _endpoint(address: str) -> Endpoint:
    endpoint = parse_address(address)
    assert endpoint is not None, f"{address!r} was checked when the file was read"
    return endpoint
