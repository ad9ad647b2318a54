"""Every broker config of Apache Kafka 4.4 and of its older releases, with the verdict of Barnabas.

A config is obeyed, harmless or refused. One that decides where data lies, how long it stays or who may connect is never
harmless. Cluster files, options, containers and the admin requests all use this table.

`tools/broker_configs.py` compares names, types and defaults with those of Kafka. `tools/reference.py` writes
docs/reference/broker-configs.md from this table.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypedDict, Unpack

from msgspec.structs import asdict, replace

from ...storage.limits import DEFAULT_MAP_BYTES
from .authorizer import STANDARD_AUTHORIZER
from .broker_config_row import Row, Verdict
from .config_definition import BOOLEAN, INT_MAX, LONG_MAX
from .topic_configs import DEFINITIONS as TOPIC_DEFINITIONS
from .topic_configs import WITHOUT_EFFECT

__all__ = ["TABLE", "TOPIC_NAMES", "Row", "Verdict", "row_of"]


class _Details(TypedDict, total=False):
    """Further fields of a `Row`. Without `default`, Barnabas has the default of Kafka."""

    default: str
    low: int
    high: int
    choices: tuple[str, ...]
    many: bool
    dynamic: bool
    internal: bool
    removed: bool
    off: tuple[str, ...]


def _text(name: str, kind: str, kafka_default: str | None = None, **details: Unpack[_Details]) -> Row:
    return replace(Row(name, kafka_default or "", "", kind=kind, kafka_default=kafka_default), **details)


def _flag(name: str, kafka_default: str, **details: Unpack[_Details]) -> Row:
    return replace(_text(name, "boolean", kafka_default, **details), choices=BOOLEAN)


def _whole(name: str, kind: str, high: int, kafka_default: int | None, details: _Details) -> Row:
    row = _text(name, kind, None if kafka_default is None else str(kafka_default), low=-high - 1, high=high)
    return replace(row, **details)


def _short(name: str, kafka_default: int | None = None, **details: Unpack[_Details]) -> Row:
    return _whole(name, "short", 32_767, kafka_default, details)


def _int(name: str, kafka_default: int | None = None, **details: Unpack[_Details]) -> Row:
    return _whole(name, "int", INT_MAX, kafka_default, details)


def _long(name: str, kafka_default: int | None = None, **details: Unpack[_Details]) -> Row:
    return _whole(name, "long", LONG_MAX, kafka_default, details)


def _obeyed(doc: str, row: Row) -> Row:
    return replace(row, doc=doc)


def _of_node(doc: str, *rows: Row) -> Iterator[Row]:
    return (replace(row, doc=doc, node=True) for row in rows)


def _refused(doc: str, *rows: Row) -> Iterator[Row]:
    return (replace(row, doc=doc, verdict=Verdict.REFUSED) for row in rows)


def _harmless(doc: str, *rows: Row) -> Iterator[Row]:
    return (replace(row, doc=doc, verdict=Verdict.HARMLESS) for row in rows)


# --- Defaults of topic configs

TOPIC_NAMES: dict[str, str] = {
    "compression.gzip.level": "compression.gzip.level",
    "compression.lz4.level": "compression.lz4.level",
    "compression.type": "compression.type",
    "compression.zstd.level": "compression.zstd.level",
    "log.cleaner.delete.retention.ms": "delete.retention.ms",
    "log.cleaner.max.compaction.lag.ms": "max.compaction.lag.ms",
    "log.cleaner.min.cleanable.ratio": "min.cleanable.dirty.ratio",
    "log.cleaner.min.compaction.lag.ms": "min.compaction.lag.ms",
    "log.cleanup.policy": "cleanup.policy",
    "log.flush.interval.messages": "flush.messages",
    "log.flush.interval.ms": "flush.ms",
    "log.index.interval.bytes": "index.interval.bytes",
    "log.index.size.max.bytes": "segment.index.bytes",
    "log.local.retention.bytes": "local.retention.bytes",
    "log.local.retention.ms": "local.retention.ms",
    "log.message.timestamp.after.max.ms": "message.timestamp.after.max.ms",
    "log.message.timestamp.before.max.ms": "message.timestamp.before.max.ms",
    "log.message.timestamp.type": "message.timestamp.type",
    "log.preallocate": "preallocate",
    "log.remote.copy.lag.bytes": "remote.copy.lag.bytes",
    "log.remote.copy.lag.ms": "remote.copy.lag.ms",
    "log.retention.bytes": "retention.bytes",
    "log.retention.ms": "retention.ms",
    "log.roll.jitter.ms": "segment.jitter.ms",
    "log.roll.ms": "segment.ms",
    "log.segment.bytes": "segment.bytes",
    "log.segment.delete.delay.ms": "file.delete.delay.ms",
    "max.decompressed.message.bytes": "max.decompressed.message.bytes",
    "message.max.bytes": "max.message.bytes",
    "min.insync.replicas": "min.insync.replicas",
    "unclean.leader.election.enable": "unclean.leader.election.enable",
}
"""Maps a broker's name for a topic default to the name of the topic config."""

_KAFKA_DEFAULTS = {
    **dict.fromkeys(("log.flush.interval.ms", "log.retention.ms", "log.roll.jitter.ms", "log.roll.ms")),
    "min.insync.replicas": "1",
}


def _topic_default(name: str) -> Row:
    """Return a row with the type, the values and the verdict of the topic config."""
    topic = TOPIC_DEFINITIONS[TOPIC_NAMES[name]]
    return Row(
        **{**asdict(topic), "name": name},
        kind=topic.type,
        kafka_default=_KAFKA_DEFAULTS.get(name, topic.default),
        verdict=Verdict.HARMLESS if topic.name in WITHOUT_EFFECT else Verdict.OBEYED,
        dynamic=True,
    )


# --- All others

_OBEYED = (
    _obeyed(
        "Whether the cluster creates a topic when a Kafka client asks for its metadata.",
        _flag("auto.create.topics.enable", "true"),
    ),
    _obeyed(
        "Whether the controller makes preferred leaders the leaders again, some at a time.",
        _flag("auto.leader.rebalance.enable", "true", dynamic=True),
    ),
    _obeyed(
        "The controller fences a broker after so long without a heartbeat, and at once if its process ends.",
        _int("broker.session.timeout.ms", 9000, default="3000", low=1),
    ),
    _obeyed(
        "A Kafka client without a request for this long loses its connection. -1 and larger values mean 24 days.",
        _long("connections.max.idle.ms", 600_000),
    ),
    _obeyed(
        "The replication factor of new topics; at most the number of brokers.",
        _int("default.replication.factor", 1, default="3", low=1),
    ),
    _obeyed("Whether clients may delete topics.", _flag("delete.topic.enable", "true")),
    _obeyed(
        "The largest size of the records in one answer to a Kafka client, in bytes.",
        _int("fetch.max.bytes", 57_671_680, low=1024),
    ),
    _obeyed(
        "The least time between two assignments of a KIP-848 group.",
        _int("group.consumer.assignment.interval.ms", 1000, low=0, default="0"),
    ),
    _obeyed(
        "The interval between the heartbeats of a KIP-848 member. A third of the session is the most, and the default.",
        _int("group.consumer.heartbeat.interval.ms", 5000, low=1, default=""),
    ),
    _obeyed(
        "The most members of a KIP-848 group. No group has more than 5,000.",
        _int("group.consumer.max.size", INT_MAX, low=1),
    ),
    _obeyed(
        "A KIP-848 member loses its partitions after so long without a heartbeat.",
        _int("group.consumer.session.timeout.ms", 45_000, low=1, default="10000"),
    ),
    _obeyed(
        "Without consumer in this list, Kafka clients cannot join a group with KIP-848.",
        _text(
            "group.coordinator.rebalance.protocols",
            "list",
            "classic,consumer,streams",
            many=True,
            choices=("classic", "consumer", "share", "streams"),
        ),
    ),
    _obeyed(
        "How long an empty classic group waits for more members after the first one, and again while more arrive.",
        _int("group.initial.rebalance.delay.ms", 3000, default="0", low=0),
    ),
    _obeyed(
        "The longest session timeout that a member of a classic group may ask for.",
        _int("group.max.session.timeout.ms", 1_800_000, low=1),
    ),
    _obeyed(
        "The most members of a classic group. No group has more than 5,000.", _int("group.max.size", INT_MAX, low=1)
    ),
    _obeyed(
        "The shortest session timeout that a member of a classic group may ask for.",
        _int("group.min.session.timeout.ms", 6000, default="100", low=0),
    ),
    _obeyed(
        "How often the controller looks for leaders that are not the preferred ones, in seconds.",
        _long("leader.imbalance.check.interval.seconds", 300, low=1, high=86_400, dynamic=True),
    ),
    _obeyed(
        "The controller acts when other brokers lead more than this percentage of the partitions that prefer a broker.",
        _int("leader.imbalance.per.broker.percentage", 10, removed=True, dynamic=True, low=0, high=100),
    ),
    _obeyed(
        "Bytes of memory for the keys of the log that is being compacted, at most: 26 for each key.",
        _long("log.cleaner.dedupe.buffer.size", 134_217_728, dynamic=True, default=str(DEFAULT_MAP_BYTES), low=1 << 20),
    ),
    _obeyed(
        "Sets log.message.timestamp.after.max.ms and log.message.timestamp.before.max.ms, unless they are given.",
        _long("log.message.timestamp.difference.max.ms", LONG_MAX, removed=True, low=0),
    ),
    _obeyed(
        "How long a segment stays after its last write, however old its timestamps are, in milliseconds.",
        _long("log.retention.check.interval.ms", 300_000, low=1, dynamic=True),
    ),
    _obeyed(
        "Sets log.retention.ms, unless that or log.retention.minutes is given; -1: for ever.",
        _int("log.retention.hours", 168),
    ),
    _obeyed("Sets log.retention.ms, unless that is given; -1: for ever.", _int("log.retention.minutes")),
    _obeyed("Sets log.roll.ms, unless that is given.", _int("log.roll.hours", 168, low=1)),
    _obeyed(
        "The largest number of connections of Kafka clients to one broker. Larger values mean 1,000,000.",
        _int("max.connections", INT_MAX, low=1, default="10000"),
    ),
    _obeyed(
        "The most partitions in one answer to DescribeTopicPartitions.",
        _int("max.request.partition.size.limit", 2000, low=1),
    ),
    _obeyed("The default number of partitions of new topics.", _int("num.partitions", 1, low=1)),
    _obeyed(
        "The longest metadata that a consumer may commit with an offset.",
        _int("offset.metadata.max.bytes", 4096, low=0, high=8_000),
    ),
    _obeyed(
        "How long the offsets of a group without members are kept.", _int("offsets.retention.minutes", 10_080, low=1)
    ),
    _obeyed(
        "The number of partitions with which __consumer_offsets is created.",
        _int("offsets.topic.num.partitions", 50, low=1, default="12", high=10_000),
    ),
    _obeyed(
        "The replication factor with which __consumer_offsets is created; larger values mean the number of "
        "brokers. The default is default.replication.factor.",
        _short("offsets.topic.replication.factor", 3, low=1, default=""),
    ),
    _obeyed(
        "The segment.bytes with which __consumer_offsets is created.",
        _int("offsets.topic.segment.bytes", 104_857_600, low=14, default=str(16 << 20)),
    ),
    _obeyed("The longest timeout that a producer may choose.", _int("transaction.max.timeout.ms", 900_000, low=1)),
    _obeyed(
        "The number of partitions with which __transaction_state is created.",
        _int("transaction.state.log.num.partitions", 50, low=1, default="12", high=10_000),
    ),
    _obeyed(
        "The replication factor with which __transaction_state is created; larger values mean the number of "
        "brokers. The default is default.replication.factor.",
        _short("transaction.state.log.replication.factor", 3, low=1, default=""),
    ),
    _obeyed(
        "The segment.bytes with which __transaction_state is created.",
        _int("transaction.state.log.segment.bytes", 104_857_600, low=14, default=str(16 << 20)),
    ),
    _obeyed(
        "How long a transactional id without a transaction is kept.",
        _int("transactional.id.expiration.ms", 604_800_000, low=1),
    ),
    _obeyed(
        "How long a broker remembers a producer that writes nothing to a partition, in milliseconds.",
        _int("producer.id.expiration.ms", 86_400_000, low=1, dynamic=True),
    ),
    _obeyed(
        "The largest size of requests that wait at one broker, in bytes; -1: without limit.",
        _long("queued.max.request.bytes", -1, default=str(256 << 20)),
    ),
    _obeyed(
        "A follower that is behind for longer leaves the in-sync replicas.",
        _long("replica.lag.time.max.ms", 30_000, default="5000", low=1),
    ),
    _obeyed(
        "The largest request of a Kafka client, in bytes.", _int("socket.request.max.bytes", 104_857_600, low=1024)
    ),
    _obeyed(
        "Bytes per second that a broker fetches for partitions that move to it. Other partitions are not slowed down.",
        _long("follower.replication.throttled.rate", LONG_MAX, low=1, dynamic=True),
    ),
    _obeyed(
        "The largest size of replies that Kafka clients have not read, at one broker, in bytes.",
        _long("queued.max.response.bytes", default=str(256 << 20), low=1 << 20),
    ),
)

_OLDER_AUTHORIZERS = ("kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer")

_PROTOCOLS = "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"

_OF_NODES = (
    *_of_node("The id of the node: `id` in [[node]].", _int("broker.id", -1, off=("-1",)), _int("node.id", low=0)),
    *_of_node(
        "The rack of the node, over which the controller spreads replicas: `rack` in [[node]].",
        _text("broker.rack", "string"),
    ),
    *_of_node(
        "The nodes that are brokers and controllers: `actors` in [[node]].",
        _text("controller.quorum.bootstrap.servers", "list", ""),
        _text("controller.quorum.voters", "list", ""),
        _text("process.roles", "list"),
        _text("zookeeper.connect", "string", removed=True),
    ),
    *_of_node(
        "Where the node listens: `kafka` and `address` in [[node]], and [[node.listener]].",
        _text("control.plane.listener.name", "string", removed=True),
        _text("controller.listener.names", "list"),
        _text("host.name", "string", "", removed=True),
        _text("inter.broker.listener.name", "string"),
        _text("listener.security.protocol.map", "string", _PROTOCOLS, off=(_PROTOCOLS,)),
        _text("listeners", "list", "PLAINTEXT://:9092"),
        _int("port", 9092, removed=True),
    ),
    *_of_node(
        "The address that the broker gives to Kafka clients: `advertised` in [[node]].",
        _text("advertised.host.name", "string", removed=True),
        _text("advertised.listeners", "list"),
        _int("advertised.port", removed=True),
    ),
    *_of_node(
        "The data directory of the node: `data` in [[node]].",
        _text("log.dir", "list", "/tmp/kafka-logs"),
        _text("log.dirs", "list"),
        _text("metadata.log.dir", "string"),
    ),
)

_OF_LISTENERS = (
    _obeyed(
        "How long a broker waits before it answers a failed login.",
        _int("connection.failed.authentication.delay.ms", 100, low=0),
    ),
    _obeyed(
        "A client must log in again after this time, or it loses its connection. 0: never, unless its token expires.",
        _long("connections.max.reauth.ms", 0),
    ),
    _obeyed(
        "The mechanisms of SASL listeners that name none. There is no Kerberos: GSSAPI alone means PLAIN, both "
        "SCRAMs, and OAUTHBEARER if there are keys for it.",
        _text(
            "sasl.enabled.mechanisms",
            "list",
            "GSSAPI",
            many=True,
            choices=("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER", "GSSAPI"),
        ),
    ),
    _obeyed(
        "Whether a listener may have OAUTHBEARER without an audience.",
        _flag("sasl.oauthbearer.allow.unverified.audience", "false"),
    ),
    _obeyed(
        "Whether a listener may have OAUTHBEARER without an issuer.",
        _flag("sasl.oauthbearer.allow.unverified.issuer", "false"),
    ),
    _obeyed(
        "How far the clock of a token's issuer may differ from the broker's.",
        _int("sasl.oauthbearer.clock.skew.seconds", 30, low=0),
    ),
    _obeyed("The `audience` of listeners that name none.", _text("sasl.oauthbearer.expected.audience", "list", "")),
    _obeyed("The `issuer` of listeners that name none.", _text("sasl.oauthbearer.expected.issuer", "string")),
    _obeyed(
        "The `jwks` of listeners that name none, as file:/PATH.", _text("sasl.oauthbearer.jwks.endpoint.url", "string")
    ),
    _obeyed(
        "The claim of a token that has the name of the user.", _text("sasl.oauthbearer.sub.claim.name", "string", "sub")
    ),
    _obeyed(
        "The largest request of a client that has not logged in, in bytes.",
        _int("sasl.server.max.receive.size", 524_288, low=1024),
    ),
    _obeyed(
        "Whether SSL listeners without `client_auth` ask clients for certificates.",
        _text("ssl.client.auth", "string", "none", choices=("none", "requested", "required")),
    ),
    _obeyed(
        "The versions of TLS. Brokers never use a version before 1.2, even if it is listed.",
        _text(
            "ssl.enabled.protocols",
            "list",
            "TLSv1.2,TLSv1.3",
            many=True,
            choices=("TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"),
        ),
    ),
    _obeyed(
        "The `principal_rules` of SSL listeners that have none: they turn the subject of a certificate into a user "
        "name.",
        _text("ssl.principal.mapping.rules", "string", "DEFAULT"),
    ),
)

_REFUSED = (
    *_refused(
        "Nodes do not log in at Kafka listeners: `secure = true` protects the connections between them.",
        _text("security.inter.broker.protocol", "string", "PLAINTEXT"),
        _text("ssl.endpoint.identification.algorithm", "string", "https", dynamic=True),
        _int("sasl.login.connect.timeout.ms"),
        _int("sasl.login.read.timeout.ms"),
        _short("sasl.login.refresh.buffer.seconds", 300, dynamic=True),
        _short("sasl.login.refresh.min.period.seconds", 60, dynamic=True),
        _text("sasl.login.refresh.window.factor", "double", "0.8", dynamic=True),
        _text("sasl.login.refresh.window.jitter", "double", "0.05", dynamic=True),
        _long("sasl.login.retry.backoff.max.ms", 10_000),
        _long("sasl.login.retry.backoff.ms", 100),
        _text("sasl.mechanism.controller.protocol", "string", "GSSAPI"),
        _text("sasl.mechanism.inter.broker.protocol", "string", "GSSAPI", dynamic=True),
        _text("sasl.oauthbearer.assertion.algorithm", "string", "RS256"),
        _text("sasl.oauthbearer.assertion.claim.aud", "string"),
        _int("sasl.oauthbearer.assertion.claim.exp.seconds", 300, low=0, high=86_400),
        _text("sasl.oauthbearer.assertion.claim.iss", "string"),
        _flag("sasl.oauthbearer.assertion.claim.jti.include", "false"),
        _int("sasl.oauthbearer.assertion.claim.nbf.seconds", 60, low=0, high=3600),
        _text("sasl.oauthbearer.assertion.claim.sub", "string"),
        _text("sasl.oauthbearer.assertion.file", "string"),
        _text("sasl.oauthbearer.assertion.private.key.file", "string"),
        _text("sasl.oauthbearer.assertion.private.key.passphrase", "password"),
        _text("sasl.oauthbearer.assertion.template.file", "string"),
        _text("sasl.oauthbearer.client.credentials.client.id", "string"),
        _text("sasl.oauthbearer.client.credentials.client.secret", "password"),
        _text("sasl.oauthbearer.scope", "string"),
        _text("sasl.oauthbearer.token.endpoint.url", "string"),
    ),
    *_refused(
        "Certificates and keys belong to a listener: see `certificate`, `key` and `ca` in [[node.listener]].",
        _text("ssl.key.password", "password", dynamic=True),
        _text("ssl.keystore.certificate.chain", "password", dynamic=True),
        _text("ssl.keystore.key", "password", dynamic=True),
        _text("ssl.keystore.location", "string", dynamic=True),
        _text("ssl.keystore.password", "password", dynamic=True),
        _text("ssl.keystore.type", "string", "JKS", dynamic=True),
        _text("ssl.truststore.certificates", "password", dynamic=True),
        _text("ssl.truststore.location", "string", dynamic=True),
        _text("ssl.truststore.password", "password", dynamic=True),
        _text("ssl.truststore.type", "string", "JKS", dynamic=True),
    ),
    *_refused(
        "Static users belong to a listener: see `users` and `users_file` in [[node.listener]].",
        _text("sasl.jaas.config", "password", dynamic=True),
    ),
    *_refused(
        "Brokers use OpenSSL with its ciphers, and load each changed certificate. There is no Java for this config.",
        _text("security.providers", "string"),
        _flag("ssl.allow.dn.changes", "false"),
        _flag("ssl.allow.san.changes", "false"),
        _text("ssl.cipher.suites", "list", "", dynamic=True),
        _text("ssl.engine.factory.class", "class", dynamic=True),
        _text("ssl.keymanager.algorithm", "string", "SunX509", dynamic=True),
        _text("ssl.protocol", "string", "TLSv1.3", dynamic=True),
        _text("ssl.provider", "string", dynamic=True),
        _text("ssl.secure.random.implementation", "string", dynamic=True),
        _text("ssl.trustmanager.algorithm", "string", "PKIX", dynamic=True),
    ),
    *_refused(
        "There is no ZooKeeper.",
        _text("zookeeper.ssl.cipher.suites", "list", removed=True),
        _flag("zookeeper.ssl.client.enable", "false", removed=True),
        _flag("zookeeper.ssl.crl.enable", "false", removed=True),
        _text("zookeeper.ssl.enabled.protocols", "list", removed=True),
        _text("zookeeper.ssl.endpoint.identification.algorithm", "string", "HTTPS", removed=True),
        _text("zookeeper.ssl.keystore.location", "string", removed=True),
        _text("zookeeper.ssl.keystore.password", "password", removed=True),
        _text("zookeeper.ssl.keystore.type", "string", removed=True),
        _flag("zookeeper.ssl.ocsp.enable", "false", removed=True),
        _text("zookeeper.ssl.protocol", "string", "TLSv1.2", removed=True),
        _text("zookeeper.ssl.truststore.location", "string", removed=True),
        _text("zookeeper.ssl.truststore.password", "password", removed=True),
        _text("zookeeper.ssl.truststore.type", "string", removed=True),
    ),
    *_refused(
        "There are no delegation tokens.",
        _long("delegation.token.expiry.check.interval.ms", 3_600_000, low=1),
        _long("delegation.token.expiry.time.ms", 86_400_000, low=1),
        _text("delegation.token.master.key", "password", removed=True),
        _long("delegation.token.max.lifetime.ms", 604_800_000, low=1),
        _text("delegation.token.secret.key", "password"),
    ),
    *_refused(
        "There is no Kerberos.",
        _text("sasl.kerberos.kinit.cmd", "string", "/usr/bin/kinit", dynamic=True),
        _long("sasl.kerberos.min.time.before.relogin", 60_000, dynamic=True),
        _text("sasl.kerberos.principal.to.local.rules", "list", "DEFAULT", dynamic=True),
        _text("sasl.kerberos.service.name", "string", dynamic=True),
        _text("sasl.kerberos.ticket.renew.jitter", "double", "0.05", dynamic=True),
        _text("sasl.kerberos.ticket.renew.window.factor", "double", "0.8", dynamic=True),
    ),
    *_refused(
        "Brokers cannot run Java classes for logins.",
        _text(
            "principal.builder.class",
            "class",
            "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
            dynamic=True,
        ),
        _text("sasl.client.callback.handler.class", "class"),
        _text("sasl.login.callback.handler.class", "class"),
        _text("sasl.login.class", "class"),
        _text(
            "sasl.oauthbearer.jwt.retriever.class",
            "class",
            "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
        ),
        _text(
            "sasl.oauthbearer.jwt.validator.class",
            "class",
            "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
        ),
        _text("sasl.server.callback.handler.class", "class"),
    ),
    *_refused(
        "Brokers read the keys for tokens from a file, again whenever it changes, and ignore the scope of a token.",
        _long("sasl.oauthbearer.jwks.endpoint.refresh.ms", 3_600_000),
        _long("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", 10_000),
        _long("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", 100),
        _text("sasl.oauthbearer.scope.claim.name", "string", "scope"),
    ),
    _obeyed(
        "Turns ACLs on. `secure = true` sets it.",
        _text("authorizer.class.name", "string", "", choices=(STANDARD_AUTHORIZER, *_OLDER_AUTHORIZERS)),
    ),
    _obeyed(
        "Whether every client may use a resource that has no ACL.",
        _flag("allow.everyone.if.no.acl.found", "false", internal=True),
    ),
    _obeyed(
        "The principals that may do everything, with semicolons between them.",
        _text("super.users", "string", internal=True),
    ),
    *_harmless("No effect: there is no ZooKeeper.", _flag("zookeeper.set.acl", "false", removed=True)),
    *_refused(
        "Brokers limit only the number of all connections, with max.connections.",
        _int("max.connection.creation.rate", INT_MAX, low=0, dynamic=True),
        _int("max.connections.per.ip", INT_MAX, low=0, dynamic=True),
        _text("max.connections.per.ip.overrides", "string", "", dynamic=True),
    ),
    _obeyed(
        "A client that has rested may use its quota of one window less than this number at once.",
        _int("quota.window.num", 11, low=1, default="2"),
    ),
    _obeyed("The length of such a window.", _int("quota.window.size.seconds", 1, low=1)),
    *_refused(
        "Quotas are set with `barnabas quota` or AlterClientQuotas.",
        _text("client.quota.callback.class", "class"),
        _long("quota.consumer.default", LONG_MAX, removed=True),
        _long("quota.producer.default", LONG_MAX, removed=True),
    ),
    *_refused(
        "Brokers cannot run Java classes that check or supply values.",
        _text("alter.config.policy.class.name", "class"),
        _text("config.providers", "list", "", dynamic=True),
        _text("create.topic.policy.class.name", "class"),
    ),
    *_refused(
        "There is no tiered storage, so all records stay on the disks of the brokers.",
        _flag("remote.log.storage.system.enable", "false"),
    ),
    *_refused(
        "Each broker has one data directory, and `barnabas broker decommission` empties it.",
        _text("cordoned.log.dirs", "list", "", dynamic=True),
    ),
    *_refused(
        "Brokers always compact the topics whose cleanup.policy asks for it.", _flag("log.cleaner.enable", "true")
    ),
    *_refused(
        "Controllers keep their log until a snapshot replaces it, whatever its age and size.",
        _long("metadata.max.retention.bytes", 104_857_600),
        _long("metadata.max.retention.ms", 604_800_000),
    ),
    *_refused(
        "`barnabas controller add` makes a controller a voter, and data cannot come from ZooKeeper.",
        _flag("controller.quorum.auto.join.enable", "false"),
        _flag("zookeeper.metadata.migration.enable", "false", removed=True),
    ),
    *_refused(
        "The assignors are uniform and range, and uniform is the default.",
        _text(
            "group.consumer.assignors",
            "list",
            "uniform,range",
            off=(
                "org.apache.kafka.coordinator.group.assignor.UniformAssignor,"
                "org.apache.kafka.coordinator.group.assignor.RangeAssignor",
            ),
        ),
    ),
    *_refused(
        "Groups can always change their protocol, in both directions.",
        _text("group.consumer.migration.policy", "string", "bidirectional"),
    ),
)

_HARMLESS = (
    *_harmless(
        "No effect: a coordinator keeps an exact deadline for each transaction, and holds a request that comes early.",
        _int("add.partitions.to.txn.retry.backoff.max.ms", 100, low=0),
        _int("add.partitions.to.txn.retry.backoff.ms", 20, low=1),
        _int("transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000, low=1),
        _int("transaction.remove.expired.transaction.cleanup.interval.ms", 3_600_000, low=1),
    ),
    *_harmless(
        "No effect: __transaction_state is loaded in small pieces, and has the cluster's min.insync.replicas.",
        _int("transaction.state.log.load.buffer.size", 5_242_880, low=1),
        _int("transaction.state.log.min.isr", 2, low=1),
    ),
    *_harmless(
        "No effect: every transaction is verified, and there is no two-phase commit.",
        _flag("transaction.partition.verification.enable", "true", dynamic=True),
        _flag("transaction.two.phase.commit.enable", "false"),
    ),
    *_harmless(
        "No effect: there are no share groups.",
        _flag("errors.deadletterqueue.auto.create.topics.enable", "false", dynamic=True),
        _text("errors.deadletterqueue.topic.name.prefix", "string", "dlq.", dynamic=True),
        _int("group.share.assignment.interval.ms", 1000, low=0, dynamic=True),
        _flag("group.share.assignor.offload.enable", "true", dynamic=True, internal=True),
        _text("group.share.assignors", "list", "simple"),
        _int("group.share.delivery.count.limit", 5, low=2, high=10),
        _text(
            "group.share.dlq.manager.class.name",
            "string",
            "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager",
            internal=True,
        ),
        _flag("group.share.enable", "false", removed=True),
        _int("group.share.heartbeat.interval.ms", 5000, low=1),
        _int("group.share.initialize.retry.interval.ms", 30_000, low=1, internal=True),
        _int("group.share.max.assignment.interval.ms", 15_000, low=0),
        _int("group.share.max.delivery.count.limit", 10, low=5, high=25),
        _short("group.share.max.groups", 10, removed=True),
        _int("group.share.max.heartbeat.interval.ms", 15_000, low=1),
        _int("group.share.max.partition.max.record.locks", 4000, low=2000, high=10_000),
        _int("group.share.max.record.lock.duration.ms", 60_000, low=30_000, high=3_600_000),
        _int("group.share.max.session.timeout.ms", 60_000, low=1),
        _int("group.share.max.share.sessions", 2000, low=1),
        _int("group.share.max.size", 200, low=1, high=1000),
        _int("group.share.min.assignment.interval.ms", 0, low=0),
        _int("group.share.min.delivery.count.limit", 2, low=2, high=5),
        _int("group.share.min.heartbeat.interval.ms", 5000, low=1),
        _int("group.share.min.partition.max.record.locks", 100, low=100, high=2000),
        _int("group.share.min.record.lock.duration.ms", 15_000, low=1000, high=30_000),
        _int("group.share.min.session.timeout.ms", 45_000, low=1),
        _int("group.share.partition.max.record.locks", 2000, low=100, high=10_000),
        _text(
            "group.share.persister.class.name",
            "string",
            "org.apache.kafka.server.share.persister.DefaultStatePersister",
            internal=True,
        ),
        _int("group.share.record.lock.duration.ms", 30_000, low=1000, high=3_600_000),
        _int("group.share.session.timeout.ms", 45_000, low=1),
        _int("share.coordinator.append.linger.ms", -1, low=-1),
        _int("share.coordinator.cached.buffer.max.bytes", 1_048_588, low=524_288, dynamic=True),
        _int("share.coordinator.cold.partition.snapshot.interval.ms", 300_000, low=1, internal=True),
        _int("share.coordinator.load.buffer.size", 5_242_880, low=1),
        _int("share.coordinator.snapshot.update.records.per.snapshot", 500, low=0, high=500),
        _int("share.coordinator.state.topic.compression.codec", 0),
        _short("share.coordinator.state.topic.min.isr", 2, low=1),
        _int("share.coordinator.state.topic.num.partitions", 50, low=1),
        _int("share.coordinator.state.topic.prune.interval.ms", 300_000, low=1, internal=True),
        _short("share.coordinator.state.topic.replication.factor", 3, low=1),
        _int("share.coordinator.state.topic.segment.bytes", 104_857_600, low=1),
        _int("share.coordinator.threads", 1, low=1),
        _int("share.coordinator.write.timeout.ms", 5000, low=1),
        _int("share.fetch.purgatory.purge.interval.requests", 1000),
    ),
    *_harmless(
        "No effect: there are no streams groups.",
        _long("group.streams.acceptable.recovery.lag", 10_000, low=0, internal=True),
        _int("group.streams.assignment.interval.ms", 1000, low=0, dynamic=True),
        _flag("group.streams.assignor.offload.enable", "true", dynamic=True, internal=True),
        _text("group.streams.assignors", "list", "sticky"),
        _int("group.streams.heartbeat.interval.ms", 5000, low=1),
        _int("group.streams.initial.rebalance.delay.ms", 3000, low=0),
        _int("group.streams.max.assignment.interval.ms", 15_000, low=0),
        _int("group.streams.max.heartbeat.interval.ms", 15_000, low=1),
        _int("group.streams.max.session.timeout.ms", 60_000, low=1),
        _int("group.streams.max.size", INT_MAX, low=1),
        _int("group.streams.max.standby.replicas", 2, low=0),
        _int("group.streams.max.warmup.replicas", 20, low=0, internal=True),
        _int("group.streams.min.assignment.interval.ms", 0, low=0),
        _int("group.streams.min.heartbeat.interval.ms", 5000, low=1),
        _int("group.streams.min.session.timeout.ms", 45_000, low=1),
        _int("group.streams.min.task.offset.interval.ms", 15_000, low=1, internal=True),
        _int("group.streams.num.standby.replicas", 0, low=0),
        _int("group.streams.num.warmup.replicas", 2, low=0, internal=True),
        _text("group.streams.rack.aware.assignment.tags", "list", ""),
        _int("group.streams.session.timeout.ms", 45_000, low=1),
        _int("group.streams.task.offset.interval.ms", 60_000, low=1, internal=True),
        _text("group.streams.topology.description.plugin.class", "class"),
    ),
    *_harmless(
        "No effect: there is no tiered storage.",
        _flag("follower.fetch.last.tiered.offset.enable", "false", dynamic=True),
        _int("remote.fetch.max.wait.ms", 500, low=1, dynamic=True),
        _long("remote.list.offsets.request.timeout.ms", 30_000, low=1, dynamic=True),
        _long("remote.log.index.file.cache.total.size.bytes", 1_073_741_824, low=1, dynamic=True),
        _long("remote.log.index.file.cache.ttl.ms", 900_000, low=-1, internal=True),
        _int("remote.log.manager.copier.thread.pool.size", 10, low=1, dynamic=True),
        _long("remote.log.manager.copy.max.bytes.per.second", LONG_MAX, low=1, dynamic=True),
        _int("remote.log.manager.copy.quota.window.num", 11, low=1),
        _int("remote.log.manager.copy.quota.window.size.seconds", 1, low=1),
        _int("remote.log.manager.expiration.thread.pool.size", 10, low=1, dynamic=True),
        _long("remote.log.manager.fetch.max.bytes.per.second", LONG_MAX, low=1, dynamic=True),
        _int("remote.log.manager.fetch.quota.window.num", 11, low=1),
        _int("remote.log.manager.fetch.quota.window.size.seconds", 1, low=1),
        _int("remote.log.manager.follower.thread.pool.size", 2, low=1, dynamic=True),
        _long("remote.log.manager.task.interval.ms", 30_000, low=1),
        _long("remote.log.manager.task.retry.backoff.max.ms", 30_000, low=1, internal=True),
        _long("remote.log.manager.task.retry.backoff.ms", 500, low=1, internal=True),
        _text("remote.log.manager.task.retry.jitter", "double", "0.2", internal=True),
        _int("remote.log.manager.thread.pool.size", 2, low=1),
        _int("remote.log.metadata.custom.metadata.max.bytes", 128, low=0),
        _text(
            "remote.log.metadata.manager.class.name",
            "string",
            "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager",
        ),
        _text("remote.log.metadata.manager.class.path", "string"),
        _text("remote.log.metadata.manager.impl.prefix", "string", "rlmm.config."),
        _text("remote.log.metadata.manager.listener.name", "string"),
        _int("remote.log.reader.max.pending.tasks", 100, low=1),
        _int("remote.log.reader.threads", 10, low=1, dynamic=True),
        _text("remote.log.storage.manager.class.name", "string"),
        _text("remote.log.storage.manager.class.path", "string"),
        _text("remote.log.storage.manager.impl.prefix", "string", "rsm.config."),
    ),
    *_harmless(
        "No effect: there is no ZooKeeper.",
        _flag("broker.id.generation.enable", "true", removed=True),
        _text("password.encoder.cipher.algorithm", "string", "AES/CBC/PKCS5Padding", removed=True),
        _int("password.encoder.iterations", 4096, removed=True),
        _int("password.encoder.key.length", 128, removed=True),
        _text("password.encoder.keyfactory.algorithm", "string", removed=True),
        _text("password.encoder.old.secret", "password", removed=True),
        _text("password.encoder.secret", "password", removed=True),
        _int("reserved.broker.max.id", 1000, removed=True),
        _text("zookeeper.clientCnxnSocket", "string", removed=True),
        _int("zookeeper.connection.timeout.ms", removed=True),
        _int("zookeeper.max.in.flight.requests", 10, removed=True),
        _int("zookeeper.metadata.migration.min.batch.size", 200, removed=True),
        _int("zookeeper.session.timeout.ms", 18_000, removed=True),
        _int("zookeeper.sync.time.ms", 2000, removed=True),
    ),
    *_harmless(
        "No effect: there are no reporters of metrics, and no JMX.",
        _flag("auto.include.jmx.reporter", "true", removed=True),
        _long("controller.performance.always.log.threshold.ms", 2000, low=0, internal=True),
        _long("controller.performance.sample.period.ms", 60_000, low=100, internal=True),
        _int("kafka.metrics.polling.interval.secs", 10, low=1),
        _text("kafka.metrics.reporters", "list", ""),
        _text("metric.reporters", "list", "org.apache.kafka.common.metrics.JmxReporter", dynamic=True),
        _int("metrics.num.samples", 2, low=1),
        _text("metrics.recording.level", "string", "INFO"),
        _long("metrics.sample.window.ms", 30_000, low=1),
        _int("telemetry.max.bytes", 1_048_576, low=1),
    ),
    *_harmless(
        "No effect: a node has no pools of threads.",
        _int("background.threads", 10, low=1, dynamic=True),
        _int("group.coordinator.background.threads", 2, low=1),
        _int("group.coordinator.threads", 4, low=1),
        _int("log.cleaner.threads", 1, low=1, dynamic=True),
        _int("num.io.threads", 8, low=1, dynamic=True),
        _int("num.network.threads", 3, low=1, dynamic=True),
        _int("num.recovery.threads.per.data.dir", 2, low=1, dynamic=True),
        _int("num.replica.alter.log.dirs.threads"),
        _int("num.replica.fetchers", 1, low=1, dynamic=True),
        _int("queued.max.requests", 500, low=1),
    ),
    *_harmless(
        "No effect: only the quotas of clients have windows.",
        _int("alter.log.dirs.replication.quota.window.num", 11, low=1),
        _int("alter.log.dirs.replication.quota.window.size.seconds", 1, low=1),
        _int("controller.quota.window.num", 11, low=1),
        _int("controller.quota.window.size.seconds", 1, low=1),
        _int("replication.quota.window.num", 11, low=1),
        _int("replication.quota.window.size.seconds", 1, low=1),
    ),
    *_harmless(
        "No effect: [timing] in the cluster file has the timeouts between nodes.",
        _int("broker.heartbeat.interval.ms", 2000),
        _int("controller.quorum.append.linger.ms", 25, low=0),
        _int("controller.quorum.election.backoff.max.ms", 1000, low=0),
        _int("controller.quorum.election.timeout.ms", 1000, low=0),
        _int("controller.quorum.fetch.timeout.ms", 2000, low=0),
        _int("controller.quorum.request.timeout.ms", 2000, low=0),
        _int("controller.quorum.retry.backoff.ms", 20, low=0),
        _int("controller.socket.timeout.ms", 30_000),
        _int("initial.broker.registration.timeout.ms", 60_000),
        _int("replica.fetch.backoff.ms", 1000, low=0),
        _int("replica.fetch.wait.max.ms", 500),
        _int("replica.socket.timeout.ms", 30_000),
        _int("request.timeout.ms", 30_000),
        _long("server.max.startup.time.ms", LONG_MAX, low=0, internal=True),
        _long("socket.connection.setup.timeout.max.ms", 30_000),
        _long("socket.connection.setup.timeout.ms", 10_000),
    ),
    *_harmless(
        "No effect: nodes choose the sizes of their buffers and fetches by themselves.",
        _int("controller.quorum.fetch.max.bytes", 1_048_576, low=1),
        _int("controller.quorum.fetch.snapshot.max.bytes", 1_048_576, low=1),
        _int("group.coordinator.cached.buffer.max.bytes", 1_048_588, low=524_288, dynamic=True),
        _text("log.cleaner.io.buffer.load.factor", "double", "0.9", dynamic=True),
        _int("log.cleaner.io.buffer.size", 524_288, low=0, dynamic=True),
        _int("offsets.load.buffer.size", 5_242_880, low=1),
        _int("replica.fetch.max.bytes", 1_048_576, low=0),
        _int("replica.fetch.min.bytes", 1),
        _int("replica.fetch.response.max.bytes", 10_485_760, low=0),
        _int("replica.socket.receive.buffer.bytes", 65_536),
        _int("socket.listen.backlog.size", 50, low=1),
        _int("socket.receive.buffer.bytes", 102_400),
        _int("socket.send.buffer.bytes", 102_400),
    ),
    *_harmless(
        "No effect: brokers do this work when it is due, at their own pace.",
        _int("delete.records.purgatory.purge.interval.requests", 1),
        _int("fetch.purgatory.purge.interval.requests", 1000),
        _flag("group.consumer.assignor.offload.enable", "true", dynamic=True, internal=True),
        _int("group.consumer.max.assignment.interval.ms", 15_000, low=0),
        _int("group.consumer.min.assignment.interval.ms", 0, low=0),
        _int("group.consumer.regex.refresh.interval.ms", 600_000, low=10_000, internal=True),
        _int("group.coordinator.append.linger.ms", -1, low=-1),
        _long("log.cleaner.backoff.ms", 15_000, low=0, dynamic=True),
        _text("log.cleaner.io.max.bytes.per.second", "double", "1.7976931348623157E308", dynamic=True),
        _int("log.flush.offset.checkpoint.interval.ms", 60_000, low=0),
        _int("log.flush.start.offset.checkpoint.interval.ms", 60_000, low=0),
        _long("log.initial.task.delay.ms", 30_000, low=0, internal=True),
        _long("offsets.retention.check.interval.ms", 600_000, low=1),
        _int("producer.id.expiration.check.interval.ms", 600_000, low=1, internal=True),
        _int("producer.purgatory.purge.interval.requests", 1000),
        _long("replica.high.watermark.checkpoint.interval.ms", 5000),
        _long("unclean.leader.election.interval.ms", 300_000, low=1, internal=True),
    ),
    *_harmless(
        "No effect: the config durability decides when records are flushed.",
        _long("log.flush.scheduler.interval.ms", LONG_MAX),
    ),
    *_harmless(
        "No effect: nodes manage their files by themselves.",
        _long("internal.metadata.delete.delay.millis", 60_000, internal=True),
        _int("internal.metadata.log.segment.bytes", internal=True),
        _int("internal.metadata.max.batch.size.in.bytes", 8_388_608, internal=True),
        _long("log.dir.failure.timeout.ms", 30_000, low=1),
        _int("log.roll.jitter.hours", 0, low=0),
        _long("metadata.log.max.record.bytes.between.snapshots", 20_971_520, low=1),
        _long("metadata.log.max.snapshot.interval.ms", 3_600_000, low=0),
        _int("metadata.log.segment.bytes", 1_073_741_824, low=8_388_608),
        _int("metadata.log.segment.min.bytes", 8_388_608, removed=True),
        _long("metadata.log.segment.ms", 604_800_000),
        _int("metadata.max.idle.interval.ms", 500, low=0),
        _int("offsets.topic.compression.codec", 0),
    ),
    *_harmless(
        "No effect: these are bounds for the configs of single groups, and groups have none.",
        _int("group.consumer.max.heartbeat.interval.ms", 15_000, low=1),
        _int("group.consumer.max.session.timeout.ms", 60_000, low=1),
        _int("group.consumer.min.heartbeat.interval.ms", 5000, low=1),
        _int("group.consumer.min.session.timeout.ms", 45_000, low=1),
    ),
    *_harmless(
        "No effect: a commit is answered when all in-sync replicas have it.",
        _short("offsets.commit.required.acks", -1, removed=True),
        _int("offsets.commit.timeout.ms", 5000, low=1),
    ),
    *_harmless(
        "No effect: a broker that is asked to stop always hands over its partitions first.",
        _flag("controlled.shutdown.enable", "true"),
        _int("controlled.shutdown.max.retries", 3, removed=True),
        _long("controlled.shutdown.retry.backoff.ms", 5000, removed=True),
    ),
    *_harmless(
        "No effect: consumers always read from the leader, and without a fetch session.",
        _int("max.incremental.fetch.session.cache.slots", 1000, low=0),
        _text("replica.selector.class", "string"),
    ),
    *_harmless(
        "No effect: the cluster level decides the formats and features.",
        _flag("eligible.leader.replicas.enable", "false", removed=True),
        _flag("group.coordinator.new.enable", "false", removed=True),
        _text("inter.broker.protocol.version", "string", "3.9-IV0", removed=True),
        _flag("log.message.downconversion.enable", "true", removed=True),
        _text("log.message.format.version", "string", "3.0-IV1", removed=True),
        _flag("unstable.api.versions.enable", "false", internal=True),
        _flag("unstable.feature.versions.enable", "false", internal=True),
    ),
    *_harmless(
        "No effect: each listener opens when its broker has the metadata, with the users and ACLs.",
        _text("early.start.listeners", "list"),
    ),
    *_harmless(
        "No effect: the config follower.replication.throttled.rate limits moves.",
        _long("leader.replication.throttled.rate", LONG_MAX, low=0, dynamic=True),
    ),
    *_harmless(
        "No effect: a broker has one data directory.",
        _long("replica.alter.log.dirs.io.max.bytes.per.second", LONG_MAX, low=0, dynamic=True),
    ),
)

TABLE: dict[str, Row] = {
    row.name: row
    for row in (*_OBEYED, *map(_topic_default, TOPIC_NAMES), *_OF_NODES, *_OF_LISTENERS, *_REFUSED, *_HARMLESS)
}


def row_of(name: str) -> Row | None:
    """Return the row of a config, which may have the prefix of a listener. None: Kafka has no such config."""
    if name.startswith("listener.name."):
        doc = "A listener has its settings in [[node.listener]], and shares the limits of its node."
        return next(_refused(doc, _text(name, "string")))
    return TABLE.get(name)
