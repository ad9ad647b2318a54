"""The main loop of the dashboard: reads facts and draws at most ten screens per second.

It draws only when something visible has changed, and at least a tenth of a second after the last screen. So a change
appears within that time, and a quiet cluster costs almost no processor time.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from contextlib import ExitStack

from msgspec.structs import replace

from ...actors.clients.observer import Fact, MetricsReported, NodeDied
from ...client.access import Bootstrap
from ...client.observer import Observer
from ...cluster.directory.event_file import Tails
from ...cluster.directory.layout import FormattedCluster
from ...cluster.directory.process_usage import ProcessUsages
from ...cluster.directory.registry_status import read_registry_status
from ...cluster.workloads.status import read_statuses
from ...transport.clock import monotonic_ns
from .controls import Controls
from .groups import GroupWatch
from .keys import ViewState, press
from .model import ClusterModel, NodeAddress
from .screen import Screen
from .terminal import Terminal
from .view import render

FRAME_MS = 85  # minimum between two screens
GATHER_MS = 15  # wait this long for further changes before drawing
STATES_MS = 250  # between two checks of which processes run
TICK_MS = 1_000  # between two bars, and between two checks of resource usage
AT_LEAST_MS = 2_300  # a snapshot waits for the rates of two seconds
AT_MOST_MS = 5_000  # a snapshot waits at most this long for all nodes


class Watching:
    """The sources of the dashboard: an observer, and the processes of a local cluster. It calls `wake` when there is
    news.
    """

    def __init__(self, bootstrap: Bootstrap, formatted: FormattedCluster | None, wake: Callable[[], None]) -> None:
        seats = []
        self._formatted = formatted
        self._client_events = Tails({})
        self._figures: ProcessUsages | None = None
        if formatted is not None:
            self._figures = ProcessUsages(formatted.directory)
            nodes = formatted.config.nodes
            seats = [NodeAddress(node.id, node.address, node.actors, node.rack or "", node.is_client) for node in nodes]
            self._client_events = Tails({node.id: formatted.config.data_of(node) for node in nodes if node.is_client})
        self.room = ClusterModel(seats)  # what the dashboard knows about the cluster
        self._wake = wake
        self._observer = Observer(bootstrap, wake=self._heard)
        self._groups = GroupWatch(bootstrap, wake)
        self._ticked = self._looked = 0  # when the model last ticked, and when the processes were last sampled

    def _heard(self, fact: Fact) -> None:
        if not isinstance(fact, MetricsReported) or fact.measured.replicas:
            self._wake()

    def step(self, view: str) -> None:
        """Read all news since the last call. `looking` says which view the user sees."""
        self._groups.want(view == "groups")
        groups = self._groups.drain()
        if groups is not None:
            self.room.grouped(groups)
        died = False
        for fact in self._observer.facts():
            self.room.apply(fact)
            died = died or isinstance(fact, NodeDied)
        now = now_ms()
        tick = now - self._ticked >= TICK_MS
        if self._figures is not None and (tick or died or now - self._looked >= STATES_MS):
            self._looked = now
            self.room.see(self._figures.sample(usage=tick), now)
        if tick:
            self._ticked = now
            if self._formatted is not None:
                self.room.worked(read_statuses(self._formatted), self._client_events.poll())
                if registry := read_registry_status(self._formatted):
                    self.room.see_registry(registry)
            self.room.tick(now)

    @property
    def complete(self) -> bool:
        """Return whether all running nodes have answered."""
        room = self.room
        brokers = [node for node in room.nodes.values() if "broker" in node.seat.actors]
        return room.description is not None and all(
            node.measured is not None or node.state in ("dead", "paused", "gone") for node in brokers
        )

    def close(self) -> None:
        self._groups.close()
        self._observer.close()


def now_ms() -> int:
    """The clock of facts."""
    return monotonic_ns() // 1_000_000


def watch(bootstrap: Bootstrap, formatted: FormattedCluster | None) -> int:
    """Run the dashboard until the user quits."""
    with ExitStack() as stack:
        terminal = stack.enter_context(Terminal())
        watching = Watching(bootstrap, formatted, terminal.wake)
        stack.callback(watching.close)
        controls = Controls(formatted.directory) if formatted is not None else None
        if controls is not None:
            stack.callback(controls.close)
        _loop(terminal, watching, controls)
    return 0


def _loop(terminal: Terminal, watching: Watching, controls: Controls | None) -> None:
    looking, room = ViewState(), watching.room
    shown: object = None
    framed, rows = 0, 1
    due: int | None = 0  # time of the next screen; None: nothing has changed
    while not looking.over:
        keys = terminal.keys((STATES_MS if due is None else max(0, due - now_ms())) / 1000)
        for key in keys:
            looking, action = press(looking, key, list(room.nodes), local=controls is not None, rows=rows)
            if action is not None and controls is not None:
                looking = replace(looking, message=controls.do(action))
        if not looking.paused:  # the screen is frozen; news waits
            watching.step(looking.view)
        news = controls.news() if controls is not None else ""
        if news:
            looking = replace(looking, message=news)
        size = terminal.size
        if shown == (looking, size, room.version):
            due = None
        elif due is None:
            due = max(now_ms() + GATHER_MS, framed + FRAME_MS)
        if due is not None and (keys or now_ms() >= due):
            frame = render(room, looking, *size, local=controls is not None, clock=time.strftime("%H:%M:%S"))
            terminal.show(frame.screen)
            looking = replace(looking, scroll=frame.scroll)
            rows, framed, due = frame.rows, now_ms(), None
            shown = (looking, size, room.version)


def snapshot(
    bootstrap: Bootstrap, formatted: FormattedCluster | None, looking: ViewState, size: tuple[int, int]
) -> Screen:
    """Return the screen when all nodes have answered and there are rates."""
    woken = threading.Event()
    watching = Watching(bootstrap, formatted, woken.set)
    try:
        began = now_ms()
        while now_ms() - began < (AT_LEAST_MS if watching.complete else AT_MOST_MS):
            woken.wait(0.05)
            woken.clear()
            watching.step(looking.view)
        local = formatted is not None
        return render(watching.room, looking, *size, local=local, clock=time.strftime("%H:%M:%S")).screen
    finally:
        watching.close()
