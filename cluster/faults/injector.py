"""Injects faults into the nodes of a cluster on this machine, one at a time, and undoes them.

    injector = FaultInjector(formatted, start=lambda nodes: cluster.restart(*nodes))
    injector.inject(NodeFault("kill", node=2))     # returns a sentence about what was done
    injector.undo(NodeFault("kill", node=2))       # starts the node again
    injector.heal()                                # undoes all faults, also those that other programs injected

    kill           SIGKILL; undone by a start of the node
    stop           SIGSTOP; undone by SIGCONT
    restart        SIGTERM, and the node is started again at once
    wipe           SIGKILL, and the data of the node is removed; undone by a start of the node
    isolate        no traffic between the node and the others
    cut            no traffic from the node to another one
    split          no traffic between groups of nodes
    bridge         the other nodes are split into two groups; only this node reaches both
    slow           traffic from and to the node is delayed
    reset          the connections of the node are reset; the nodes connect again
    fill-disk      the node's disk has only so many bytes left
    slow-disk      each flush of the node takes longer
    hang-disk      the flushes of the node do not end, or all calls of its disk
    fail-disk      the next flush of the node fails
    clock          the wall clock of the node is wrong
    corrupt        two bits of a log on the node's disk are flipped
    elect-unclean  the node becomes leader of a partition without a leader, even if its log lacks committed records

Faults of processes work in every cluster. Faults of links need `links = "proxied"` in the cluster file; faults of disks
and clocks need `faults = "allowed"`. `corrupt` and `wipe` change the cluster's files.
"""

from __future__ import annotations

import shutil
import signal
from collections.abc import Callable, Sequence
from random import Random
from typing import Literal, get_args

import msgspec
from msgspec.structs import replace

from ..directory.layout import EVENTS_FILE, LOG_FILE, OLD_EVENTS_FILE, ClusterRefused, FormattedCluster, local_node
from ..directory.process_registry import STOP_PATIENCE, NodeProcess, kill, living, running_nodes, terminate
from ..directory.rotating_log import OLD_LOG_FILES
from .disk_and_clock import NOTHING, Injection, allowed, control_directory, inject, injected
from .links.control import LinkControl

Verb = Literal[
    "kill", "stop", "restart", "wipe", "isolate", "cut", "split", "bridge", "slow", "reset", "fill-disk", "slow-disk",
    "fail-disk", "clock", "corrupt", "elect-unclean", "hang-disk",
]  # fmt: skip
VERBS: tuple[str, ...] = get_args(Verb)
LINKS = ("isolate", "cut", "split", "bridge", "slow", "reset")
INJECTED = ("fill-disk", "slow-disk", "hang-disk", "fail-disk", "clock")
ALL_NODES = -1  # in place of a node id
KEPT_FILES = (EVENTS_FILE, OLD_EVENTS_FILE, LOG_FILE, *OLD_LOG_FILES)  # a wipe keeps them: they show what happened


class NodeFault(msgspec.Struct, frozen=True, omit_defaults=True):
    """One fault of a node, or of the links between nodes. Unused fields keep their defaults."""

    do: Verb
    node: int = ALL_NODES  # all of them at once: kill, split
    other: int = ALL_NODES  # cut: the node that receives nothing from `node`
    both: bool = False  # cut: `node` receives nothing from them either
    deaf: bool = False  # cut: only `node` receives nothing; the others still receive its messages
    groups: list[list[int]] = []  # split: the ids of the nodes in each group
    delay_ms: int = 0  # slow, slow-disk
    jitter_ms: int = 0  # slow
    bytes_per_s: int = 0  # slow; 0: no limit
    left_bytes: int = 0  # fill-disk
    offset_ms: int = 0  # clock
    partition: str = ""  # corrupt, elect-unclean: "orders-0"
    seed: int = 0  # corrupt: chooses the bits
    all_calls: bool = False  # hang-disk: also writes and reads


class FaultInjector:
    """Injects faults into one cluster, whose nodes are processes on this machine. Raises ClusterRefused if that is
    impossible.
    """

    def __init__(
        self,
        formatted: FormattedCluster,
        start: Callable[[Sequence[int]], None],
        elect: Callable[[str, int, int], str] | None = None,
    ) -> None:
        self.formatted = formatted
        self._start = start
        self._elect = elect  # called with topic, partition and node; returns an error or ""
        self._directory = formatted.directory

    @property
    def nodes(self) -> list[int]:
        return [node.id for node in self.formatted.config.nodes]

    def alive(self) -> dict[int, NodeProcess]:
        """Return the processes of all running nodes, stopped ones included, by node id."""
        return {process.node: process for process in living(self._directory)}

    # --- Faults ---

    def inject(self, fault: NodeFault) -> str:
        """Inject a fault, and return a sentence about what was done. The fault is in force on return."""
        node = None if fault.node == ALL_NODES else local_node(self.formatted, fault.node)
        if fault.do == "cut" and fault.other in self.formatted.config.client_ids:
            node = self.formatted.config.node(fault.other)
        if node is not None and node.is_client and fault.do in (*LINKS, *INJECTED):
            raise ClusterRefused(
                f"node {node.id} is a {node.actors[0]}, and `{fault.do}` is a fault of brokers and controllers: kill, "
                "stop or restart it."
            )
        match fault.do:
            case "kill" | "stop" | "restart" | "wipe":
                return self._strike_process(fault)
            case "isolate" | "cut" | "split" | "bridge" | "slow" | "reset":
                return self._strike_links(fault)
            case "fill-disk":
                self._inject(fault.node, room_bytes=fault.left_bytes)
                return f"node {fault.node} simulates a disk with {fault.left_bytes} bytes left"
            case "slow-disk":
                self._inject(fault.node, flush_delay_ms=fault.delay_ms)
                return f"node {fault.node} takes {fault.delay_ms} ms longer for each flush"
            case "hang-disk":
                self._inject(fault.node, hung=True, all_calls=fault.all_calls)
                return f"{'all calls of the disk' if fault.all_calls else 'the flushes'} of node {fault.node} hang"
            case "fail-disk":
                self._inject(fault.node, fail_flush=True)
                return f"the next flush of node {fault.node} will fail"
            case "clock":
                self._inject(fault.node, clock_ms=fault.offset_ms)
                return f"the clock of node {fault.node} was moved by {fault.offset_ms / 1000:+g} s"
            case "corrupt":
                return self._corrupt(fault)
            case "elect-unclean":
                return self._elect_unclean(fault)

    def undo(self, fault: NodeFault) -> str:
        """Undo a fault, and return a sentence about what was done. Empty if there is nothing to undo."""
        match fault.do:
            case "kill" | "wipe" | "fail-disk" if dead := self._dead(fault):
                for node in dead:
                    self._inject_nothing(node)
                self._start(dead)
                return f"{_names(dead)} {'was' if len(dead) == 1 else 'were'} started again"
            case "stop":
                return self._continue(fault.node)
            case "bridge":  # only the links between the other nodes were cut
                self._links.heal(*(node for node in self.nodes if node != fault.node))
                return f"the links of all but node {fault.node} were healed"
            case "isolate" | "cut" | "split" | "slow":
                if fault.node == ALL_NODES:
                    self._links.heal()
                    return "the links of all nodes were healed"
                self._links.heal(fault.node)
                return f"the links of node {fault.node} were healed"
            case "fill-disk" | "slow-disk" | "hang-disk" | "clock" | "fail-disk":
                self._inject_nothing(fault.node)
                return f"node {fault.node} no longer simulates faults"
            case _:
                return ""

    def heal(self) -> list[str]:
        """Undo all faults: continue stopped nodes, heal all links, remove injected faults, and start dead nodes."""
        done = []
        alive = self.alive()
        for node, process in alive.items():
            if process.state() == "paused":
                done.append(self._continue(node))
        if self.formatted.links is not None and any(way.faulty for way in self._links.ways()):
            self._links.heal()
            done.append("all links were healed")
        for node in self.nodes:
            if injected(self.formatted.config.data_of(self.formatted.config.node(node))) != NOTHING:
                self._inject_nothing(node)
                done.append(f"node {node} no longer simulates faults")
        if allowed(self.formatted):
            done += self._heal_control()
        dead = self._dead(NodeFault("kill"))
        if dead:
            self._start(dead)
            done.append(f"{_names(dead)} {'was' if len(dead) == 1 else 'were'} started again")
        return done

    def _heal_control(self) -> list[str]:
        from .protocol import ProtocolFaults
        from .time_control import TimeControl

        done = []
        if ProtocolFaults(self.formatted).clear():
            done.append("all protocol faults were removed")
        time = TimeControl(control_directory(self.formatted), lambda: running_nodes(self._directory))
        if time.frozen:
            time.thaw()
            done.append("timeouts run again")
        return done

    def _dead(self, fault: NodeFault) -> list[int]:
        """Return the nodes of this fault that belong to this machine and are not running."""
        alive = self.alive()
        nodes = self.nodes if fault.node == ALL_NODES else [fault.node]
        return [node for node in nodes if node not in alive and self.formatted.is_here(node)]

    # --- Processes ---

    def _strike_process(self, fault: NodeFault) -> str:
        if fault.do == "kill" and fault.node == ALL_NODES:
            alive = self.alive()
            kill(alive.values())
            return f"{_names(list(alive))} were killed (kill -9)"
        process = self.alive().get(fault.node)
        if process is None:
            raise ClusterRefused(f"node {fault.node} is not running: `barnabas chaos heal` starts it again.")
        match fault.do:
            case "kill":
                kill([process])
                return f"node {fault.node} was killed (kill -9 of process {process.pid})"
            case "stop":
                process.signal(signal.SIGSTOP)
                return f"node {fault.node} was stopped (SIGSTOP of process {process.pid})"
            case "wipe":
                kill([process])
                self._wipe(fault.node)
                return f"node {fault.node} was killed and its data removed"
            case _:
                terminate([process], STOP_PATIENCE)
                self._start([fault.node])
                return f"node {fault.node} was shut down and started again"

    def _continue(self, node: int) -> str:
        process = self.alive().get(node)
        if process is None or not process.signal(signal.SIGCONT):
            return ""
        return f"node {node} continues (SIGCONT)"

    def _wipe(self, node: int) -> None:
        """Remove the data of a node, as if its disk had been replaced."""
        directory = self.formatted.config.data_of(self.formatted.config.node(node))
        for path in directory.iterdir():
            if path.name in KEPT_FILES:
                continue
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()

    # --- Links ---

    @property
    def _links(self) -> LinkControl:
        return LinkControl(self.formatted)

    def _strike_links(self, fault: NodeFault) -> str:
        links, clients = self._links, self.formatted.config.client_ids
        others = [node for node in self.nodes if node != fault.node and node not in clients]
        match fault.do:
            case "isolate":
                links.isolate(fault.node)
                return f"node {fault.node} was isolated from all other nodes"
            case "cut":
                for other in others if fault.other == ALL_NODES else [fault.other]:
                    if not fault.deaf:
                        links.cut(fault.node, other)
                    if fault.deaf or fault.both:
                        links.cut(other, fault.node)
                whom = "the other nodes" if fault.other == ALL_NODES else f"node {fault.other}"
                if fault.deaf:
                    return f"messages from {whom} no longer reach node {fault.node}"
                if fault.both:
                    return f"no messages pass between node {fault.node} and {whom}"
                return f"messages from node {fault.node} no longer reach {whom}"
            case "split":
                self._split(links, fault.groups)
                return f"the nodes were split into {' and '.join(map(str, fault.groups))}"
            case "bridge":
                half = len(others) // 2
                self._split(links, [others[:half], others[half:]])
                return f"only node {fault.node} still reaches both {others[:half]} and {others[half:]}"
            case "slow":
                for other in others:
                    for pair in ((fault.node, other), (other, fault.node)):
                        links.slow(
                            *pair, delay_ms=fault.delay_ms, jitter_ms=fault.jitter_ms, bytes_per_s=fault.bytes_per_s
                        )
                return f"the links of node {fault.node} are {fault.delay_ms} ms slower"
            case _:
                for other in others:
                    links.reset(fault.node, other)
                return f"the connections of node {fault.node} were broken"

    def _split(self, links: LinkControl, groups: Sequence[Sequence[int]]) -> None:
        for group in groups:
            for node in group:
                for other in (other for another in groups if another is not group for other in another):
                    links.cut(node, other)

    # --- Disks and clocks ---

    def _inject(self, node: int, **what: int) -> None:
        directory = self.formatted.config.data_of(self.formatted.config.node(node))
        inject(self.formatted, node, replace(injected(directory), **what))

    def _inject_nothing(self, node: int) -> None:
        directory = self.formatted.config.data_of(self.formatted.config.node(node))
        if injected(directory) != NOTHING:
            inject(self.formatted, node, Injection())

    def _elect_unclean(self, fault: NodeFault) -> str:
        topic, _, index = fault.partition.rpartition("-")
        wrong = (
            "there is no client to ask for it" if self._elect is None else self._elect(topic, int(index), fault.node)
        )
        if wrong:
            raise ClusterRefused(f"node {fault.node} was not made leader of {fault.partition}: {wrong}.")
        return f"node {fault.node} was made leader of {fault.partition}, even if it lacks records"

    def _corrupt(self, fault: NodeFault) -> str:
        """Flip two bits in the older half of a partition's first log file. Brokers should not have this part in memory,
        so that they read the damaged bytes from the disk.
        """
        directory = self.formatted.config.data_of(self.formatted.config.node(fault.node))
        logs = sorted((directory / fault.partition).glob("*.log"))
        if not logs:
            raise ClusterRefused(f"node {fault.node} has no log of {fault.partition}: write something to it first.")
        path, chance = logs[0], Random(fault.seed)
        if path.stat().st_nlink > 1:
            raise ClusterRefused(f"{path} is shared with a snapshot, which would be damaged too: use a new topic.")
        size = path.stat().st_size
        places = sorted(chance.randrange(size // 2) for _ in range(2)) if size > 1 else [0]
        with path.open("r+b") as file:
            for place in places:
                file.seek(place)
                byte = file.read(1)
                file.seek(place)
                file.write(bytes([byte[0] ^ 1 << chance.randrange(8)]))
        return f"two bits of {fault.partition}/{path.name} of node {fault.node} were flipped, at bytes {places}"


def _names(nodes: Sequence[int]) -> str:
    return f"node {nodes[0]}" if len(nodes) == 1 else f"nodes {', '.join(map(str, nodes))}"
