"""Reads from the disks of this machine who votes, and compares it with the nodes that the cluster file names.

The metadata log says who votes. The cluster file says what runs, and where. These functions need neither a majority nor
a running node, and they read the log only if the file differs from that of the first start.
"""

from collections.abc import Callable, Iterable

from ...actors.quorum.voters import is_majority
from ..config.settings import ClusterConfig
from .layout import FormattedCluster


def logged_voters(config: ClusterConfig) -> dict[int, str]:
    """Return the directory ids of the voters in the newest log. Empty if the voters have never changed."""
    from .metadata_counters import newest_image

    return {number: voter.directory_id for number, voter in newest_image(config).voter_set.items()}


def stored_voters(formatted: FormattedCluster) -> dict[int, str]:
    """Return the directory ids of the voters. Empty if this machine has joined, and has not learned them yet."""
    return ({} if formatted.as_founded else logged_voters(formatted.config)) or formatted.founders


def majority_test(formatted: FormattedCluster) -> Callable[[Iterable[int]], bool]:
    """Return a function that says whether some nodes are a majority of the voters, and so can elect a controller."""
    voters = stored_voters(formatted)
    voting = {node for node, directory in voters.items() if formatted.directories.get(node) == directory}
    return lambda nodes: is_majority(voting.intersection(nodes), voters)


def voter_advice(formatted: FormattedCluster) -> dict[int, str]:
    """Return a sentence with a command for each node about which the log and the cluster file disagree."""
    voters = stored_voters(formatted)
    listed = {node.id for node in formatted.config.controllers}
    advice = {}
    for node in filter(formatted.is_here, listed):
        add, replace = (f"`barnabas controller {verb} {node}`" for verb in ("add", "replace"))
        if not voters:
            advice[node] = f"controller {node} may not vote yet: run {add}, or {replace} if it has lost a disk"
        elif node not in voters:
            advice[node] = f"controller {node} does not vote: run {add}"
        elif voters[node] != formatted.directories.get(node):
            advice[node] = f"controller {node} does not vote with this data directory: run {replace}"
    for node in voters.keys() - listed if any(map(formatted.is_here, listed)) else ():
        advice[node] = (
            f"controller {node} votes, but the configuration lacks it: put it there, or run "
            f"`barnabas controller remove {node}`"
        )
    return dict(sorted(advice.items()))
