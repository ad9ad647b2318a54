"""`kill`, `restart` and `node`: one node of a cluster."""

import argparse
import os
import signal
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

from ..cluster.config.settings import ClusterConfig, NodeConfig
from ..cluster.directory.discovery import existing
from ..cluster.directory.layout import ClusterRefused, FormattedCluster, local_node
from ..cluster.directory.process_registry import (
    STOP_PATIENCE,
    NodeProcess,
    forget,
    forget_myself,
    kill,
    living,
    record,
    supervisor_of,
    terminate,
)
from ..cluster.directory.secret_files import SecretFiles
from ..cluster.directory.stored_voters import voter_advice
from ..cluster.launch.child_interpreter import Command, python_module
from .common.arguments import WrongUsage, data_of
from .common.log_format import json_log

if TYPE_CHECKING:
    from ..cluster.monitoring.json_log import JsonLog
    from ..cluster.node.reports import NodeReport


def run_kill(arguments: argparse.Namespace) -> int:
    formatted, node, process = _one(arguments)
    if process is None:
        raise ClusterRefused(
            f"node {node.id} is not running: start it with `barnabas restart {node.id} --data {formatted.directory}`."
        )
    number: signal.Signals = arguments.signal
    if number is signal.SIGKILL:
        kill([process])
        print(f"node {node.id} was killed (it was process {process.pid})")
    else:
        process.signal(number)
        print(f"node {node.id}, process {process.pid}, was sent {number.name}")
    return 0


def run_restart(arguments: argparse.Namespace) -> int:
    formatted, node, process = _one(arguments)
    from ..cluster.directory.formatting import check_directory, identity_in, refuse_if_in_use
    from ..cluster.launch.fork_server import ForkServer
    from ..cluster.launch.restart_policy import await_restart
    from ..cluster.launch.startup import await_process
    from ..cluster.launch.supervisor import start_links
    from ..cluster.node.process import run_forked

    directory = formatted.config.data_of(node)
    supervisor = supervisor_of(formatted.directory)
    launcher = ForkServer(formatted, run_forked)
    if supervisor is None:
        start_links(formatted, launcher)  # the node needs the proxy to hand over its partitions
    terminate([] if process is None else [process], STOP_PATIENCE)
    if supervisor is not None and formatted.config.restarts(node):
        check_directory(node, directory, identity_in(node, directory), formatted.cluster_id, formatted)
        pid = await_restart(formatted, node, supervisor, 0 if process is None else process.pid).pid
    else:
        refuse_if_in_use(node, directory)
        forget(formatted.directory)
        pid = launcher.start(node.id)
        await_process(formatted, launcher, node.id, pid)
    print(f"node {node.id} runs as process {pid} at {node.address.removeprefix('tcp://')}")
    if advice := voter_advice(formatted).get(node.id):
        print(advice)
    return 0


def restart_command(directory: Path, node: int) -> "Command":
    """Return the command that starts a node from a program with threads or sockets, which must not fork one itself."""
    return python_module("cli.main", "restart", str(node), "--data", str(directory))


def restart_in_a_child(directory: Path, node: int) -> None:
    """Run `restart_command`, and wait for it. Raises ClusterRefused."""
    command = restart_command(directory, node)
    done = subprocess.run(**command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode:
        raise ClusterRefused(done.stderr.strip().removeprefix("barnabas: "))


def run_node(arguments: argparse.Namespace) -> int:
    from ..cluster.config.loading import load
    from ..cluster.directory.formatting import new_id
    from ..cluster.launch.standalone_node import format_node, formatted_node, refuse_late_founder

    if arguments.format != (arguments.cluster_id is not None):
        raise WrongUsage("give both --format and --cluster-id ID, or neither")
    if arguments.join and arguments.cluster_id in (None, "new"):
        raise WrongUsage("--join needs --format and the --cluster-id of the cluster that exists")
    config = load(arguments.config, secure=False if arguments.no_secure else None)
    if arguments.data is not None:
        config = config.with_data(arguments.data)
    node_id: int = arguments.id
    if arguments.make_secrets:
        _make_secrets(config)
        if not arguments.format:
            return 0
    if arguments.format:
        cluster_id: str = arguments.cluster_id
        if cluster_id != "new" and not arguments.join:
            refuse_late_founder(config, node_id, cluster_id)
        formatted = format_node(config, node_id, new_id() if cluster_id == "new" else cluster_id, join=arguments.join)
        place = formatted.config.data_of(formatted.config.node(node_id))
        print(f"node {node_id} of cluster {formatted.cluster_id} has its data in {place}")
        if arguments.join and (advice := voter_advice(formatted).get(node_id)):
            print(f"start it; {advice}")
        return 0
    return run_in_foreground(
        formatted_node(config, node_id, opening=arguments.no_secure), node_id, log=json_log(arguments, node_id)
    )


def _make_secrets(config: "ClusterConfig") -> None:
    from ..cluster.directory.securing import check_switch, make_secrets

    if not config.cluster.secure:
        raise WrongUsage("--make-secrets is for a cluster file with `secure = true` in [cluster]")
    check_switch(config, opening=False)
    make_secrets(config)
    place = SecretFiles(Path(config.cluster.data).absolute()).directory
    print(f"the secrets are in {place}: copy this directory into the data directory of each other machine")


def run_in_foreground(
    formatted: "FormattedCluster", node_id: int, users: dict[str, str] | None = None, log: "JsonLog | None" = None
) -> int:
    """Run a node in this process, and return its exit code. `users` get these passwords when it serves."""
    from ..cluster.launch.start_topics import creating_topics
    from ..cluster.node import process as node_process

    record(formatted.directory, node_id, os.getpid())
    try:
        with creating_topics(formatted, lambda sentence: print(sentence, flush=True), users or {}):
            return node_process.run_node(formatted, node_id, _Foreground(node_id), foreground=True, json_log=log)
    finally:
        forget_myself(formatted.directory, node_id)


class _Foreground:
    """Prints when the node listens and when it serves. The node prints its errors itself."""

    def __init__(self, node: int) -> None:
        self._node = node

    def tell(self, report: "NodeReport") -> None:
        if report.kind == "listening":
            print(f"node {self._node} listens; Ctrl-C stops it", flush=True)
        elif report.kind == "serving":
            print(f"node {report.node} serves", flush=True)


def _one(arguments: argparse.Namespace) -> "tuple[FormattedCluster, NodeConfig, NodeProcess | None]":
    """Return the node with this id, and its process if it runs."""
    formatted = existing(data_of(arguments))
    node = local_node(formatted, arguments.node)
    return formatted, node, next((found for found in living(formatted.directory) if found.node == node.id), None)
