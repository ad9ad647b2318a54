"""The oracle: it sees the state of the whole cluster, and checks the invariants after every event.

The oracle observes a `World` from outside: the messages that are sent and delivered, and the state of each host after
an input. It calls its checkers (`invariants/`) in a fixed order. Each checker stores what it has seen. A checker only
looks at the current host, only if an actor ran that it is interested in (actors share no memory), and only at changes.

Many invariants have a condition ("if a write is acknowledged, then ..."). A checker calls `premise(name)` each time the
condition is true. So a run can report how often it really tested an invariant. If the condition is never true, the run
proves nothing about the invariant. A violated invariant raises `Violation`, which ends the run immediately at the event
that caused it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from typing import ClassVar, NamedTuple, NoReturn

from ..actors.kernel import Address, Event, Message
from ..actors.messages.envelope import Envelope
from ..storage.disk.memory import MemoryDisk
from .lossy_logs import LossyLogs
from .world import Host, World


class Violation(Exception):
    """An invariant is violated."""

    def __init__(self, invariant: str, sentence: str, time_us: int, event: int) -> None:
        super().__init__(f"{invariant} at {time_us / 1e6:.6f} s, event {event}: {sentence}")
        self.invariant = invariant
        self.sentence = sentence
        self.time_us = time_us
        self.event = event


class Checker:
    """The base class of all checkers. Subclasses override the methods that they need; only these are called.

    To add a checker, write a module in `invariants/`, add a line to `registry.families`, and add a test with a wrong
    state for each invariant to `tests/simulation/invariants/test_invariants.py`.
    """

    oracle: Oracle

    clients_too: ClassVar[bool] = False
    """Whether `handled` is also called for hosts that only run clients."""

    looks_at: ClassVar[frozenset[str] | None] = None
    """The actors whose state `handled` checks. It is called when one of them has run. None: it is called after every
    input.
    """

    says: ClassVar[tuple[type[Message], ...] | None] = None
    """The types of messages for which `sent` is called. None: all."""

    hears: ClassVar[tuple[type[Message], ...] | None] = None
    """The types of messages for which `delivered` is called. None: all."""

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        """Called when `source` sends a message. `handled` was already called for the new state of the sender."""

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        """Called before a message is handled."""

    def handled(self, world: World, host: Host) -> None:
        """Called after a host has handled an input."""

    def passed(self) -> None:
        """Called instead of `handled` if none of the actors in `looks_at` has run."""

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        """Called when an actor emits an event."""

    def at_rest(self, world: World) -> None:
        """Called at the end of the run, when all faults are repaired and the cluster has recovered."""

    def premise(self, name: str) -> None:
        """Count that the condition of an invariant is true."""
        self.oracle.premises[name] += 1

    def violated(self, invariant: str, sentence: str) -> NoReturn:
        """Report a violation. This ends the run."""
        self.oracle.violated(invariant, sentence)


class _Lookers(NamedTuple):
    """The checkers to call after an input: those that check the state, and those that only need to know that there was
    an input.
    """

    handled: tuple[Callable[[World, Host], None], ...]
    passed: tuple[Callable[[], None], ...]


def _ran(host: Host) -> frozenset[str]:
    node = host.node
    return frozenset(node.ran) if node is not None else frozenset()


class Oracle:
    """Observes a `World`, and calls the checkers."""

    def __init__(self, checkers: Iterable[Checker]) -> None:
        self.checkers = list(checkers)
        self.premises: Counter[str] = Counter()  # how often the condition of each invariant was true
        self.events: Counter[str] = Counter()  # the number of events that actors emitted, by kind
        self.lossy = LossyLogs()
        self.lossy_voters: set[str] = set()  # hosts that may have lost flushed metadata
        self._world: World | None = None
        self._looked = (-1, "")  # the step and the host that the checkers saw last
        for checker in self.checkers:
            checker.oracle = self
        self._sent = [c for c in self.checkers if type(c).sent is not Checker.sent]
        # by type of message: the checkers to call
        self._sent_of: dict[type, list[Callable[[World, str, str, Envelope], None]]] = {}
        self._delivered = [c for c in self.checkers if type(c).delivered is not Checker.delivered]
        self._delivered_of: dict[type, list[Callable[[World, str, Envelope], None]]] = {}
        self._looking = [c for c in self.checkers if type(c).handled is not Checker.handled]
        # by whether the host is a server, and by the actors that ran: the checkers to call
        self._lookers: dict[tuple[bool, frozenset[str] | None], _Lookers] = {}
        self._happened = [c.happened for c in self.checkers if type(c).happened is not Checker.happened]

    def violated(self, invariant: str, sentence: str) -> NoReturn:
        """Raise a `Violation` with the time and the number of the current event."""
        world = self._world
        raise Violation(invariant, sentence, world.now if world else 0, world.steps if world else 0)

    def message_kinds(self) -> list[str]:
        """Return the names of the messages that were sent or delivered so far."""
        return sorted(kind.__name__ for kind in {*self._sent_of, *self._delivered_of})

    def look(self, world: World, host: Host, ran: frozenset[str] | None = None) -> None:
        """Let the checkers see the new state of a host before they check a message that depends on this state.

        `ran` names the actors whose state may have changed. None means all actors.
        """
        node = host.node
        if node is None:
            return
        server = "broker" in node.actors or "controller" in node.actors
        found = self._lookers.get((server, ran))
        if found is None:
            found = self._lookers[server, ran] = self._looking_at(ran, server=server)
        for passed in found.passed:
            passed()
        disk = host.disk
        if not server or not isinstance(disk, MemoryDisk):
            for handled in found.handled:
                handled(world, host)
            return
        disk.all_readable = True
        try:
            for handled in found.handled:
                handled(world, host)
        finally:
            disk.all_readable = False

    def _looking_at(self, ran: frozenset[str] | None, *, server: bool) -> _Lookers:
        """Divide the checkers: those that must check a host after these actors have run, and those that only need to
        know it.
        """
        looking: list[Checker] = []
        passing: list[Checker] = []
        for checker in self._looking:
            if server or checker.clients_too:
                looks = ran is None or checker.looks_at is None or not checker.looks_at.isdisjoint(ran)
                (looking if looks else passing).append(checker)
        return _Lookers(
            tuple(checker.handled for checker in looking),
            tuple(checker.passed for checker in passing if type(checker).passed is not Checker.passed),
        )

    def at_rest(self, world: World) -> None:
        """Run the final checks."""
        self._world = world
        for checker in self.checkers:
            checker.at_rest(world)

    # --- The interface for the world ---

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        self._world = world
        if self._sent and self._looked != (world.steps, source):
            self._looked = (world.steps, source)
            host = world.hosts[source]
            self.look(world, host, _ran(host))
        kind = type(envelope.body)
        told = self._sent_of.get(kind)
        if told is None:
            told = self._sent_of[kind] = [c.sent for c in self._sent if c.says is None or kind in c.says]
        for sent in told:
            sent(world, source, to, envelope)

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        self._world = world
        kind = type(envelope.body)
        told = self._delivered_of.get(kind)
        if told is None:
            told = [c.delivered for c in self._delivered if c.hears is None or kind in c.hears]
            self._delivered_of[kind] = told
        for delivered in told:
            delivered(world, target, envelope)

    def handled(self, world: World, host: Host) -> None:
        self._world = world
        if self._looked == (world.steps, host.name):
            self._looked = (-1, "")  # the checkers saw this state when the host sent a message
            return
        self.look(world, host, _ran(host))

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        self._world = world
        self.events[type(event).__name__] += 1
        for happened in self._happened:
            happened(world, host, actor, event)
