"""Decides at which addresses a node looks for the voters: the log says who votes, and the cluster file says where.

An address in the node's cluster file wins over one in the metadata log. The log's addresses serve only for voters that
the file lacks, such as one that was added while the node ran.

A copy of a cluster has the log of the original, with the same cluster id and directory ids. With the addresses in that
log, it would vote in the quorum of the original. Its own file gives it away: the file has moved every voter that it
shares with the log. The node then uses no address from that record.
"""

from __future__ import annotations

from collections.abc import Mapping

from .state import Voter


def locate(
    voters: Mapping[int, Voter], endpoints: Mapping[int, str], broadcasts: Mapping[int, str]
) -> dict[int, Voter]:
    """Return the voters with the addresses to use. `endpoints` and `broadcasts` are those in the cluster file."""
    same = [voter.endpoint == endpoints[number] for number, voter in voters.items() if number in endpoints]
    moved = bool(same) and not any(same)
    located = {}
    for number, voter in sorted(voters.items()):
        if number in endpoints:
            located[number] = Voter(endpoints[number], voter.directory_id, broadcasts.get(number, ""))
        else:
            located[number] = Voter("", voter.directory_id) if moved else voter
    return located
