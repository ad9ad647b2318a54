"""Defines faults, and the moves that choose them at random.

A `Fault` is one thing that breaks at one moment. Its fields contain everything that was chosen at random: the host, the
duration, a seed. So a list of faults with their times is a *schedule*: it can be saved, replayed and shortened
(`schedule`), and it keeps its meaning when the code changes.

A *move* is a function that chooses faults at random. It yields each fault with a delay from now. A decorator registers
the move. Each seed of the simulator chooses how often a move is used, if at all:

    class Unplug(Fault, frozen=True):
        host: str
        down_us: int

        def strike(self, nemesis: Nemesis) -> bool:
            return nemesis.kill(self.host, self.down_us)   # False: nothing happened, so the fault does not count

    @move
    def unplug(nemesis: Nemesis) -> Draws:
        yield 0, Unplug(nemesis.chosen(nemesis.servers), nemesis.down_us())

Put both into a file in `moves/`, and import this file in `moves/__init__.py`. The random choice, the log, schedules,
replays and shrinking then include the new fault.

A move can also wait for an event of an actor, such as a truncated log or a new leader: it yields `When`. The faults
that follow the event are recorded with their times like all others, so a schedule does not contain the waiting.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, ClassVar, NamedTuple

import msgspec

from ..actors.kernel import Event

Micros = int
Draws = Iterator[tuple[Micros, "Fault | When"]]
Move = Callable[[Any], Draws]

HOSTS = frozenset(("host", "source", "target", "watcher", "gone", "publisher", "subscriber"))
"""The fields of faults that name a host. In a shortened schedule, this host may not exist any more."""

MOVES: dict[str, Move] = {}
"""All moves by name, in the order of their registration. Complete after the import of `moves`."""


def move(function: Move) -> Move:
    """Register a move. Its name is the name of the function."""
    name = function.__name__
    assert name not in MOVES, f"there is a move {name} already"
    MOVES[name] = function
    return function


class When(NamedTuple):
    """Waits for an event. When the event happens within `for_us`, the faults from `then` are injected, with delays from
    that moment.
    """

    event: type[Event]
    host: str  # the host that reports the event; "": any host
    for_us: Micros
    then: Callable[[], Draws]


def snake_case(name: str) -> str:
    """Convert the name of a class to its name in logs and schedules: `PowerLoss` becomes `power_loss`."""
    return "".join(f"_{letter.lower()}" if letter.isupper() else letter for letter in name).lstrip("_")


class Fault(msgspec.Struct, frozen=True, tag_field="do", tag=snake_case):
    """Something that breaks. The fields contain everything that was chosen at random."""

    harmless: ClassVar[bool] = False
    """Whether this fault only prepares another one. Then it is not counted."""

    def strike(self, nemesis: Any) -> bool:  # noqa: ANN401  # the `Nemesis`, which imports this module
        """Inject the fault now. Return False if there was nothing to break."""
        raise NotImplementedError

    def sentence(self) -> str:
        """Describe the fields of the fault, for a line of the log. The line also has the kind of the fault."""
        fields = msgspec.structs.asdict(self).items()
        return ", ".join(str(value) if name == "host" else f"{name} {value}" for name, value in fields)

    @property
    def lasts_us(self) -> Micros:
        """How long the fault lasts."""
        return int(getattr(self, "for_us", getattr(self, "down_us", 0)))

    @property
    def hosts(self) -> list[str]:
        """The hosts that the fault names."""
        return [value for name, value in msgspec.structs.asdict(self).items() if name in HOSTS]

    @property
    def kind(self) -> str:
        """The name of the fault in logs and statistics."""
        return snake_case(type(self).__name__)


def seconds(micros: Micros) -> str:
    """Format a duration in seconds."""
    return f"{micros / 1e6:.2f} s"
