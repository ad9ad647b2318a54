"""`verify DATA`: check every stored log of a stopped cluster or node."""

import argparse
import re
from pathlib import Path
from typing import TYPE_CHECKING

from ..cluster.directory.layout import ClusterRefused, read_formatted
from ..cluster.directory.process_registry import living
from ..storage.checkpoint import HIGH_WATERMARKS, read_offsets
from ..storage.disk.files import FileReader
from ..storage.identity import IDENTITY
from .common.arguments import WrongUsage
from .common.output import as_json, counted

if TYPE_CHECKING:
    from ..storage.verify import Finding
    from .repair_advice import Repair

_PARTITION = re.compile(r"(?P<topic>[A-Za-z0-9._-]+)-(?P<index>\d+)/")
_METADATA = "metadata/__cluster_metadata-0"


def run_verify(arguments: argparse.Namespace) -> int:
    nodes, copies, findings = examine(Path(arguments.data))
    from .repair_advice import repairs

    alone = Path(arguments.data, IDENTITY).is_file()
    advice = repairs(findings, copies, None if alone else arguments.data)
    aside: list[str] = []
    left = advice
    if arguments.set_aside:
        if alone:
            raise WrongUsage(
                "--set-aside needs the data directory of a cluster, where another node may have an intact copy"
            )
        aside, left = _set_aside(Path(arguments.data), advice)
    if arguments.json:
        as_json(
            {
                "nodes": nodes,
                "partitions": len(copies),
                "findings": [
                    {"node": name or None, "partition": finding.directory or None, "sentence": finding.sentence}
                    for name, finding in findings
                ],
                "advice": [
                    {"node": repair.node or None, "partition": repair.directory or None, "sentence": repair.sentence}
                    for repair in left
                ],
                "set_aside": aside,
            }
        )
    else:
        for name, finding in findings:
            print(f"{name or finding.directory}: {finding.sentence}")
        found = counted(len(findings), "finding") if findings else "no damage found"
        print(f"{counted(len(nodes), 'node')}, {counted(len(copies), 'partition')}: {found}")
        for path in aside:
            print(f"renamed to {path}")
        if aside:
            print("start the cluster, and the nodes copy these logs again")
        if left:
            print("what to do:")
        for repair in left:
            place = " of ".join(filter(None, [repair.directory, repair.node]))
            print(f"  {place}: {repair.sentence}")
    return 1 if left or (findings and not aside) else 0


def _set_aside(directory: Path, advice: "list[Repair]") -> "tuple[list[str], list[Repair]]":
    """Rename the damaged files that may be renamed. Return their new paths, and the advice that remains."""
    from .repair_advice import NOT_FLUSHED, set_aside

    directories = _directories(directory)
    done, left = [], []
    for repair in advice:
        data = directories.get(repair.node, directory)
        name = set_aside(repair, data) if repair.file else None
        if name is not None:
            done.append(str(data / repair.directory / name))
        else:
            left.append(repair._replace(sentence=NOT_FLUSHED) if repair.file else repair)
    return done, left


def examine(directory: Path) -> "tuple[list[str], dict[str, list[str]], list[tuple[str, Finding]]]":
    """Return the checked nodes, the partitions with the nodes that have a copy, and the findings by place.

    Raises ClusterRefused if the cluster is running, or if there is none.
    """
    directories = _directories(directory)
    from ..storage.verify import verify_data_dir, verify_log

    nodes = {name: FileReader(path) for name, path in directories.items()}

    findings: list[tuple[str, Finding]] = []
    for name, reader in nodes.items():
        findings += [(name, finding) for finding in verify_data_dir(reader)]
        if reader.list(_METADATA):
            findings += [(name, finding) for finding in verify_log(reader, _METADATA)]
    partitions = _partitions(nodes)
    for place, names in sorted(partitions.items()):
        findings += [("", finding) for finding in _compare(nodes, place, names)]
    return sorted(nodes), partitions, findings


def _directories(directory: Path) -> dict[str, Path]:
    """Return the data directories and their names for the output."""
    from ..cluster.launch.supervisor import pids

    formatted = read_formatted(directory)
    if formatted is not None:
        running = living(formatted.directory)
        if running:
            raise ClusterRefused(
                f"the cluster in {directory} is running ({pids(running)}), and its logs would change during the check: "
                f"stop it with `barnabas down --data {directory}` first."
            )
        return {f"node-{node.id}": formatted.config.data_of(node) for node in formatted.config.nodes}
    if directory.joinpath(IDENTITY).is_file():
        return {directory.name: directory}
    raise ClusterRefused(f"{directory} is neither the data directory of a cluster nor of a node: check its name.")


def _partitions(nodes: "dict[str, FileReader]") -> dict[str, list[str]]:
    """Return the directory of every partition, and the nodes that have it."""
    found: dict[str, list[str]] = {}
    for name, reader in nodes.items():
        for entry in reader.list(""):
            if _PARTITION.fullmatch(entry):
                found.setdefault(entry[:-1], []).append(name)
    return found


def _compare(nodes: "dict[str, FileReader]", directory: str, names: list[str]) -> "list[Finding]":
    """Compare the replicas of a partition below the smallest high watermark that they know. There they must
    be equal.
    """
    from ..storage.verify import compare_replicas

    match = _PARTITION.fullmatch(f"{directory}/")
    assert match is not None, f"{directory} was matched before"
    place = (match["topic"], int(match["index"]))
    watermarks = [(read_offsets(nodes[name], HIGH_WATERMARKS).offsets or {}).get(place, 0) for name in names]
    if len(names) < 2:
        return []
    return compare_replicas({name: nodes[name] for name in names}, directory, min(watermarks))
