"""Runs a second node beside the one in the foreground, so that both end together."""

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.process_registry import STOP_PATIENCE, living, terminate
from ..node.process import run_forked
from .fork_server import ForkServer, ReportPipe
from .startup import await_process, log_of


@contextmanager
def companion(formatted: FormattedCluster, node: int, say: Callable[[str], None]) -> Iterator[None]:
    """Fork the node, and stop it at the end. This process must have no thread yet.

    If the node ends earlier, this process gets SIGTERM, and the `with` statement raises ClusterRefused. If this
    process is killed, the node gets SIGTERM.
    """
    lifeline, held = os.pipe()  # nothing is written: a read returns when this process has ended

    def end_with_parent() -> None:
        os.read(lifeline, 1)
        os.kill(os.getpid(), signal.SIGTERM)

    def run(formatted: FormattedCluster, node: int, channel: ReportPipe) -> int:
        os.close(held)
        threading.Thread(target=end_with_parent, name="lifeline", daemon=True).start()
        return run_forked(formatted, node, channel)

    launcher = ForkServer(formatted, run)
    leaving = threading.Event()
    failures: list[str] = []

    def watch() -> None:
        while launcher.nodes_running:
            for report in launcher.reports():
                if report.kind == "serving":
                    say(f"node {node} serves")
                elif report.kind == "ended" and not leaving.is_set():
                    if report.text:  # otherwise it was told to stop
                        failures.append(f"node {node} has ended ({report.text}): see {log_of(formatted, node)}.")
                    os.kill(os.getpid(), signal.SIGTERM)

    watcher = threading.Thread(target=watch, name=f"node {node}", daemon=True)
    try:
        await_process(formatted, launcher, node, launcher.start(node))
        watcher.start()
        yield
    finally:
        leaving.set()
        terminate([process for process in living(formatted.directory) if process.node == node], STOP_PATIENCE)
        os.close(lifeline)
        os.close(held)
    watcher.join()
    if failures:
        raise ClusterRefused(failures[0])
