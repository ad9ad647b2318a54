"""`group list|describe|reset|delete`: show consumer groups, and change their offsets."""

import argparse
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from ..client import Admin
from ..client.group_admin import GroupLag, total_lag
from .common.arguments import WrongUsage, admin_of
from .common.output import as_json, table
from .common.time_arguments import EXPECTED, moment
from .transactions import open_in

if TYPE_CHECKING:
    from ..actors.messages.group_admin import GroupDescription, MemberDescription
    from ..client.internals.positions import Where


def run_list(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        found = admin.list_groups(arguments.state, arguments.kind, timeout=arguments.timeout)
    if arguments.json:
        as_json([{"group": one.group, "kind": one.kind, "state": one.state} for one in found])
    elif found:
        table(("GROUP", "KIND", "STATE"), [(one.group, one.kind, one.state) for one in found])
    else:
        print("there are no groups" if not arguments.state and not arguments.kind else "there are no such groups")
    return 0


def run_describe(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        names = arguments.groups or [one.group for one in admin.list_groups(timeout=arguments.timeout)]
        found = [
            (admin.describe_group(name, timeout=arguments.timeout), admin.group_lags(name, timeout=arguments.timeout))
            for name in names
        ]
        held = [(row.topic, row.partition) for _, rows in found for row in rows if row.held_at is not None]
        transactions = {} if arguments.json else open_in(admin, held, arguments.timeout)
    if arguments.json:
        as_json([_plain(description, rows) for description, rows in found])
    elif not found:
        print("there are no groups")
    else:
        for description, rows in found:
            _show(description, rows)
            for row in rows:
                if row.held_at is not None:
                    which = transactions.get((row.topic, row.partition))
                    what = f"{row.topic}-{row.partition}: an open transaction holds readers of committed records back"
                    print(f"{what} at offset {row.held_at}{f' (open: {which})' if which else ''}")
    return 0


def run_reset(arguments: argparse.Namespace) -> int:
    to = reset_position(arguments.to)
    with admin_of(arguments) as admin:
        places = named_places(admin, arguments.topic, arguments.timeout) if arguments.topic else None
        before = admin.group_offsets(arguments.group, timeout=arguments.timeout)
        after = admin.plan_reset(arguments.group, to, places, timeout=arguments.timeout)
        if not arguments.dry_run:
            admin.set_group_offsets(arguments.group, after, timeout=arguments.timeout)
    rows = [(at.topic, at.partition, before.get(at), offset) for at, offset in sorted(after.items())]
    if arguments.json:
        as_json([{"topic": topic, "partition": index, "before": old, "after": new} for topic, index, old, new in rows])
    else:
        shown = [(topic, index, "-" if old is None else old, new) for topic, index, old, new in rows]
        table(("TOPIC", "PARTITION", "BEFORE", "AFTER"), shown)
        if arguments.dry_run:
            print("nothing was changed")
    return 0


def run_delete(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        if not arguments.topic:
            admin.delete_group(arguments.group, timeout=arguments.timeout)
            print(f"deleted group {arguments.group}")
            return 0
        places = named_places(admin, arguments.topic, arguments.timeout)
        admin.delete_group_offsets(arguments.group, places, timeout=arguments.timeout)
    print(f"group {arguments.group} no longer has offsets of {', '.join(arguments.topic)}")
    return 0


# --- What is meant ---


def reset_position(text: str) -> "Where":
    if text in {"earliest", "latest"}:
        return text
    if text.isascii() and text.isdecimal():
        return int(text)
    try:
        return datetime.fromtimestamp(moment(text) / 1000, UTC)
    except argparse.ArgumentTypeError:
        raise WrongUsage(f"--to takes earliest, latest, an offset, {EXPECTED}, not `{text}`") from None


def named_places(admin: "Admin", topics: Sequence[str], timeout: float) -> list[tuple[str, int]]:
    """Return the partitions that `orders` or `orders:3` names."""
    places: dict[tuple[str, int], None] = {}
    for text in topics:
        name, colon, index = text.partition(":")
        if colon and not (index.isascii() and index.isdecimal()):
            raise WrongUsage(f"--topic takes TOPIC or TOPIC:PARTITION, not `{text}`")
        if colon:
            places[name, int(index)] = None
        else:
            [topic] = admin.describe_topics([name], timeout=timeout)
            places.update(((name, partition.index), None) for partition in topic.partitions)
    return [*places]


# --- How it looks ---


def _show(description: "GroupDescription", rows: "Sequence[GroupLag]") -> None:
    members = len(description.members)
    many = "no members" if members == 0 else "one member" if members == 1 else f"{members} members"
    classic = sum(member.classic for member in description.members)
    if classic and description.kind != "classic":
        many += f" ({classic} classic)"
    labels = _labels(description.members)
    protocol = f", assignor {description.protocol}" if description.protocol else ""
    about = f"{description.state}, {description.kind}{protocol}, epoch {description.epoch}"
    print(f"group {description.group}: {about}, {many}, {_behind(rows)}")
    if description.members:
        table(
            ("MEMBER", "CLIENT", "HOST", "EPOCH", "STATE", "PARTITIONS"),
            [
                (
                    f"{member.instance} ({labels[member.member]})" if member.instance else labels[member.member],
                    member.client_id or "-",
                    member.host or "-",
                    member.epoch,
                    member.state or "-",
                    _partitions(description, member),
                )
                for member in description.members
            ],
        )
    if rows:
        table(
            ("TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER"),
            [
                (
                    row.topic,
                    row.partition,
                    "-" if row.committed is None else row.committed,
                    "-" if row.end is None else row.end,
                    "-" if row.lag is None else row.lag,
                    labels.get(row.member) or "-",
                )
                for row in rows
            ],
        )


def _behind(rows: "Sequence[GroupLag]") -> str:
    lag = total_lag(rows)
    if lag is None:
        return "lag -"
    unknown = {
        "a committed offset": sum(row.committed is None for row in rows),
        "a leader": sum(row.end is None for row in rows),
    }
    return f"lag {lag}" + "".join(
        f", {'one partition' if count == 1 else f'{count} partitions'} without {what}"
        for what, count in unknown.items()
        if count
    )


def _partitions(description: "GroupDescription", member: "MemberDescription") -> object:
    """Return how many partitions a member has, or a dash if only the members know."""
    told = description.kind != "classic" or (description.protocol_type == "consumer" and member.assignment)
    return sum(len(of.partitions) for of in member.assigned) if told else "-"


def _labels(members: "Sequence[MemberDescription]") -> dict[str, str]:
    """Return member ids, shortened as far as they stay different. If many begin with the client's id, their random part
    counts.
    """
    labels: dict[str, str] = {}
    for length in (8, 12, 255):
        for member in members:
            named = f"{member.client_id}-" if member.member.startswith(f"{member.client_id}-") else ""
            labels[member.member] = member.member[: len(named) + length]
        if len(set(labels.values())) == len(members):
            break
    return labels


def _plain(description: "GroupDescription", rows: "Sequence[GroupLag]") -> dict[str, object]:
    return {
        "group": description.group,
        "kind": description.kind,
        "state": description.state,
        "protocol": description.protocol,
        "epoch": description.epoch,
        "leader": description.leader,
        "lag": total_lag(rows),
        "members": [
            {
                "member": member.member,
                "instance": member.instance,
                "client_id": member.client_id,
                "host": member.host,
                "epoch": member.epoch,
                "state": member.state,
                "topics": member.topics,
                "pattern": member.pattern,
            }
            for member in description.members
        ],
        "partitions": [row._asdict() for row in rows],
    }
