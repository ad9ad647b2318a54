"""Checks the offsets that a group committed and read back for one partition, like a register that only members of the
group write.

    commit-regress    a client read an older offset than the last one that was committed before its request
    commit-unknown    a client read an offset that no member had committed

A coordinator that does not know yet that it was replaced may return an offset that is as old as its lease. A commit
with an unknown outcome may take effect at any time after its request, or never.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from .history import Op
from .partition_history import Found


def judge(ops: Sequence[Op], lease_us: int) -> tuple[Found, Counter[str]]:
    """Return all anomalies of the groups in a partition, and the number of checked operations."""
    found: Found = []
    counts: Counter[str] = Counter()
    for group in sorted({op.group for op in ops if op.kind in ("commit", "committed")}):
        commits = [op for op in ops if op.kind == "commit" and op.group == group and op.outcome != "fail"]
        answers = [op for op in ops if op.kind == "committed" and op.group == group and op.outcome == "ok"]
        counts.update(commits=len(commits), committed=len(answers))
        for answer in answers:
            found += _check_answer(group, answer, commits, lease_us)
    return found, counts


def _check_answer(group: str, answer: Op, commits: Sequence[Op], lease_us: int) -> Found:
    """Check an answer. It is right if its commit may have been the latest one at some moment between the request and
    the answer.
    """
    over = [op for op in commits if op.outcome == "ok" and op.done < answer.called - lease_us]
    newest = max((op.called for op in over), default=-1)
    what = f"{answer.process} was told {answer.offset} for group {group}"
    if answer.offset < 0:
        return [("commit-regress", f"{what}, {over[-1].offset} had been committed")] if over else []
    same = [op for op in commits if op.offset == answer.offset and op.called <= answer.done]
    if not same:
        return [("commit-unknown", f"{what}, which nobody had committed")]
    # True if each of these commits had ended before a newer one began.
    if all(op.outcome == "ok" and op.done < newest for op in same):
        last = max(over, key=lambda op: op.called)
        return [("commit-regress", f"{what}, {last.offset} had been committed since")]
    return []
