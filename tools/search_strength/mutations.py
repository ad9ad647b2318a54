"""Draws small faults blindly: a flipped comparison, a dropped guard, or a dropped flush."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import NamedTuple

from barnabas import actors
from barnabas.simulation.historic_bugs.source_changes import Change

ROOT = Path(actors.__file__).resolve().parents[1]

AREAS = {
    "quorum": ("actors/quorum/*", "actors/controller/snapshotting", "actors/controller/write_queue"),
    "replication": ("actors/replication/*", "actors/broker/isr_maintenance", "actors/broker/produce_purgatory"),
    "recovery": (
        *(f"storage/log/{name}" for name in ("recovery", "log", "leader_epochs", "trimming", "segment_swap")),
        "actors/broker/replicas",
    ),
    "elections": (
        *(f"actors/controller/{name}" for name in ("partition_elections", "isr_changes", "registrations")),
        "actors/metadata/elr_election",
        "actors/broker/role_changes",
    ),
    "transactions": ("actors/transactions/*", "actors/broker/transactions/*", "storage/log/abort_index"),
}
KINDS = {"comparison": 9, "guard": 8, "flush": 3}
"""How often each kind is drawn."""

_FLIPS: dict[type[ast.cmpop], tuple[type[ast.cmpop], ...]] = {
    ast.Lt: (ast.LtE, ast.GtE),
    ast.LtE: (ast.Lt, ast.Gt),
    ast.Gt: (ast.GtE, ast.LtE),
    ast.GtE: (ast.Gt, ast.Lt),
    ast.Eq: (ast.NotEq,),
    ast.NotEq: (ast.Eq,),
}
_STORES = re.compile(r"disk\.\w+$|flush|persist|checkpoint|\b_?(save|write)_?\w*$|\.(lower|raise)(_to)?$")
_PLAIN_DECORATORS = {"property", "staticmethod", "classmethod"}  # others hide a function from `applied`


class Mutation(NamedTuple):
    """One change of a function."""

    kind: str
    sentence: str
    change: Change


def draw(seed: int, count: int) -> dict[str, Mutation]:
    """Return mutations by their numbers. The areas take turns."""
    random = Random(seed)
    possible = [[each for path in _paths(area) for each in _mutations(path)] for area in AREAS]
    drawn: list[Mutation] = []
    while len(drawn) < count:
        [kind] = random.choices(list(KINDS), list(KINDS.values()))
        if left := [each for each in possible[len(drawn) % len(AREAS)] if each.kind == kind and each not in drawn]:
            drawn.append(random.choice(left))
    return {str(number): each for number, each in enumerate(drawn, 1)}


def _paths(area: str) -> list[Path]:
    return [path for pattern in AREAS[area] for path in sorted(ROOT.glob(f"{pattern}.py"))]


def _mutations(path: Path) -> Iterator[Mutation]:
    source, name = path.read_text(), path.relative_to(ROOT)
    lines, tree = source.encode().splitlines(keepends=True), ast.parse(source)
    members = [each for node in tree.body for each in (node.body if isinstance(node, ast.ClassDef) else [node])]
    for function in (each for each in members if isinstance(each, ast.FunctionDef)):
        own = lines[function.lineno - 1 : function.end_lineno]
        stands = b"".join(own)
        if source.count(stands.decode()) > 1 or {*map(ast.unparse, function.decorator_list)} - _PLAIN_DECORATORS:
            continue
        for kind, first, last, text, words in _edits(function):
            begin = sum(map(len, own[: first.lineno - function.lineno])) + first.col_offset
            end = sum(map(len, own[: (last.end_lineno or 0) - function.lineno])) + (last.end_col_offset or 0)
            was = stands[:begin] + text.encode() + stands[end:]
            change = Change(".".join(name.with_suffix("").parts), stands.decode(), was.decode())
            yield Mutation(kind, f"{name}:{first.lineno} {words}", change)


def _edits(node: ast.AST) -> Iterator[tuple[str, ast.expr | ast.stmt, ast.expr | ast.stmt, str, str]]:
    """Yield the kind, the first and the last node to replace, the new text, and a description."""
    match node:
        case ast.Assert() | ast.JoinedStr():
            return
        case ast.Compare(left, [operator], right):
            for flip in _FLIPS.get(type(operator), ()):
                text = ast.unparse(ast.Compare(left, [flip()], right))
                yield "comparison", node, node, text, f"`{ast.unparse(node)}` becomes `{text}`"
        case ast.If(test, [*_, ast.Return() | ast.Continue() | ast.Raise()] as body, []):
            yield "guard", body[0], body[-1], "pass", f"without the guard `{ast.unparse(test)}`"
        case ast.keyword("after", value):
            yield "flush", value, value, "None", f"without waiting for `{ast.unparse(value)}`"
        case ast.Expr(ast.Call(function)) if _STORES.search(ast.unparse(function)):
            yield "flush", node, node, "pass", f"without `{ast.unparse(function)}`"
    for child in ast.iter_child_nodes(node):
        yield from _edits(child)
