"""`container`: one broker that the variables of Kafka's container images configure."""

import argparse
import os
from contextlib import nullcontext
from functools import partial

from .common.arguments import Commands, add_data, data_of
from .common.output import say
from .nodes import run_in_foreground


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
    container.set_defaults(run=run_container)


def run_container(arguments: argparse.Namespace) -> int:
    from ..cluster.launch.companion import companion
    from ..cluster.launch.container_data import container_service, mounted_volume, prepare_broker
    from ..cluster.launch.registry_environment import read_registry
    from .common.kafka_ports import with_protocol

    service = container_service(os.environ)
    registry = read_registry(os.environ, service.listeners)
    if unused := sorted([*service.ignored, *service.harmless, *registry.harmless]):
        say(f"these settings have no effect: {', '.join(unused)}")
    for sentence in service.closed:
        say(sentence)
    if service.zookeeper:
        say("this broker is a cluster of its own: it does not use ZooKeeper, and knows no other broker")
    service = service._replace(log_dir=service.log_dir or mounted_volume(os.environ))
    formatted = prepare_broker(service, data_of(arguments), say, registry.http)
    [node] = formatted.config.brokers
    print(f"node {node.id} has its data in {formatted.config.data_of(node)}")
    for listener in service.listeners:
        print(f"listener {listener.name} at {listener.address}, advertised as {with_protocol(listener)}", flush=True)
    beside = formatted.config.registry
    if beside is not None:
        print(f"node {beside.id} is a schema registry at {beside.http}", flush=True)
    with nullcontext() if beside is None else companion(formatted, beside.id, partial(print, flush=True)):
        return run_in_foreground(formatted, node.id, service.users)
