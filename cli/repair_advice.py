"""Advice about the findings of `verify`: one sentence for each damaged partition of a node.

A broker repairs its own logs: when it reads damaged data, it renames the log, leaves the in-sync replicas, and copies
the log from the leader again. But it may never read the old records of a follower. So if another node has an intact
copy, `set_aside` renames the damaged file. The next start then finds a log that ends below its recovery point, which
proves the loss. If the recovery point is unknown, nothing is renamed: a shorter log would look like one that never had
more records.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path
from typing import NamedTuple

from ..storage.checkpoint import RECOVERY_POINTS, read_offsets
from ..storage.disk.files import FileReader
from ..storage.disk.full_sync import full_sync
from ..storage.log.abort_index import ABORTS
from ..storage.log.segment import FORMAT_1_SNAPSHOT_SUFFIX, SNAPSHOT_SUFFIX
from ..storage.verify import Finding

ASIDE = ".damaged"
_SEGMENT = re.compile(r"(?P<base>\d{20})\.log")
_DERIVED = (".index", ".timeindex", ABORTS, SNAPSHOT_SUFFIX, FORMAT_1_SNAPSHOT_SUFFIX)
NOT_FLUSHED = "start the cluster: this part was not flushed, so the node cuts it off and copies it again"
METADATA = "metadata/__cluster_metadata-0"


class Repair(NamedTuple):
    """Advice about the directory of one partition at one node. `directory` is empty for advice about the whole node."""

    node: str
    directory: str
    sentence: str
    file: str = ""  # the damaged file, if it may be renamed


def repairs(
    found: Iterable[tuple[str, Finding]], copies: Mapping[str, Collection[str]], data: str | None
) -> list[Repair]:
    """Return the advice by partition and node. `copies` has the nodes of each partition. Findings without a node are
    differences between replicas.

    `data` is the data directory of the cluster, or None if only one node was checked.
    """
    by_place: dict[tuple[str, str], list[Finding]] = {}
    differ: dict[str, list[Finding]] = {}
    for node, finding in found:
        if node:
            by_place.setdefault((finding.directory, node), []).append(finding)
        else:
            differ.setdefault(finding.directory, []).append(finding)
    damaged = {place for place, findings in by_place.items() if not all(map(_derived, findings))}
    advice: list[Repair] = []
    for directory, node in sorted(by_place):
        whole = sorted(name for name in copies.get(directory, ()) if (directory, name) not in damaged)
        others = [name for name in whole if name != node]
        hurt = (directory, node) in damaged
        file = _log_file(by_place[directory, node]) if others else ""
        advice.append(Repair(node, directory, _sentence(node, directory, others, data, file, hurt=hurt), file))
    unexplained = [
        directory
        for directory in sorted(differ)
        if all((directory, name) not in damaged for name in copies.get(directory, ()))
    ]
    return advice + [Repair("", directory, _different(directory)) for directory in unexplained]


def set_aside(repair: Repair, data: Path) -> str | None:
    """Rename the damaged file of a log below this node's directory. Return its new name, or None if it must not be
    renamed.
    """
    match = _SEGMENT.fullmatch(repair.file)
    topic, _, partition = repair.directory.rpartition("-")
    if match is None:
        return None
    recovered = (read_offsets(FileReader(data), RECOVERY_POINTS).offsets or {}).get((topic, int(partition)), 0)
    if recovered <= int(match["base"]):
        return None  # without a recovery point the next start would treat the missing part as an unfinished write
    path = data / repair.directory / repair.file
    path.rename(path.with_name(f"{repair.file}{ASIDE}"))
    descriptor = os.open(path.parent, os.O_RDONLY)
    try:
        full_sync(descriptor)
    finally:
        os.close(descriptor)
    return f"{repair.file}{ASIDE}"


def _log_file(findings: Iterable[Finding]) -> str:
    return next((finding.file for finding in findings if _SEGMENT.fullmatch(finding.file)), "")


def _derived(finding: Finding) -> bool:
    return finding.file.endswith(_DERIVED)


def _sentence(node: str, directory: str, others: list[str], data: str | None, file: str, *, hurt: bool) -> str:
    if directory == "":
        return f"restore the file, and no other, from a copy of {node}; the node needs its identity to join"
    if not hurt:
        return "nothing: the broker creates this file again"
    if directory == METADATA:
        return (
            f"move the directory {node} away, start the cluster, and run `barnabas controller replace` for this node; "
            "never restore a copy, with which it might vote twice"
        )
    topic, _, partition = directory.rpartition("-")
    if others:
        first = f"`barnabas verify {data} --set-aside`, then " if file else ""
        return (
            f"{' and '.join(others)} {'has' if len(others) == 1 else 'have'} an intact copy: {first}start the cluster, "
            f"and {node} copies it again"
        )
    if data is None:
        return "verify the data directory of the cluster, to see whether another node has an intact copy"
    return (
        f"no node has an intact copy: copy {data}/{node}/{directory} to a safe place first; if the partition has no "
        f"leader when the cluster runs, `barnabas elect-leaders {topic}:{partition} --unclean` shows what would be lost"
    )


def _different(directory: str) -> str:
    topic = directory.rpartition("-")[0]
    return (
        "the copies differ, but none is damaged, which should not happen: keep copies of all of them and report it; "
        f"clients read the copy of the leader, which `barnabas topic describe {topic}` shows"
    )
