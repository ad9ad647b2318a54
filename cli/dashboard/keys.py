"""The state that the user has chosen with keys, and how each key changes it: a pure function, tested without a
terminal.

`press(state, key, room)` returns the next state, and an action if the key affects a node. The user must first choose
the node by its number, so that one wrong key cannot kill a node.
"""

from __future__ import annotations

from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from ..parsers.dashboard import VIEWS

NO_NODE = -1
BY_LETTER = {"p": "partitions", "b": "brokers", "g": "groups", "e": "events"}
VERBS = {"k": "kill", "s": "stop", "c": "continue", "r": "restart"}


class ViewState(msgspec.Struct, frozen=True):
    """The view and the options that the user has chosen."""

    view: str = "partitions"
    filter: str = ""
    internal: bool = False  # whether the user has asked for internal topics
    typing: bool = False  # whether the user is typing the filter
    paused: bool = False  # whether the screen is frozen
    scroll: int = 0  # rows of the view that are scrolled out at the top
    node: int = NO_NODE  # the chosen node
    help: bool = False
    message: str = ""  # the result of the last key, for the last line
    over: bool = False  # whether the user wants to quit

    @property
    def shows_internal(self) -> bool:
        """Whether internal topics are shown. A filter that begins like their names asks for them too."""
        return self.internal or self.filter.startswith(("__", "_sch"))


class Action(NamedTuple):
    """An action on a node of a local cluster."""

    verb: str  # kill, stop, continue or restart
    node: int


def press(
    state: ViewState, key: str, nodes: list[int], *, local: bool, rows: int = 10
) -> tuple[ViewState, Action | None]:
    """Return the state and the action after this key. `key` is a letter, or up, down, page up, page down, home, tab,
    enter, escape, backspace, end of input.

    `nodes` are the ids of all nodes. `local` says whether they run on this machine. `rows` is the number of rows that
    the view shows.
    """
    state = replace(state, message="")
    if key in ("end of input", "interrupt"):
        return replace(state, over=True), None
    if state.typing:
        return _type(state, key), None
    if state.help:
        return replace(state, help=False, over=key == "q"), None
    if key in VERBS:
        return _act(state, VERBS[key], nodes, local=local)
    if key.isdigit() or key == "n":
        return _choose(state, key, nodes), None
    return _look(state, key, rows), None


def _type(state: ViewState, key: str) -> ViewState:
    match key:
        case "enter":
            return replace(state, typing=False)
        case "escape":
            return replace(state, typing=False, filter="")
        case "backspace":
            return replace(state, filter=state.filter[:-1], scroll=0)
        case _ if len(key) == 1 and key.isprintable():
            return replace(state, filter=state.filter + key, scroll=0)
        case _:
            return state


def _act(state: ViewState, verb: str, nodes: list[int], *, local: bool) -> tuple[ViewState, Action | None]:
    if not local:
        return replace(state, message="This cluster runs on another machine: stop and start its nodes there."), None
    if state.node not in nodes:
        return replace(state, message=f"Which node? Press its number first, then {verb[0]} to {verb} it."), None
    return state, Action(verb, state.node)


def _choose(state: ViewState, key: str, nodes: list[int]) -> ViewState:
    if key == "n":
        later = [node for node in nodes if node > state.node]
        return replace(state, node=later[0] if later else nodes[0] if nodes else NO_NODE)
    node = int(key)
    if node == state.node or (node == 0 and node not in nodes):
        return replace(state, node=NO_NODE)
    if node not in nodes:
        return replace(state, message=f"There is no node {node}.")
    return replace(state, node=node)


def _look(state: ViewState, key: str, rows: int) -> ViewState:
    match key:
        case "q":
            return replace(state, over=True)
        case "?" | "h":
            return replace(state, help=True)
        case "tab":
            return replace(state, view=VIEWS[(VIEWS.index(state.view) + 1) % len(VIEWS)], scroll=0)
        case "i":
            return replace(state, internal=not state.internal, scroll=0)
        case "/":
            return replace(state, typing=True)
        case "escape":
            return replace(state, filter="", node=NO_NODE, scroll=0)
        case " ":
            return replace(state, paused=not state.paused)
        case "up":
            return replace(state, scroll=max(0, state.scroll - 1))
        case "down":
            return replace(state, scroll=state.scroll + 1)
        case "page up":
            return replace(state, scroll=max(0, state.scroll - rows))
        case "page down":
            return replace(state, scroll=state.scroll + rows)
        case "home":
            return replace(state, scroll=0)
        case _ if key in BY_LETTER:
            return replace(state, view=BY_LETTER[key], scroll=0)
        case _:
            return state
