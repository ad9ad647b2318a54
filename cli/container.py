"""`container`: one broker that the variables of Kafka's container images configure."""

import argparse
import os
from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING

from .common.arguments import Commands, WrongUsage, add_data, data_of
from .common.log_format import add_log_format, json_log
from .common.output import say
from .nodes import run_in_foreground

if TYPE_CHECKING:
    from ..cluster.config.settings import ClusterConfig

METRICS = "BARNABAS_METRICS"


def register(commands: Commands) -> None:
    container = commands.add_parser(
        "container",
        help="run one broker that KAFKA_ variables configure, as Kafka's images do",
        examples="""
            barnabas container --data /var/lib/barnabas
        """,
        notes="It reads the variables of the images of Apache, Confluent, Bitnami and Wurstmeister, such as\n"
        "KAFKA_LISTENERS or KAFKA_CFG_LOG_DIRS, and names those without an effect. By default it listens\n"
        "at port 9092 of all interfaces, without authentication; the usual variables turn on TLS and SASL.\n"
        "With SCHEMA_REGISTRY_LISTENERS or SCHEMA_REGISTRY_HOST_NAME, a schema registry runs beside the broker.",
    )
    add_data(container)
    container.add_argument(
        "--metrics",
        metavar="[HOST:]PORT",
        help=f"serve metrics and health checks; without a host at all interfaces (default: ${METRICS})",
    )
    add_log_format(container)
    container.set_defaults(run=run_container)


def run_container(arguments: argparse.Namespace) -> int:
    from ..cluster.launch.companion import companion
    from ..cluster.launch.container_data import container_service, mounted_volume, prepare_broker
    from ..cluster.launch.registry_environment import read_registry
    from .common.kafka_ports import with_protocol

    service = container_service(os.environ)
    registry = read_registry(os.environ, service.listeners)
    service = service._replace(config=_with_metrics(service.config, arguments.metrics or os.environ.get(METRICS)))
    log = json_log(arguments, service.config.nodes[0].id)
    warn = say if log is None else log.text
    if unused := sorted([*service.ignored, *service.harmless, *registry.harmless]):
        warn(f"these settings have no effect: {', '.join(unused)}")
    for sentence in service.closed:
        warn(sentence)
    if service.zookeeper:
        warn("this broker is a cluster of its own: it does not use ZooKeeper, and knows no other broker")
    service = service._replace(log_dir=service.log_dir or mounted_volume(os.environ))
    formatted = prepare_broker(service, data_of(arguments), warn, registry.http)
    [node] = formatted.config.brokers
    print(f"node {node.id} has its data in {formatted.config.data_of(node)}")
    for listener in service.listeners:
        print(f"listener {listener.name} at {listener.address}, advertised as {with_protocol(listener)}", flush=True)
    if node.metrics is not None:
        print(f"metrics and health checks at {node.metrics}", flush=True)
    beside = formatted.config.registry
    if beside is not None:
        print(f"node {beside.id} is a schema registry at {beside.http}", flush=True)
    with nullcontext() if beside is None else companion(formatted, beside.id, partial(print, flush=True)):
        return run_in_foreground(formatted, node.id, service.users, json_log(arguments, node.id))


def _with_metrics(config: "ClusterConfig", given: str | None) -> "ClusterConfig":
    from msgspec.structs import replace

    from ..cluster.config.addresses import parse_address
    from ..transport.endpoints import EVERY_INTERFACE

    if not given:
        return config
    at = parse_address(f"{EVERY_INTERFACE}:{given}" if given.isdecimal() else given)
    if at is None or not at.port:
        raise WrongUsage(
            f"the address for metrics is {given!r}, expected PORT or HOST:PORT with a port from 1 to 65535"
        )
    return replace(config, nodes=(replace(config.nodes[0], metrics=at.plain),))
