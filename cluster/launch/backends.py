"""Runs the nodes of a `Cluster` as processes or as threads.

Both backends start the nodes of a formatted cluster, and keep its ports and data, so a restarted node finds them again.
If a backend cannot do something, it raises `NotPossible`, whose message says what is possible instead.
"""

import signal
import warnings
from collections.abc import Sequence
from pathlib import Path
from typing import Literal, Protocol

from ...client.errors import BarnabasError
from ..config.settings import ClusterConfig
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.process_registry import (
    STOP_PATIENCE,
    NodeProcess,
    forget,
    kill,
    living,
    recorded,
    running_nodes,
    terminate,
)
from ..directory.stored_voters import majority_test
from ..directory.temporary_directories import DirectoryRemover
from ..faults.links.control import LinkControl
from ..faults.links.cuts import Cuts
from .remote_launcher import RemoteLauncher
from .startup import NO_NODES, Launching, start
from .supervisor import start_links, stop_nodes

Isolation = Literal["process", "thread"]


class NotPossible(BarnabasError, NotImplementedError):
    """This cluster cannot do that. The message says why, and what is possible instead."""


class Links(Protocol):
    """The faults that can be injected into the links between nodes; see `links.control`."""

    def isolate(self, node: int) -> None: ...

    def cut(self, source: int, target: int) -> None: ...

    def slow(
        self, source: int, target: int, *, delay_ms: int = 0, jitter_ms: int = 0, bytes_per_s: int = 0
    ) -> None: ...

    def reset(self, source: int, target: int) -> None: ...

    def heal(self, *nodes: int) -> None: ...


class _InProcessLinks:
    """Direct links between nodes that are threads. Messages over a cut link are lost on arrival; see `links.cuts`."""

    def __init__(self, config: ClusterConfig, cuts: Cuts) -> None:
        self._addresses = {node.id: node.address for node in config.nodes}
        self._cuts = cuts

    def isolate(self, node: int) -> None:
        self._cuts.isolate(self._addresses[node], self._addresses.values())

    def cut(self, source: int, target: int) -> None:
        self._cuts.cut(self._addresses[source], self._addresses[target])

    def slow(self, source: int, target: int, *, delay_ms: int = 0, jitter_ms: int = 0, bytes_per_s: int = 0) -> None:
        raise NotPossible(f'node {source} speaks to node {target} directly: use links="proxied" to slow it')

    def reset(self, source: int, target: int) -> None:
        raise NotPossible(f'node {source} speaks to node {target} directly: use links="proxied" to break connections')

    def heal(self, *nodes: int) -> None:
        for node in nodes or self._addresses:
            self._cuts.heal(self._addresses[node])


class NodeBackend(Protocol):
    """The nodes of one cluster. After `close`, no node is running."""

    def start(self, nodes: Sequence[int] = ()) -> None:
        """Start these nodes, and return when all of them serve, or only listen if too few controllers run. Raises
        ClusterRefused if one does not. Without `nodes`, start all nodes, and warn about those that cannot start.
        """
        ...

    def stop(self, patience: float) -> None:
        """Stop all nodes cleanly. Kill those that still run after `patience` seconds."""
        ...

    def close(self) -> None: ...

    def alive(self) -> list[int]: ...

    def running(self) -> list[int]:
        """Return the nodes that are alive and not paused."""
        ...

    def process(self, node: int) -> NodeProcess: ...

    def kill(self, node: int) -> None: ...

    def pause(self, node: int) -> None: ...

    def resume(self, node: int) -> None: ...

    def restart(self, nodes: Sequence[int]) -> None: ...

    @property
    def links(self) -> Links:
        """The links between the nodes. Raises NotPossible if this cluster cannot have faults on them."""
        ...


class _Starter:
    """Starts nodes with a launcher, as `NodeBackend.start` describes."""

    def __init__(self, formatted: FormattedCluster, launcher: Launching) -> None:
        self._formatted = formatted
        self._launcher = launcher
        self._early = NO_NODES

    def start(self, nodes: Sequence[int], running: Sequence[int]) -> None:
        started = start(self._formatted, self._launcher, nodes, running=running, early=self._early)
        self._early = started.early
        if started.troubles and (nodes or not started.serving):
            raise ClusterRefused(" ".join(started.troubles))
        for trouble in started.troubles:
            warnings.warn(trouble, RuntimeWarning, stacklevel=2)


class ProcessBackend:
    """Runs each node as a process. A launcher, which is a process too, forks the nodes."""

    def __init__(self, formatted: FormattedCluster, *, temporary: bool) -> None:
        self._formatted = formatted
        self._temporary = temporary
        self._launcher = RemoteLauncher(formatted.directory, temporary=temporary)
        self._starter = _Starter(formatted, self._launcher)

    def start(self, nodes: Sequence[int] = ()) -> None:
        start_links(self._formatted, self._launcher)
        self._starter.start(nodes, self.running())

    def stop(self, patience: float) -> None:
        stop_nodes(self._formatted, living(self._directory), patience)

    def close(self) -> None:
        self._launcher.close()
        if not self._temporary:
            forget(self._directory)

    def alive(self) -> list[int]:
        return [found.node for found in living(self._directory)]

    def running(self) -> list[int]:
        return running_nodes(self._directory)

    def process(self, node: int) -> NodeProcess:
        for found in recorded(self._directory):
            if found.node == node and found.alive():
                return found
        raise ClusterRefused(f"node {node} is not running: start it again with restart({node}).")

    def kill(self, node: int) -> None:
        kill([self.process(node)])

    def pause(self, node: int) -> None:
        self.process(node).signal(signal.SIGSTOP)

    def resume(self, node: int) -> None:
        self.process(node).signal(signal.SIGCONT)

    def restart(self, nodes: Sequence[int]) -> None:
        terminate([found for found in living(self._directory) if found.node in nodes], STOP_PATIENCE)
        self.start(nodes)

    @property
    def links(self) -> Links:
        if self._formatted.links is None:
            raise NotPossible(
                'these nodes are processes that speak to each other directly: use links="proxied" to cut or slow what '
                "they say, or pause one"
            )
        return LinkControl(self._formatted)

    @property
    def _directory(self) -> Path:
        return self._formatted.directory


class ThreadBackend:
    """Runs each node as a thread of this process."""

    def __init__(self, formatted: FormattedCluster, *, temporary: bool) -> None:
        self._formatted = formatted
        self._remover = DirectoryRemover(formatted.directory) if temporary else None
        from ..node.threads import EmbeddedCluster  # imported here, because processes do not need it

        self._embedded = EmbeddedCluster(formatted)
        self._starter = _Starter(formatted, self._embedded)

    def start(self, nodes: Sequence[int] = ()) -> None:
        self._embedded.start_links()
        self._starter.start(nodes, self.running())

    def stop(self, patience: float) -> None:
        self._embedded.end(self._formatted.config.client_ids, patience)
        self._embedded.end(self.alive(), patience, majority_test(self._formatted))

    def close(self) -> None:
        self._embedded.kill_all()
        if self._remover is not None:
            self._remover.remove()

    def alive(self) -> list[int]:
        return self._embedded.alive()

    def running(self) -> list[int]:
        return [node for node in self.alive() if not self._embedded.life(node).paused]

    def process(self, node: int) -> NodeProcess:
        raise NotPossible(f'node {node} is a thread of this process: use isolation="process" for one of its own')

    def kill(self, node: int) -> None:
        self._embedded.life(node).kill()

    def pause(self, node: int) -> None:
        self._embedded.life(node).pause()

    def resume(self, node: int) -> None:
        self._embedded.life(node).resume()

    def restart(self, nodes: Sequence[int]) -> None:
        self._embedded.end(nodes, STOP_PATIENCE)
        self.start(nodes)

    @property
    def links(self) -> Links:
        if self._formatted.links is None:
            return _InProcessLinks(self._formatted.config, self._embedded.cuts)
        return LinkControl(self._formatted)
