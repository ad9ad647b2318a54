"""Starts and stops the processes of a cluster.

    formatted = prepare(config, held=ports)    # checks identities and chooses ports; refuses a running cluster
    start_links(formatted, launcher)           # starts the proxy between the nodes, if the cluster has one
    start(formatted, launcher)                 # starts all nodes, see `startup`
    stop(directory)                            # SIGTERM, then SIGKILL; on return no process is alive

The launcher is a `ForkServer`, or a `RemoteLauncher` in a process that cannot fork safely.
"""

import os
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from ...storage.disk.reserved_space import release_for_start
from ...transport.clock import monotonic
from ..config.held_ports import HeldPorts
from ..config.link_ports import LINKS
from ..config.settings import ClusterConfig
from ..directory.formatting import format_cluster, refuse_if_in_use
from ..directory.layout import LINKS_LOG, ClusterRefused, FormattedCluster, PortsTaken, read_formatted
from ..directory.process_registry import (
    STOP_PATIENCE,
    NodeProcess,
    forget,
    forget_control,
    kill,
    links_of,
    living,
    mark_stopping,
    supervisor_of,
    terminate,
    wait_gone,
)
from ..directory.securing import check_switch, secure_directories
from ..directory.stored_voters import majority_test
from ..node.registry_libraries import need_libraries
from .startup import Launching

START_TIMEOUT = 30.0
PORT_TRIES = 5
SUPERVISOR_PATIENCE = 1.0


_T = TypeVar("_T")


def prepare(config: ClusterConfig, *, opening: bool = False, held: HeldPorts | None = None) -> FormattedCluster:
    """Format the cluster on the disk, so that it can be started. Raises ClusterRefused if it is running or cannot
    start. Only with `opening` may a secure cluster become an open one. `held` holds the ports: close it when the
    cluster has ended.
    """
    if config.registry is not None:
        need_libraries()
    directory = Path(config.cluster.data).absolute()
    running = living(directory)
    supervisor = supervisor_of(directory)
    if running or supervisor is not None:
        who = pids(running) or f"process {supervisor.pid if supervisor else 0} is about to start its nodes again"
        raise ClusterRefused(
            f"the cluster in {directory} is running already ({who}): stop it with `barnabas down --data "
            f"{config.cluster.data}` first, or choose another data directory."
        )
    check_switch(config, opening=opening)
    try:
        directory.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        reason = (error.strerror or "impossible").lower()
        raise ClusterRefused(f"the data directory {directory} cannot be made: {reason}; choose another one.") from None
    for node in config.nodes:
        refuse_if_in_use(node, config.data_of(node))
        release_for_start(str(config.data_of(node)))
    end_links(directory)  # the proxy stays alive if all nodes were killed
    forget(directory)
    forget_control(directory)
    formatted = format_cluster(config, held)
    secure_directories(formatted)
    return formatted


def choosing_ports(attempt: Callable[[], _T]) -> _T:
    """Call `attempt`, which prepares and starts a cluster. Call it again with new ports if another program takes a free
    port.
    """
    for _ in range(PORT_TRIES - 1):
        with suppress(PortsTaken):
            return attempt()
    return attempt()


def start_links(formatted: FormattedCluster, launcher: Launching) -> None:
    """Start the proxy between the nodes if this cluster needs one and has none running. Return when it listens."""
    if formatted.links is None or links_of(formatted.directory) is not None:
        return
    pid = launcher.start(LINKS)
    deadline = monotonic() + START_TIMEOUT
    while (rest := deadline - monotonic()) > 0:
        for report in launcher.reports(rest):
            if report.node != LINKS:
                continue
            if report.kind == "listening":
                return
            if report.kind == "failed":
                raise PortsTaken(report.text) if report.taken else ClusterRefused(report.text)
            if report.kind == "ended" and report.pid == pid:
                how, log = report.text or "in good order", formatted.directory / LINKS_LOG
                raise ClusterRefused(f"the proxy of the links ended while it started ({how}): see {log}.")
    raise ClusterRefused(f"the proxy of the links does not listen after {START_TIMEOUT:g} s: start the cluster again.")


def end_links(directory: Path) -> None:
    """Kill the proxy between the nodes, if there is one. It has no data to lose."""
    links = links_of(directory)
    if links is not None:
        kill([links])


def stop(directory: Path, patience: float = STOP_PATIENCE) -> tuple[list[NodeProcess], list[NodeProcess]]:
    """End every process of the cluster. Return the nodes that were running, and those of them that had to be killed."""
    formatted = read_formatted(directory)
    supervisor = supervisor_of(directory)
    if supervisor is not None:
        mark_stopping(directory)
    running = living(directory)
    stubborn = stop_nodes(formatted, running, patience)
    if supervisor is not None and supervisor.pid != os.getpid():
        # The supervisor ends with the last node. If it is waiting to restart a node, it ends on SIGTERM.
        if wait_gone([supervisor], SUPERVISOR_PATIENCE):
            terminate([supervisor], patience)
        terminate(living(directory), patience)
    end_links(directory)
    forget(directory)
    return running, stubborn


def stop_nodes(
    formatted: FormattedCluster | None, running: Sequence[NodeProcess], patience: float
) -> list[NodeProcess]:
    """Stop nodes, and return those that had to be killed. Clients stop first, while they can still write and commit."""
    clients = () if formatted is None else formatted.config.client_ids
    stubborn = terminate([process for process in running if process.node in clients], patience)
    return stubborn + terminate(running, patience, can_elect(formatted))


def can_elect(formatted: FormattedCluster | None) -> Callable[[Sequence[NodeProcess]], bool]:
    """Return a function that says whether the remaining nodes can elect a controller, and with it partition leaders."""
    if formatted is None:
        return lambda left: False
    has_majority = majority_test(formatted)
    return lambda left: has_majority(process.node for process in left)


def pids(processes: Collection[NodeProcess]) -> str:
    """List nodes with their process ids, for a message."""
    return ", ".join(f"node {process.node} is process {process.pid}" for process in processes)
