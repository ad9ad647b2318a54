"""Runs one node as a process, from the fork to its exit code.

The process locks its data directory, and writes a log file and an event file. It tells its launcher that it listens,
that it serves, or, in one sentence, why this node cannot start.
"""

import gc
import os
import signal
import warnings
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from ...actors.events.node import FaultsInjected
from ...actors.kernel import Address, Event, address
from ...storage.disk.flush import System
from ...storage.disk.interface import StorageError
from ...storage.identity import ForeignDirectory
from ...transport.errors import PortTaken, TransportError, with_advice
from ...transport.node_loop import Ended, Ending, NodeLoop
from ..config.held_ports import HeldPorts
from ..config.link_ports import LINKS
from ..directory.formatting import claim_directory
from ..directory.layout import LINKS_LOG, LOG_FILE, ClusterRefused, FormattedCluster
from ..directory.process_registry import forget_failure, record_failure
from ..directory.rotating_log import RotatingLog, stamped
from ..faults.disk_and_clock import FAULTS_FILE, InjectionWatcher, allowed
from ..monitoring.standard_error import StandardError
from .allocator import keep_freed_memory
from .blocked_loop import watching_loop
from .port_claims import NODES_ADDED, claim_ports
from .reports import NodeReport, ReportChannel
from .start import finish, opened_node

if TYPE_CHECKING:
    from ..monitoring.json_log import JsonLog, Level

GC_THRESHOLDS = (50_000, 20, 20)
"""A node creates many objects that live long, and few of them are in cycles. With Python's default thresholds, a node
that reads a decision about thousands of partitions spends half of the time in the garbage collector, which walks
through all objects again and again.
"""


def run_forked(formatted: FormattedCluster, which: int, channel: ReportChannel) -> int:
    """Run one node, or the proxy between the nodes, in a forked process. Return the exit code."""
    if which != LINKS:
        return run_node(formatted, which, channel)
    from .links_process import run_links

    return run_links(formatted, channel, _to_log(formatted.directory / LINKS_LOG))


def run_node(
    formatted: FormattedCluster,
    node_id: int,
    channel: ReportChannel,
    *,
    foreground: bool = False,
    json_log: "JsonLog | None" = None,
) -> int:
    """Run a node until it is told to stop, and return its exit code. Call this function once, in a separate process.

    In the foreground, the node writes its log to standard error, and Ctrl-C stops it too. If a shell has started it in
    the background, SIGINT is ignored, and Ctrl-C does not stop it. `json_log` gets the log and the events instead.
    """
    node = formatted.config.node(node_id)
    directory = formatted.config.data_of(node)
    forget_failure(formatted.directory, node_id)
    write: Callable[[str], None] = _say

    def say(sentence: str, level: "Level" = "warning") -> None:
        if json_log is None:
            write(sentence)
        else:
            json_log.text(sentence, level)

    def failed(sentence: str, taken: str = "") -> int:
        say(sentence, "error")
        record_failure(formatted.directory, node_id, sentence)
        channel.tell(NodeReport("failed", node_id, sentence, taken=taken))
        return 1

    try:
        directory.mkdir(parents=True, exist_ok=True)
        if not foreground:
            write = _to_log(directory / LOG_FILE)
    except OSError as error:
        reason = (error.strerror or "impossible").lower()
        return failed(
            f"node {node_id} cannot start: its data directory {directory} cannot be written: {reason}; mount its disk, "
            f"then `barnabas restart {node_id}`"
        )
    warnings.resetwarnings()  # PYTHONWARNINGS=error is meant for the user's programs; here it would end a broker
    gc.freeze()  # imported modules stay in memory that is shared with the launcher
    gc.set_threshold(*GC_THRESHOLDS)
    keep_freed_memory()
    say(f"node {node_id} starts as process {os.getpid()} at {node.address}", "info")
    interruptible = foreground and signal.getsignal(signal.SIGINT) is not signal.SIG_IGN
    try:
        endings = (signal.SIGTERM, *(signal.SIGINT,) * interruptible)
        on_event = None if json_log is None else json_log.event
        with closing(HeldPorts()) as held:
            claim_ports(formatted, held)
            ended = _live(formatted, node_id, directory, held, channel, endings, say, on_event)
    except TransportError as error:
        sentence = f"node {node_id} cannot start: {with_advice(error)}"
        return failed(sentence, error.address if isinstance(error, PortTaken) else "")
    except (StorageError, ForeignDirectory, ClusterRefused) as error:
        return failed(f"node {node_id} cannot start: {error}")
    if ended.how not in (Ending.CLOSED, Ending.STOPPED):
        return failed(f"node {node_id} died: {ended.reason}")
    say(f"node {node_id} ends: {ended.reason}", "info")
    return 0


def _live(
    formatted: FormattedCluster,
    node_id: int,
    directory: Path,
    held: HeldPorts,
    channel: ReportChannel,
    endings: tuple[signal.Signals, ...],
    say: Callable[[str], None],
    on_event: Callable[[Event], None] | None,
) -> Ended:
    formatted = claim_directory(formatted, node_id)
    obeying = InjectionWatcher(directory) if allowed(formatted) else None
    system = System() if obeying is None else obeying.system
    node_loop: NodeLoop
    write_event: Callable[[Address, Event], None]

    def obey() -> None:
        told = None if obeying is None else obeying.obey()
        if told is not None:
            event = FaultsInjected(node=node_id, told=told, cause=f"{FAULTS_FILE} asks for it")
            write_event(address(node_loop.node.endpoint, "node"), event)
            say(event.sentence())

    signals: dict[int, Callable[[], None]] = dict.fromkeys(endings, lambda: finish(node_loop, node_id, formatted))
    signals[NODES_ADDED] = lambda: claim_ports(formatted, held)
    if obeying is not None:
        signals[signal.SIGUSR2] = obey
    with opened_node(
        formatted,
        node_id,
        system=system,
        tell=channel.tell,
        log=say,
        on_start=lambda _: obey(),
        signals=signals,
        on_event=on_event,
    ) as (node_loop, write_event):
        node = formatted.config.node(node_id)
        ports = [at.port for at in (node.kafka_endpoint, *(each.endpoint for each in node.listeners)) if at is not None]
        with watching_loop(lambda: node_loop.last_input_at, ports, formatted.config.timing.broker_session_ms, say):
            return node_loop.run()


def _to_log(path: Path) -> Callable[[str], None]:
    """Redirect standard output and standard error to the log file, and standard input to /dev/null. Return a function
    that writes a line to the log.
    """
    log = RotatingLog(path, standard_streams=True)
    nothing = os.open(os.devnull, os.O_RDONLY)
    os.dup2(nothing, 0)
    os.close(nothing)
    return lambda sentence: log.write(stamped(sentence))


def _line(sentence: str) -> bytes:
    return stamped(sentence).encode("utf-8", "backslashreplace")


_STANDARD_ERROR = StandardError(lambda sentence, _: _line(sentence))


def _say(sentence: str) -> None:
    _STANDARD_ERROR.write(_line(sentence))
