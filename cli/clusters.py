"""`up`, `down`, `ps` and `cluster describe`: start, stop and show a cluster."""

import argparse
import itertools
import signal
import sys
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from msgspec.structs import replace

from ..client.errors import BarnabasError, NoBrokers
from ..cluster.config.held_ports import HeldPorts
from ..cluster.config.listeners import open_port_warning
from ..cluster.config.settings import FIRST_USER, ClusterConfig
from ..cluster.config.shipped import CONFIGS
from ..cluster.directory.discovery import existing, find
from ..cluster.directory.layout import ClusterRefused, FormattedCluster, read_formatted
from ..cluster.directory.own_secrets import own_access
from ..cluster.directory.process_registry import failure_of, forget, links_of, living
from ..cluster.directory.registry_status import read_registry_status
from ..cluster.directory.secret_files import SecretFiles
from ..cluster.directory.stored_voters import voter_advice
from ..cluster.workloads.status import read_statuses
from .common import kafka_ports
from .common.arguments import (
    admin_of,
    data_of,
    elsewhere,
    given_data,
    running,
)
from .common.cluster_options import is_shipped, named_config, with_options
from .common.daemon import detach, fork_supervisor, outlive_the_reader
from .common.ending_signals import interrupt_on_ending_signals
from .common.few_replicas import few_replicas, possible_replicas, some
from .common.kafka_ports import port_of, with_protocol
from .common.majority import broker_state, lost_since, warn_if_lost
from .common.output import as_json, counted, say, table

if TYPE_CHECKING:
    from ..client import Admin
    from ..cluster.launch.fork_server import ForkServer
    from ..cluster.launch.startup import Started

SELDOM = 5.0  # seconds between two lines about a start that takes long


def run_up(arguments: argparse.Namespace) -> int:
    with closing(HeldPorts()) as ports:
        return _up(arguments, ports)


def _up(arguments: argparse.Namespace, ports: "HeldPorts") -> int:
    from ..cluster.launch.supervisor import choosing_ports, stop

    if arguments.example:
        print((CONFIGS / "three-brokers.toml").read_text("utf-8"), end="")
        return 0
    if arguments.detach:
        outlive_the_reader()
    began = time.monotonic()
    config = with_options(_chosen_config(arguments), arguments)
    if warning := open_port_warning(config):
        say(warning)
    supervised = any(config.restarts(node) for node in config.nodes)
    ready = -1  # a descriptor that tells a waiting parent process when the cluster is ready; -1: none
    if supervised and arguments.detach:
        code, ready = fork_supervisor()
        if ready == -1:
            return code
    interrupt_on_ending_signals()
    attempts = itertools.count()
    formatted, launcher, started = choosing_ports(
        lambda: _start(config, ports, opening=arguments.secure is False, announce=next(attempts) == 0)
    )
    try:
        gone = {report.node for report in started.ended}
        advice = [sentence for node, sentence in voter_advice(formatted).items() if node not in gone]
        for node in formatted.config.nodes:
            if node.id not in gone:
                place = formatted.registry if node.is_registry else node.address.removeprefix("tcp://")
                print(f"node {node.id}: {' and '.join(node.actors)} at {place}")
        for trouble in (*started.troubles, *advice):
            say(trouble)
        if started.serving:
            _create_topics(formatted)
            print(f"ready after {time.monotonic() - began:.2f} s; bootstrap {formatted.bootstrap}", flush=True)
            for line in kafka_ports.lines(formatted):
                print(line, flush=True)
            if formatted.config.registry is not None and formatted.config.registry.id not in gone:
                print(f"schema registry: {formatted.registry}", flush=True)
            if urls := [f"{url}/metrics" for node, url in formatted.metrics.items() if node not in gone]:
                print("metrics:", *urls, flush=True)
            if formatted.config.cluster.secure:
                _print_security(formatted)
        else:
            say("no broker serves yet: the nodes continue to start; `barnabas down` stops them")
            if config.topics:
                say("no topic was created")
        code = 0 if started.serving else 1
        if arguments.detach and not supervised:
            return code
        return _watch(formatted, launcher, started, ready, code, supervised=supervised)
    except BaseException:  # an interrupt before there was anything to watch, or nobody reads what we say
        stop(formatted.directory)
        raise


def _print_security(formatted: "FormattedCluster") -> None:
    print(f"secure: the first password of the user {FIRST_USER} is in {SecretFiles(formatted.directory).password}")
    print(f"for native clients: `barnabas access export {FIRST_USER}` writes an access file", flush=True)


def _create_topics(formatted: "FormattedCluster") -> None:
    if not formatted.config.topics and not formatted.config.cluster.secure:
        return
    from ..cluster.launch.start_topics import create_in_a_child, has_work

    if not has_work(formatted):
        return
    created = create_in_a_child(formatted)
    for name in created.names:
        print(f"created topic {name}")
    for difference in created.differences:
        say(difference)


def _chosen_config(arguments: argparse.Namespace) -> "ClusterConfig":
    """Return the configuration in CONFIG, else that of the cluster in the data directory, else a new one."""
    stored = read_formatted(data_of(arguments)) if arguments.config is None else None
    if stored is None:
        config = named_config(arguments)
        if data := given_data(arguments):
            config = config.with_data(data)
        if arguments.data is None and is_shipped(arguments.config):
            _refuse_takeover(arguments.config, config)
        return config
    if arguments.brokers not in (None, len(stored.config.brokers)):
        raise ClusterRefused(
            f"--brokers is {arguments.brokers}, but the cluster in {stored.directory} has "
            f"{len(stored.config.brokers)}: leave the option out, or start a new cluster with another --data."
        )
    return replace(stored.asked, topics=())  # a topic that was deleted since stays deleted


def _refuse_takeover(name: str, config: "ClusterConfig") -> None:
    """An example that comes with Barnabas must not write to the topics of another cluster, or change their configs."""
    stored = read_formatted(Path(config.cluster.data))
    if stored is None or stored.config.cluster.name == config.cluster.name:
        return
    if config.client_ids or config.topic_defaults != stored.config.topic_defaults:
        raise ClusterRefused(
            f"{stored.directory} has the cluster {stored.config.cluster.name}, whose topics `{name}` would change: "
            f"give it a directory of its own, with `barnabas up {name} --data {name}-data`."
        )


def _start(
    config: "ClusterConfig", ports: "HeldPorts", *, opening: bool, announce: bool
) -> "tuple[FormattedCluster, ForkServer, Started]":
    """Start the cluster. Return it with its launcher and the state of its nodes. If this raises an exception, no
    process is left.
    """
    from ..cluster.launch.fork_server import ForkServer
    from ..cluster.launch.startup import start
    from ..cluster.launch.supervisor import prepare, start_links

    ports.close()  # those of an attempt that has failed
    formatted = prepare(config, opening=opening, held=ports)
    if announce:
        nodes = counted(len(formatted.config.nodes), "node")
        print(f"starting {nodes} of {config.cluster.name} in {formatted.directory}", flush=True)
    from ..cluster.node.process import run_forked

    launcher = ForkServer(formatted, run_forked)
    try:
        start_links(formatted, launcher)
        started = start(formatted, launcher, say=_Seldom())
    except BaseException:
        launcher.end()
        forget(formatted.directory)
        raise
    return formatted, launcher, started


class _Seldom:
    """Prints the progress of a long start every few seconds."""

    def __init__(self) -> None:
        self._next = time.monotonic() + SELDOM

    def __call__(self, text: str) -> None:
        if time.monotonic() >= self._next:
            self._next = time.monotonic() + SELDOM
            print(text, flush=True)


def _watch(
    formatted: "FormattedCluster",
    launcher: "ForkServer",
    started: "Started",
    ready: int,
    code: int,
    *,
    supervised: bool,
) -> int:
    """Print what happens until Ctrl-C, or until no node is left. `ready` sends `code` to the waiting parent process."""
    from ..cluster.launch.restart_policy import Supervision, record_supervisor
    from ..cluster.launch.supervisor import stop

    write: Callable[[str], None] = _say

    def say(sentence: str) -> None:
        write(sentence)

    watching = Supervision(formatted, launcher, say, started.ended if supervised else ())
    if supervised:
        record_supervisor(formatted.directory)
    try:
        if ready == -1:
            print("Ctrl-C stops it", flush=True)
        else:
            write = detach(formatted, ready, code)
        watching.run()
    except KeyboardInterrupt:
        say("stopping")
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # `down` sends it to a supervisor that is slow to end
    _, stubborn = stop(formatted.directory)
    say("stopped" + "".join(f"; node {process.node} had to be killed" for process in stubborn))
    return 0


def _say(sentence: str) -> None:
    print(sentence, flush=True)


def run_down(arguments: argparse.Namespace) -> int:
    from ..cluster.launch.supervisor import stop

    directory = data_of(arguments)
    formatted = existing(directory) if links_of(directory) else find(directory)  # the proxy outlives killed nodes
    ended, stubborn = stop(formatted.directory)
    for process in stubborn:
        print(f"node {process.node} did not stop in time and was killed", file=sys.stderr)
    print(f"stopped {len(ended)} {'node' if len(ended) == 1 else 'nodes'} in {formatted.directory}")
    return 0


def run_ps(arguments: argparse.Namespace) -> int:
    formatted = existing(data_of(arguments))
    alive = {process.node: process for process in living(formatted.directory)}
    workloads, registry = read_statuses(formatted), read_registry_status(formatted)
    states = {node.id: "dead" if formatted.is_here(node.id) else "elsewhere" for node in formatted.config.nodes}
    states |= {node: process.state() for node, process in alive.items()}
    asked = [node for node in formatted.config.brokers if states[node.id] == "running"]
    full: set[int] = set()
    if asked:
        from ..client import Admin

        with Admin([node.address for node in asked], access=own_access(formatted)) as admin:
            full = _full(admin, [node.id for node in asked])
    advice = voter_advice(formatted)
    rows = []
    for node in formatted.config.nodes:
        process = alive.get(node.id)
        rows.append(
            {
                "node": node.id,
                "pid": None if process is None else process.pid,
                "state": states[node.id],
                "actors": list(node.actors),
                "address": node.address.removeprefix("tcp://"),
                "kafka": node.kafka_advertised,
                "data": str(formatted.config.data_of(node)),
                "reason": failure_of(formatted.directory, node.id) if process is None else None,
                **({"workload": workloads.get(node.id)} if node.has_workload else {}),
                **({"registry": None if process is None else registry} if node.is_registry else {}),
                **({"metrics": formatted.metrics[node.id]} if node.metrics else {}),
                **({"advice": advice[node.id]} if node.id in advice else {}),
                "disk_full": node.id in full,
                "cluster": formatted.config.cluster.name,
                "listeners": [port_of(formatted, each)._asdict() for each in formatted.listeners_of(node)],
            }
        )
    if arguments.json:
        as_json(rows)
        return 0
    table(
        ("NODE", "PID", "STATE", "ACTORS", "ADDRESS", "KAFKA", "DATA"),
        [
            (
                row["node"],
                row["pid"] or "-",
                "disk full" if row["disk_full"] else row["state"],
                ",".join(node.actors),
                row["address"],
                ",".join(map(with_protocol, formatted.listeners_of(node))) or "-",
                row["data"],
            )
            for row, node in zip(rows, formatted.config.nodes, strict=True)
        ],
    )
    for number, url in formatted.metrics.items():
        print(f"node {number} has its metrics at {url}/metrics")
    for number, status in workloads.items():
        print(f"{status.actor} {number} {status.sentence()}{'; finished' if status.state == 'finished' else ''}")
    for row in rows:
        if registry is not None and "registry" in row and row["state"] == "running":
            print(f"registry {row['node']} {registry.sentence()}")
        if row["reason"] is not None:
            print(row["reason"])
    for sentence in advice.values():
        print(sentence)
    return 0


def run_describe(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        description = admin.describe_cluster(timeout=10.0)
        lost = warn_if_lost(description)
        full = _full(admin, [broker.broker for broker in description.brokers if not broker.fenced and not lost])
        possible = 0 if lost else possible_replicas(description)
        few = few_replicas(admin, description, possible, 10.0).by_accident
    name = None if elsewhere(arguments) else running(arguments).config.cluster.name  # brokers do not tell it
    if arguments.json:
        as_json(
            {
                "cluster_id": description.cluster_id,
                "name": name,
                "controller": description.controller,
                "controller_epoch": description.controller_epoch,
                "metadata_offset": description.offset,
                "level": description.level,
                "brokers": [
                    {
                        "broker": broker.broker,
                        "endpoint": broker.endpoint,
                        "listeners": broker.listeners,
                        "rack": broker.rack or None,
                        "epoch": broker.epoch,
                        "fenced": broker.fenced,
                        "stopping": broker.stopping,
                        "disk_full": broker.broker in full,
                        "state": broker_state(broker, description),
                    }
                    for broker in description.brokers
                ],
                "topics": sorted(topic.name for topic in description.topics),
                "no_majority_since": lost_since(description),
                "few_replicas": few,
            }
        )
        return int(lost)
    leads = [partition.leader for topic in description.topics for partition in topic.partitions if not lost]
    controller = "no active controller" if lost else f"controller {description.controller}"
    topics = len(description.topics)
    print(
        f"cluster {description.cluster_id}{f' ({name})' if name else ''}: "
        f"{controller} in epoch {description.controller_epoch}, "
        f"{topics} {'topic' if topics == 1 else 'topics'}, metadata offset {description.offset}"
    )
    table(
        ("BROKER", "ADDRESS", "KAFKA", "STATE", "LEADS", "RACK"),
        [
            (
                broker.broker,
                broker.endpoint.removeprefix("tcp://"),
                ",".join(broker.listeners.values()) or "-",
                "disk full" if broker.broker in full else broker_state(broker, description),
                leads.count(broker.broker),
                broker.rack or "-",
            )
            for broker in description.brokers
        ],
    )
    if few:
        print(f"{some(few)} could have {possible} replicas: `barnabas reassign replicate` adds them")
    return int(lost)


def _full(admin: "Admin", brokers: list[int]) -> set[int]:
    """Return the brokers that refuse writes because their disks are full. A broker that does not answer soon is not
    asked again.
    """
    full = set()
    for broker in brokers:
        try:
            if admin.usable_bytes(broker, timeout=2.0) == 0:
                full.add(broker)
        except NoBrokers:
            break
        except BarnabasError:
            continue
    return full
