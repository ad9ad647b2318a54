"""The options of `container`."""

from ..common.arguments import Commands, add_data
from ..common.log_format import add_log_format
from . import on_demand

METRICS = "BARNABAS_METRICS"


def register(commands: Commands) -> None:
    container = commands.add_parser(
        "container",
        help="run one broker that KAFKA_ variables configure, as Kafka's images do",
        examples="""
            barnabas container --data /var/lib/barnabas
            barnabas container --make-secrets --data keys     once, for a secure cluster
        """,
        notes="It reads the variables of the images of Apache, Confluent, Bitnami and Wurstmeister, such as\n"
        "KAFKA_LISTENERS or KAFKA_CFG_LOG_DIRS, and names those without an effect. By default it listens\n"
        "at port 9092 of all interfaces, without authentication; the usual variables turn on TLS and SASL.\n"
        "With several KAFKA_CONTROLLER_QUORUM_VOTERS, the containers form one cluster.\n"
        "KAFKA_PROCESS_ROLES may make each of them only a controller, or only a broker.\n"
        "With SCHEMA_REGISTRY_LISTENERS or SCHEMA_REGISTRY_HOST_NAME, a schema registry runs beside the broker.\n"
        "With SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS and no broker config, it is only a registry.",
    )
    add_data(container)
    container.add_argument(
        "--metrics",
        metavar="[HOST:]PORT",
        help=f"serve metrics and health checks; without a host at all interfaces (default: ${METRICS})",
    )
    container.add_argument(
        "--make-secrets", action="store_true", help="create DATA/secrets, for $BARNABAS_SECRETS of all nodes, and end"
    )
    add_log_format(container)
    container.set_defaults(run=on_demand("container", "run_container"))
