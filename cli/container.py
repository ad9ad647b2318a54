"""`container`: one node that the variables of Kafka's container images configure."""

import argparse
import os
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from ..cluster.config.addresses import parse_address
from ..cluster.config.settings import KAFKA_PORT, ClusterConfig, ClusterOptions
from ..cluster.directory.secret_files import SecretFiles
from ..cluster.directory.securing import check_switch, make_secrets
from ..transport.endpoints import EVERY_INTERFACE
from .common.arguments import WrongUsage, data_of
from .common.ending_signals import interrupt_on_ending_signals
from .common.kafka_ports import with_protocol
from .common.log_format import json_log
from .common.output import say
from .nodes import run_in_foreground
from .parsers.container import METRICS

if TYPE_CHECKING:
    from ..cluster.container.kafka_environment import Service


def run_container(arguments: argparse.Namespace) -> int:
    from ..cluster.container.container_data import (
        container_service,
        install_secrets,
        is_only_a_registry,
        mounted_volume,
        prepare_broker,
    )
    from ..cluster.container.registry_environment import read_registry
    from ..cluster.launch.companion import companion

    if arguments.make_secrets:
        return _make_secrets(data_of(arguments))
    if is_only_a_registry(os.environ, data_of(arguments)):
        return _run_registry(arguments)
    service = container_service(os.environ)
    registry = read_registry(os.environ, service.listeners, alone=service.alone)
    service = _with_metrics(service, arguments.metrics or os.environ.get(METRICS))
    log = json_log(arguments, service.node_id)
    warn = say if log is None else log.text
    tell = partial(print, flush=True)
    if unused := sorted([*service.ignored, *service.harmless, *registry.harmless]):
        warn(f"these settings have no effect: {', '.join(unused)}")
    for sentence in service.closed:
        warn(sentence)
    if service.zookeeper:
        warn("this broker is a cluster of its own: it does not use ZooKeeper, and knows no other broker")
    service = service._replace(log_dir=service.log_dir or mounted_volume(os.environ))
    install_secrets(service, data_of(arguments))
    with ExitStack() as beside_the_node:
        if service.alone:
            formatted = prepare_broker(service, data_of(arguments), warn, registry.http)
            [node] = formatted.config.brokers
        else:
            from ..cluster.container.container_member import getting_the_vote, native_ports, prepare_member

            interrupt_on_ending_signals()  # it may wait long, and the first process of a container has no defaults
            formatted = prepare_member(service, data_of(arguments), warn)
            node = formatted.config.node(service.node_id)
            tell(native_ports(node, secure=service.config.cluster.secure))
            if node.is_controller:
                beside_the_node.enter_context(getting_the_vote(formatted, node, tell))
        tell(f"node {node.id} has its data in {formatted.config.data_of(node)}")
        for listener in service.listeners:
            tell(f"listener {listener.name} at {listener.address}, advertised as {with_protocol(listener)}")
        if node.metrics is not None:
            tell(f"metrics and health checks at {node.metrics}")
        if (beside := formatted.config.registry) is not None:
            tell(f"node {beside.id} is a schema registry at {beside.http}")
            beside_the_node.enter_context(companion(formatted, beside.id, tell))
        return run_in_foreground(formatted, node.id, service.users, json_log(arguments, node.id))


def _run_registry(arguments: argparse.Namespace) -> int:
    import asyncio

    from ..actors.events.registry import RegistryServing, SchemaOnlyAcceptedHere
    from ..actors.kernel import Event
    from ..cluster.container.registry_service import read_registry_alone
    from ..cluster.node.registry_alone import serve_registry
    from ..cluster.node.registry_libraries import need_libraries
    from ..transport.node_loop import loop_factory

    def emit(event: Event) -> None:
        if log is not None:
            log.event(event)
        elif isinstance(event, SchemaOnlyAcceptedHere):  # no file has the events
            say(f"{event.sentence()}: {event.cause}")
        if isinstance(event, RegistryServing):
            print(f"the registry serves (subjects: {event.subjects}, schemas: {event.schemas})", flush=True)

    listeners, store, cross_origin, like, unused = read_registry_alone(os.environ)
    need_libraries()
    log = json_log(arguments, 0)
    warn = say if log is None else log.text
    if arguments.metrics or os.environ.get(METRICS):
        unused.append("--metrics" if arguments.metrics else METRICS)
    if unused:
        warn(f"these settings have no effect: {', '.join(unused)}")
    if all(
        place.endswith(f":{KAFKA_PORT}") and (at := parse_address(place)) and at.is_loopback for place in store.servers
    ):
        warn("this container starts no broker: to have one beside the registry, set KAFKA_NODE_ID=1")
    places = ", ".join(listener.plain for listener in listeners)
    print(f"a schema registry at {places}, with the topic {store.topic} of {','.join(store.servers)}", flush=True)
    with asyncio.Runner(loop_factory=loop_factory()) as runner:
        runner.run(serve_registry(listeners, store, cross_origin, like, emit, warn))
    return 0


def _make_secrets(data: Path) -> int:
    config = ClusterConfig((), ClusterOptions(data=str(data), secure=True))
    check_switch(config, opening=False)
    make_secrets(config)
    print(f"the secrets are in {SecretFiles(data).directory}: mount them into each container, at $BARNABAS_SECRETS")
    return 0


def _with_metrics(service: "Service", given: str | None) -> "Service":
    if not given:
        return service
    at = parse_address(f"{EVERY_INTERFACE}:{given}" if given.isdecimal() else given)
    if at is None or not at.port:
        raise WrongUsage(
            f"the address for metrics is {given!r}, expected PORT or HOST:PORT with a port from 1 to 65535"
        )
    return service._replace(config=service.config.with_node(replace(service.node, metrics=at.plain)))
