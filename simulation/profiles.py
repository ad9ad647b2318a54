"""The profiles of aimed runs: a small cluster in which one part of Barnabas has much to do (`aimed_faults`)."""

from __future__ import annotations

from typing import NamedTuple

from .swarm import Settings


class Profile(NamedTuple):
    """The workloads of a run, and the sites that its faults aim at."""

    sites: str  # a regular expression that finds the names of this part's sites
    workloads: tuple[tuple[str, ...], ...]  # a seed takes one of these sets
    produce_every_ms: int = 120  # of the plain writes
    figures: dict[str, Settings] = {}  # noqa: RUF012  # for each workload: settings that replace random ones
    brief: bool = False  # for many cheap seeds: only the checks of backups, and no last phases


PROFILES = {
    "quorum": Profile(
        "quorum|voters|controller|metadata|snapshots/",
        (("changes", "tools"), ("changes", "recreated"), ("voters",), ("changes", "levels")),
    ),
    "replication": Profile(
        r"replication|produce\.|brokers?\.|epoch|^\w+ t#-#|^\w+ (expiring|recreated)|checkpoint",
        ((), ("kafka",), ("changes",), ("expiring",), ("changes", "expiring"), ("recreated",)),
        produce_every_ms=40,
    ),
    "compaction": Profile(
        "table|Compact",
        (("table",), ("table",), ("table", "changes")),
        figures={"table": {"producers": 1, "every_ms": 100, "segment_bytes": 500}},
    ),
    "groups": Profile("group|offsets|coordinator", (("groups",), ("groups", "kafka"), ("groups", "tools"))),
    "transactions": Profile("transaction|Producer|coordinator|aborts", (("transactions",),)),
    "backups": Profile(
        r"consume\.|epoch_ends|metadata\.MetadataRange|PartitionsDone|balances|Compact|transaction",
        (("transactions", "backups"),),
        figures={
            "transactions": {
                "every_us": 120_000,
                "timeout_ms": 700,
                "trouble": 0.05,
                "abandons": False,
            }
        },
        brief=True,
    ),
}
IN_TURN = [name for name, profile in PROFILES.items() if not profile.brief]


def profile_of(seed: int) -> str:
    """Even seeds take the profiles in turn. Odd seeds are full runs, and have none."""
    return "" if seed % 2 else IN_TURN[seed // 2 % len(IN_TURN)]
