"""The commands for the proxy between the nodes, and its replies. Each is one JSON object on a line.

    {"do": "change", "ways": [[1, 2]], "held": true}      node 2 receives nothing from node 1 any more
    {"do": "change", "ways": [[1, 2]], "delay_ms": 50}    node 2 receives everything from node 1 50 ms later
    {"do": "heal", "ways": [[1, 2]]}                      the link from node 1 to node 2 has no faults any more
    {"do": "reset", "ways": [[1, 2]]}                     all connections between node 1 and node 2 are reset
    {"do": "show"}                                        nothing changes; the reply has the state of all links

`ways` is a list of links. A link is an ordered pair of nodes: all bytes that the first node sends to the second, on any
connection, as requests, replies or broadcasts.
"""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct

Milliseconds = Annotated[int, Meta(ge=0, le=600_000)]
BytesPerSecond = Annotated[int, Meta(ge=0, le=1 << 40)]
Pair = tuple[int, int]


class LinkState(Struct, frozen=True):
    """The faults of one link, and its traffic."""

    source: int
    target: int
    held: bool = False  # no byte arrives
    delay_ms: int = 0  # all bytes arrive so much later ...
    jitter_ms: int = 0  # ... plus a random time of up to this, drawn for each piece; the order stays
    bytes_per_s: int = 0  # the most bytes that arrive in a second; 0: no limit
    connections: int = 0  # connections that use this link now
    bytes: int = 0  # bytes that have passed since the proxy started

    @property
    def faulty(self) -> bool:
        """Whether the link has any fault."""
        return self.held or self.delay_ms > 0 or self.jitter_ms > 0 or self.bytes_per_s > 0


class ChangeLink(Struct, frozen=True, tag_field="do", tag="change", forbid_unknown_fields=True):
    """Change the faults of these links. None keeps the present value."""

    ways: list[Pair]
    held: bool | None = None
    delay_ms: Milliseconds | None = None
    jitter_ms: Milliseconds | None = None
    bytes_per_s: BytesPerSecond | None = None


class Heal(Struct, frozen=True, tag_field="do", tag="heal", forbid_unknown_fields=True):
    """Remove all faults of these links. Held bytes now arrive, as after a network cable is plugged in again."""

    ways: list[Pair]


class ResetConnections(Struct, frozen=True, tag_field="do", tag="reset", forbid_unknown_fields=True):
    """Reset the connections that use these links. Bytes that have not arrived are lost. The nodes may connect again."""

    ways: list[Pair]


class Show(Struct, frozen=True, tag_field="do", tag="show", forbid_unknown_fields=True):
    """Return the state of all links, and change nothing."""


Order = ChangeLink | Heal | ResetConnections | Show


class ProxyReply(Struct, frozen=True):
    """The state of all links after the command, or the reason why the proxy did not execute it."""

    error: str = ""
    ways: list[LinkState] = []
