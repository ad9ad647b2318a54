"""The options of `bench`."""

from ..common.arguments import Commands, add_json, positive, seconds, whole
from . import on_demand

WRITERS = ("barnabas", "confluent-kafka", "kafka-python", "aiokafka")
"""The same names as in `bench.failover`. Importing that module only for the help would make every command slower."""

OPERATIONS = ("compaction", "group-describe", "group-join", "producers", "topic-deletion")
"""The same names as in `bench.growth`."""


def register(commands: Commands) -> None:
    verbs = commands.add_group(
        "bench", help="measure failover, start, idle cost, throughput, latency, groups, scale, moves and the registry"
    )
    _add_failover(verbs)
    _add_start(verbs)
    _add_idle(verbs)
    _add_loads(verbs)
    _add_speed(verbs)
    _add_kafka(verbs)
    _add_comparisons(verbs)
    _add_secure(verbs)
    _add_metrics(verbs)
    _add_group(verbs)
    _add_scale(verbs)
    _add_growth(verbs)
    _add_moves(verbs)
    _add_registry(verbs)
    for verb in verbs.choices.values():
        add_json(verb)


def _add_failover(verbs: Commands) -> None:
    failover = verbs.add_parser(
        "failover",
        help="kill leaders under load, and measure how long writes stop",
        examples="""
            barnabas bench failover --kills 20
            barnabas bench failover --signal STOP --for 10 --kills 4     paused, not killed
            barnabas bench failover --client confluent-kafka --rest 12   through the Kafka port
        """,
    )
    failover.add_argument(
        "--client", choices=WRITERS, default=WRITERS[0], help="the client that writes (default: barnabas)"
    )
    failover.add_argument(
        "--rest", type=seconds, default=0.0, metavar="SECONDS", help="seconds of rest before the next kill (default: 0)"
    )
    failover.add_argument("--kills", type=positive, default=20, metavar="N", help="default: 20")
    failover.add_argument("--signal", choices=("KILL", "STOP"), default="KILL", help="default: KILL")
    failover.add_argument(
        "--for", dest="pause", type=seconds, default=10.0, metavar="SECONDS", help="how long STOP lasts (default: 10)"
    )
    failover.set_defaults(run=on_demand(".bench.failover", "run"))


def _add_start(verbs: Commands) -> None:
    start = verbs.add_parser(
        "start",
        help="measure `up --detach` plus one write by a fresh `produce`",
        examples="""
            barnabas bench start --times 10
        """,
    )
    start.add_argument("--times", type=positive, default=10, metavar="N", help="default: 10")
    start.set_defaults(run=on_demand(".bench.start", "run_start"))


def _add_idle(verbs: Commands) -> None:
    idle = verbs.add_parser(
        "idle",
        help="measure processor time, memory and a single write of an idle cluster",
        examples="""
            barnabas bench idle --seconds 60
        """,
    )
    idle.add_argument("--seconds", type=seconds, default=60.0, metavar="S", help="default: 60")
    idle.set_defaults(run=on_demand(".bench.start", "run_idle"))


def _add_loads(verbs: Commands) -> None:
    produce = verbs.add_parser(
        "produce",
        help="measure how many records one producer process writes, acks=all",
        examples="""
            barnabas bench produce
            barnabas bench produce --size 1000 --durability os --json
        """,
    )
    produce.add_argument("--one-by-one", action="store_true", help="use send instead of send_many")
    consume = verbs.add_parser(
        "consume",
        help="measure how many records one consumer process reads",
        examples="""
            barnabas bench consume --size 1000
        """,
    )
    latency = verbs.add_parser(
        "latency",
        help="measure the latency of writes at a given rate (open loop)",
        examples="""
            barnabas bench latency --rate 50000 --partitions 100
        """,
    )
    latency.add_argument(
        "--rate", type=positive, default=10_000, metavar="N", help="records per second (default: 10000)"
    )
    for what, verb in (("produce", produce), ("consume", consume), ("latency", latency)):
        verb.add_argument(
            "--seconds", type=seconds, default=30.0, metavar="S", help="seconds without warm-up (default: 30)"
        )
        verb.add_argument("--size", type=positive, default=100, metavar="BYTES", help="size of a value (default: 100)")
        verb.add_argument("--keys", type=positive, default=1000, metavar="N", help="number of keys (default: 1000)")
        verb.add_argument("--partitions", type=positive, default=6, metavar="N", help="default: 6")
        verb.add_argument("--durability", choices=("fsync", "os"), default="fsync", help="default: fsync")
        verb.add_argument(
            "--compression", choices=("none", "gzip", "snappy", "lz4", "zstd"), default="none", help="default: none"
        )
        verb.set_defaults(
            run=on_demand(".bench.latency", "run") if what == "latency" else on_demand(".bench.throughput", "run"),
            what=what,
        )


def _add_speed(verbs: Commands) -> None:
    speed = verbs.add_parser(
        "speed",
        help="measure throughput, latency, start and idle, in ten minutes",
        examples="""
            barnabas bench speed
            barnabas bench speed --seconds 5     a first impression
        """,
    )
    speed.add_argument("--seconds", type=seconds, default=30.0, metavar="S", help="seconds for each line (default: 30)")
    speed.set_defaults(run=on_demand(".bench.speed", "run"))


def _add_kafka(verbs: Commands) -> None:
    kafka = verbs.add_parser(
        "kafka",
        help="measure what confluent-kafka writes and reads through the Kafka port, acks=all",
        examples="""
            barnabas bench kafka
            barnabas bench kafka --brokers 127.0.0.1:9092     another broker, for comparison
        """,
    )
    kafka.add_argument(
        "--seconds", type=seconds, default=20.0, metavar="S", help="seconds without warm-up (default: 20)"
    )
    kafka.add_argument("--size", type=positive, default=100, metavar="BYTES", help="size of a value (default: 100)")
    kafka.add_argument("--partitions", type=positive, default=6, metavar="N", help="default: 6")
    kafka.add_argument("--linger-ms", type=positive, default=5, metavar="MS", help="default: 5")
    kafka.add_argument("--brokers", metavar="HOST:PORT,...", help="default: a cluster of three brokers, made for this")
    kafka.set_defaults(run=on_demand("bench", "run_kafka"))


def _add_comparisons(verbs: Commands) -> None:
    versus = verbs.add_parser(
        "versus",
        help="compare with Apache Kafka on this machine, which needs confluent-kafka, Java and Maven",
        examples="""
            barnabas bench versus --json
            barnabas bench versus --traffic --durability os   the traffic of applications, against Kafka's defaults
            barnabas bench versus --rounds 1 --warm-up 10     a trial: Kafka stays cold and slow
        """,
    )
    transaction = verbs.add_parser(
        "transaction",
        help="compare the latency and the throughput of transactions with those of Apache Kafka",
        examples="""
            barnabas bench transaction --json
            barnabas bench transaction --rounds 1 --warm-up 10     a trial: Kafka stays cold and slow
        """,
    )
    for verb in (versus, transaction):
        verb.add_argument("--rounds", type=positive, default=5, metavar="N", help="default: 5")
        verb.add_argument("--seconds", type=seconds, default=5.0, metavar="S", help="of each measurement (default: 5)")
        verb.add_argument(
            "--warm-up",
            type=seconds,
            metavar="S",
            help="load the JVMs for at least this time (default: until three passes in a row show no gain)",
        )
    versus.add_argument("--traffic", action="store_true", help="measure only JSON events: four shapes and a consumer")
    versus.add_argument("--durability", choices=("os", "fsync"), help="measure only this one (default: both)")
    versus.set_defaults(run=on_demand("bench", "run_versus"))
    transaction.set_defaults(run=on_demand("bench", "run_transaction"))


def _add_secure(verbs: Commands) -> None:
    secure = verbs.add_parser(
        "secure",
        help="compare the start and the throughput of a secure cluster with those of an open one",
        examples="""
            barnabas bench secure
            barnabas bench secure --size 1000 --json
        """,
    )
    secure.add_argument("--rounds", type=positive, default=5, metavar="N", help="default: 5")
    secure.add_argument("--seconds", type=seconds, default=5.0, metavar="S", help="of each write (default: 5)")
    secure.add_argument("--size", type=positive, default=100, metavar="BYTES", help="size of a value (default: 100)")
    secure.set_defaults(run=on_demand("bench", "run_secure"))


def _add_metrics(verbs: Commands) -> None:
    metrics = verbs.add_parser(
        "metrics",
        help="measure what a scrape of /metrics costs a broker with many partitions",
        examples="""
            barnabas bench metrics
            barnabas bench metrics --topics 1000 --json
        """,
    )
    metrics.add_argument("--partitions", type=positive, default=1000, metavar="N", help="in all (default: 1000)")
    metrics.add_argument("--topics", type=positive, default=10, metavar="N", help="that share them (default: 10)")
    metrics.add_argument("--seconds", type=seconds, default=20.0, metavar="S", help="of scrapes (default: 20)")
    metrics.set_defaults(run=on_demand(".bench.metrics", "run"))


def _add_group(verbs: Commands) -> None:
    group = verbs.add_parser(
        "group",
        help="measure how fast a consumer group is stable after start, joins and deaths",
        examples="""
            barnabas bench group
            barnabas bench group --members 10 --partitions 900 --json
            barnabas bench group --churn 120                kill, pause and add members, and check the group
        """,
    )
    group.add_argument("--members", type=positive, default=10, metavar="N", help="members that join (default: 10)")
    group.add_argument(
        "--partitions", type=positive, default=900, metavar="N", help="partitions that they share (default: 900)"
    )
    group.add_argument("--times", type=positive, default=5, metavar="N", help="kills of each kind (default: 5)")
    group.add_argument("--churn", type=seconds, default=0.0, metavar="SECONDS", help="see the examples")
    group.add_argument(
        "--seed", type=whole, default=1, metavar="N", help="seed that chooses the faults of --churn (default: 1)"
    )
    group.set_defaults(run=on_demand(".bench.groups", "run"))


def _add_scale(verbs: Commands) -> None:
    scale = verbs.add_parser(
        "scale",
        help="measure start, idle cost and failover with thousands of partitions",
        examples="""
            barnabas bench scale                           5,000 partitions, three replicas each
            barnabas bench scale --partitions 1000 --json
        """,
    )
    scale.add_argument("--partitions", type=positive, default=5_000, metavar="N", help="default: 5000")
    scale.add_argument("--seconds", type=seconds, default=20.0, metavar="S", help="seconds of idleness (default: 20)")
    scale.set_defaults(run=on_demand(".bench.scale", "run"))


def _add_growth(verbs: Commands) -> None:
    growth = verbs.add_parser(
        "growth",
        help="measure how the time of operations grows with the amount of data",
        examples="""
            barnabas bench growth
            barnabas bench growth --operation compaction --largest 10000     one operation, quickly
        """,
    )
    growth.add_argument(
        "--operation",
        dest="operations",
        action="append",
        choices=OPERATIONS,
        metavar="NAME",
        help=f"may be repeated: {', '.join(OPERATIONS)} (default: all)",
    )
    growth.add_argument(
        "--largest", type=positive, metavar="N", help="the largest of three sizes (default: depends on the operation)"
    )
    growth.set_defaults(run=on_demand(".bench.growth", "run"))


def _add_moves(verbs: Commands) -> None:
    moves = verbs.add_parser(
        "moves",
        help="add a broker and decommission another one under load, and count failed writes and moves",
        examples="""
            barnabas bench moves
            barnabas bench moves --partitions 1000 --rate 5000 --size 100
        """,
    )
    moves.add_argument("--partitions", type=positive, default=300, metavar="N", help="default: 300")
    moves.add_argument("--rate", type=positive, default=1_000, metavar="N", help="records per second (default: 1000)")
    moves.add_argument("--size", type=positive, default=1_000, metavar="BYTES", help="size of a value (default: 1000)")
    moves.set_defaults(run=on_demand(".bench.reassignment", "run"))


def _add_registry(verbs: Commands) -> None:
    registry = verbs.add_parser(
        "registry",
        help="measure the start and the look-ups of the schema registry",
        examples="""
            barnabas bench registry
        """,
    )
    registry.add_argument("--schemas", type=positive, default=10_000, metavar="N", help="default: 10000")
    registry.add_argument("--seconds", type=seconds, default=5.0, metavar="S", help="of each look-up (default: 5)")
    registry.add_argument("--times", type=positive, default=5, metavar="N", help="starts of each kind (default: 5)")
    registry.set_defaults(run=on_demand(".bench.registry", "run"))
