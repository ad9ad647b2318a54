"""Judges the output of a scenario's [pipeline]."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import NamedTuple

Input = tuple[int, int]
"""A partition of the topic `chaos`, and an offset."""


class Output(NamedTuple):
    """A record that a consumer with `read_committed` has got. `size` counts the records of its transaction."""

    transaction: str
    size: int
    input: Input


class PipelineEvidence(NamedTuple):
    """The data of a pipeline that the checks use."""

    inputs: Collection[Input]
    live: Sequence[Output]  # read during the run
    final: Sequence[Output]  # read at its end
    asked: Collection[str]  # the transactions whose application has asked for a commit
    aborted: Collection[str]  # those whose application was told of an abort
    killed: int  # applications


def judge_pipeline(evidence: PipelineEvidence) -> list[tuple[str, bool, str]]:
    """Return each check, whether it holds, and its finding."""
    wrong: set[Input] = set()
    torn: set[str] = set()
    for outputs in (evidence.live, evidence.final):
        copies, sizes = Counter(each.input for each in outputs), Counter(each.transaction for each in outputs)
        wrong.update(at for at in {*evidence.inputs, *copies} if copies[at] != 1)
        torn.update(each.transaction for each in outputs if sizes[each.transaction] != each.size)
    read = {each.transaction for each in (*evidence.live, *evidence.final)}
    forbidden = {name for name in read if name not in evidence.asked or name in evidence.aborted}
    once = f"{len(evidence.inputs)} inputs; killed applications: {evidence.killed}"
    return [
        ("every input is once in the output", bool(read) and not wrong, _first(wrong) or once),
        ("no transaction is torn", not torn, _first(torn) or f"{len(read)} transactions"),
        ("no aborted record is read", not forbidden, _first(forbidden) or f"{len(evidence.aborted)} aborts"),
    ]


def _first(wrong: set[Input] | set[str]) -> str:
    return f"{len(wrong)} wrong, the first one: {min(wrong)}" if wrong else ""
