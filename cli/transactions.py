"""`transaction list|describe|abort`: show transactions, and end one that holds readers back."""

import argparse
import time
from collections.abc import Collection
from typing import TYPE_CHECKING

from ..client.errors import BarnabasError
from .common.arguments import admin_of
from .common.output import as_json, table, wrapped
from .common.partition_arguments import name

if TYPE_CHECKING:
    from ..client import Admin, TransactionDetails, TransactionListing

OPEN = ("Ongoing", "PrepareCommit", "PrepareAbort")


def run_list(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        found = admin.list_transactions(arguments.state, timeout=arguments.timeout)
    if arguments.json:
        as_json([one._asdict() for one in found])
    elif found:
        rows = [(_shown(one.transactional_id), one.state, one.producer_id, _open_for(one)) for one in found]
        table(("TRANSACTIONAL ID", "STATE", "PRODUCER ID", "OPEN FOR"), rows)
    else:
        print("there are no such transactional ids" if arguments.state else "there are no transactional ids")
    return 0


def run_describe(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        found = [admin.describe_transaction(name, timeout=arguments.timeout) for name in arguments.ids]
        found = found or _open_transactions(admin, arguments.timeout)
    if arguments.json:
        as_json([{**one._asdict(), "partitions": [at._asdict() for at in one.partitions]} for one in found])
    elif not found:
        print("there are no open transactions")
    else:
        for one in found:
            _show(one)
    return 0


def run_abort(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        admin.abort_transaction(arguments.id, timeout=arguments.timeout)
    print(f"aborted the transaction of {_shown(arguments.id)}")
    return 0


def open_in(admin: "Admin", partitions: Collection[tuple[str, int]], timeout: float) -> dict[tuple[str, int], str]:
    """Name the open transactions in each of these partitions, the oldest first, as far as this user may see them."""
    try:
        found = _open_transactions(admin, timeout) if partitions else []
    except BarnabasError:  # the caller has its own result, also while a transaction coordinator is down
        return {}
    names: dict[tuple[str, int], list[str]] = {}
    for one in sorted(found, key=lambda one: one.started_ms or 0):
        for at in one.partitions:
            names.setdefault(at, []).append(f"{_shown(one.transactional_id)} for {_open_for(one)}")
    return {at: ", ".join(each) for at, each in names.items()}


def _open_transactions(admin: "Admin", timeout: float) -> "list[TransactionDetails]":
    listed = admin.list_transactions(OPEN, timeout=timeout)
    described = (admin.describe_transaction(one.transactional_id, timeout=timeout) for one in listed)
    return [one for one in described if one.state in OPEN]


def _show(one: "TransactionDetails") -> None:
    age = f" for {_open_for(one)}" if one.state in OPEN else ""
    producer = f"producer {one.producer_id} in epoch {one.producer_epoch}"
    print(f"{_shown(one.transactional_id)}: {one.state}{age}, timeout {one.timeout_ms / 1000:g} s, {producer}")
    for what, names in (("partitions", [*map(name, one.partitions)]), ("groups", [*map(_shown, one.groups)])):
        if names:
            print(wrapped(f"{what}: {', '.join(names)}", 2))


def _open_for(one: "TransactionListing | TransactionDetails") -> str:
    if one.state not in OPEN or one.started_ms is None:
        return "-"
    return f"{max(0, time.time() - one.started_ms / 1000):.1f} s"


def _shown(name: str) -> str:
    """Clients choose these names, so a name must not control the terminal or begin a new line."""
    return name if name.isprintable() else repr(name)
