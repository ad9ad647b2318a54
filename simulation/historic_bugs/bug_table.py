"""The historic bugs that the simulator can put back into the code, with a description of each.

Most bugs have a scenario that triggers them. In this scenario, the first violated invariant must be one of those that
the bug names. `hunt` in `bugs` runs random seeds instead. There, any violation counts if the same seed has no violation
without the bug.

To add a bug, add its source code to `bug_sources` and a row here.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import msgspec

from ..scenarios import disks, groups, kafka, levels, replication, retention, transactions
from ..scenarios.disks import PageCacheStage
from ..scenarios.groups import GroupStage, stage
from ..scenarios.replication import ScenarioStage
from ..scenarios.retention import LifeStage
from ..scenarios.transactions import TransactionStage


class Bug(msgspec.Struct, frozen=True):
    """A bug that can be put back into the code."""

    name: str
    row: int  # means nothing here; `--json` has this key since the first release
    history: str  # the project and issue where the bug was first found
    what: str
    invariants: tuple[str, ...]  # the invariants that the bug may violate
    scenario: Callable[[Any], None] | None = None  # triggers the bug; None: only random seeds find it
    stages: Callable[[int], ScenarioStage] = ScenarioStage  # creates the cluster for the scenario from a seed
    rare: bool = False  # random seeds find it too seldom, so `simulate --bugs` plays its scenario
    workload: str = ""  # the search uses seeds with only this workload besides the first; "": those that the seed draws


def _of_transactions(name: str, row: int, history: str, what: str, *invariants: str) -> Bug:
    return Bug(name, row, history, what, invariants, workload="transactions")


def _of_voters(name: str, history: str, what: str, *invariants: str) -> Bug:
    return Bug(name, 0, history, what, invariants, workload="voters")


def _of_backups(name: str, what: str, *invariants: str) -> Bug:
    return Bug(name, 0, "a prototype of backups", what, invariants, workload="backups")


BUGS = (
    Bug(
        "ignore-divergence", 1, "KIP-101, KAFKA-3919", "a follower keeps a tail that its leader does not have",
        ("P2", "P14"), replication.a_tail_comes_back,
    ),
    Bug(
        "no-epoch-start-entry", 3, "KAFKA-7415", "an epoch is not in its leader's cache before the first write",
        ("P15",), replication.two_elections,
    ),
    Bug(
        "join-below-epoch-start", 4, "KAFKA-7128", "a follower joins the ISR before it has reached the leader's epoch",
        ("P18", "P5"), replication.a_new_leader_that_knows_little,
    ),
    Bug(
        "fetch-without-epoch", 6, "KAFKA-7395", "a fetch of an earlier leader epoch moves the high watermark",
        ("P5", "P8", "P17", "COUNTED"), replication.a_fetch_of_an_earlier_epoch,
    ),
    Bug(
        "answers-of-other-epochs", 7, "KAFKA-7786, KAFKA-8429", "a follower truncates after an old leader's answer",
        ("P13",), replication.an_answer_of_an_earlier_epoch,
    ),
    Bug(
        "keep-cache-at-end", 8, "KAFKA-10706", "a cut at the very end keeps an epoch without records, for ever",
        ("L5", "L6"), replication.elections_without_a_write,
    ),
    Bug(
        "hw-before-truncation", 10, "KAFKA-14704", "a follower adopts the high watermark before it has cut its log",
        ("P3",), replication.a_tail_comes_back,
    ),
    Bug(
        "divergence-is-progress", 11, "KAFKA-13141", "a fetch from a log that differs counts as progress",
        ("P5", "P8"), replication.a_tail_asks_to_join,
    ),
    Bug(
        "hw-ignores-proposal", 13, "KAFKA-13091, KAFKA-13254", "the high watermark passes a joining replica",
        ("P6",), replication.a_join_whose_answer_is_lost,
    ),
    Bug(
        "fenced-may-join", 14, "KAFKA-13916 (KIP-841)", "a leader proposes a follower that is fenced",
        ("P18",), replication.a_fenced_follower_keeps_up,
    ),
    Bug(
        "any-broker-epoch", 15, "KAFKA-14617 (KIP-903), CVE-2018-1288", "a fetch with a wrong broker epoch counts",
        ("P5", "P8", "P17", "COUNTED"), replication.a_fetch_of_a_dead_life,
    ),
    Bug(
        "hw-below-min-insync", 17, "KAFKA-15583", "the high watermark moves while too few are in sync",
        ("P4", "P5", "P13"),
    ),
    Bug(
        "vote-before-durable", 24, "KAFKA-10527", "a voter sends its vote before it is on disk",
        ("R2", "R3"),
    ),
    Bug(
        "no-check-quorum", 25, "KAFKA-15489", "a controller stays active without a majority",
        ("R13",), replication.a_controller_alone,
    ),
    Bug(
        "read-uncommitted", 29, "KAFKA-9807", "consumers get what lies above the high watermark",
        ("P20",),
    ),
    Bug(
        "keep-recovery-point", 31, "KAFKA-9892, KAFKA-3968", "a log is cut below its recovery point, which stays",
        ("DURABLE",), replication.a_crash_after_a_cut,
    ),
    Bug(
        "forget-sequences", 40, "redpanda#3039", "the answer to a repeated write does not name the first one's offset",
        ("P22",),
    ),
    Bug(
        "no-lease", 46, "etcd#20418", "an isolated leader answers with outdated offsets",
        ("stale-latest",), replication.an_old_leader_and_its_listener,
    ),
    Bug(
        "commit-old-epoch", 0, "Raft, figure 8", "a leader commits by counting records of an earlier epoch",
        ("R7",),
    ),
    Bug(
        "ack-before-replication", 0, "Kafka 0.8 (Jepsen, 2013)", "a write is acknowledged as soon as the leader has it",
        ("P8",),
    ),
    Bug(
        "expire-live-offsets", 41, "KAFKA-13636, KAFKA-8069", "offsets of a group that has members are forgotten",
        ("G7",), groups.a_group_that_commits_seldom, stage({"retention_ms": 1_500, "keep_us": 3_000_000}),
    ),
    Bug(
        "no-sync-timer", 42, "KAFKA-12890, KAFKA-9752", "a round of the classic protocol waits for its leader for ever",
        ("GL1",), groups.a_leader_that_does_not_sync, stage({"classic": 2}),
    ),
    Bug(
        "load-waits-for-records", 43, "KAFKA-7286, KAFKA-9065", "a coordinator never finishes loading its partition",
        ("GL2",), groups.a_group_larger_than_a_read, stage({"classic": 2, "weight": 40_000}),
    ),
    Bug(
        "serve-half-loaded", 0, "KAFKA-5600", "a coordinator answers before it has read everything",
        ("G6",), groups.a_coordinator_that_has_read_half, GroupStage, rare=True,
    ),
    Bug(
        "reply-before-commit", 0, "Kafka before KIP-1041", "a commit is answered before it is committed",
        ("G6",), groups.a_coordinator_alone_with_its_members, GroupStage,
    ),
    Bug(
        "zombies-commit", 0, "KAFKA-8225, KAFKA-14499", "a member that was removed from its group can still commit",
        ("G5",), groups.a_member_that_slept, GroupStage,
    ),
    Bug(
        "give-before-revoke", 0, "KIP-848", "a partition is given to another one before its owner has let go",
        ("G1", "G2"), groups.a_member_that_lets_go_late, stage({"slow_us": 1_000_000}),
    ),
    Bug(
        "old-copies-count", 0, "datagrams", "an old copy of a commit takes a group back",
        ("G6",), groups.a_commit_that_comes_again, stage({"keep_us": 1_000_000}),
    ),
    Bug(
        "coordinator-without-lease", 0, "etcd#20418", "an isolated coordinator answers with outdated offsets",
        ("G6",), groups.an_old_coordinator_and_its_listener, stage({"session_ms": 30_000}),
    ),
    Bug(
        "unbounded-group", 0, "KAFKA-7641", "a group takes any number of members",
        ("G8",), groups.a_member_too_many, stage({"max_members": 2}),
    ),
    Bug(
        "unknown-epoch-passes", 2, "KIP-279, KAFKA-6361", "a follower goes on that has an epoch its leader never had",
        ("P2", "P14", "P1", "P3", "R5", "L6"), replication.an_epoch_that_the_leader_never_had,
    ),
    Bug(
        "forget-epoch-zero", 9, "KAFKA-10432", "a recovery forgets epoch 0",
        ("P15",),
    ),
    Bug(
        "empty-answer-forgets-epoch", 12, "KAFKA-15510", "after an answer without records a follower says no epoch",
        ("P5", "P2", "P14", "P1", "P3"), replication.a_tail_that_waited_for_more,
    ),
    Bug(
        "unproved-keeps-place", 16, "KIP-966", "a disk that proves nothing may lead: last replica standing",
        ("P4", "P5", "P13"), disks.the_last_one_standing_loses_power, PageCacheStage,
    ),
    Bug(
        "hw-waits-for-all", 18, "KAFKA-15021", "the high watermark waits for a replica that is not in sync",
        ("L5", "P8", "L6"), replication.a_follower_that_is_gone,
    ),
    Bug(
        "proposal-sent-once", 19, "KAFKA-14144", "a proposal whose answer is lost is never sent again",
        ("L6",),
    ),
    Bug(
        "early-fetch-is-lost", 0, "our own", "a fetch that comes just before the role is neither counted nor refused",
        ("L6",),
    ),
    Bug(
        "expire-one-by-one", 22, "KAFKA-13173", "of several sessions that end at once, each is dealt with by itself",
        ("P19",), replication.sessions_that_end_at_once,
    ),
    Bug(
        "sequences-before-append", 30, "KAFKA-6683", "a producer's sequence is taken although its batch is refused",
        ("P8", "P22"), disks.a_disk_without_room_for_a_while,
    ),
    Bug(
        "corruption-is-a-torn-tail", 45, "nats-server#7549", "recovery truncates at damage in the middle of a log",
        ("DURABLE", "P4", "P13", "P5"), disks.a_rotten_log_is_back_first,
    ),
    Bug(
        "first-back-leads", 0, "our own", "after a power failure the first replica that returns is elected",
        ("P4", "P13"), disks.a_rotten_tail_is_back_first,
    ),
    Bug(
        "clean-beyond-hw", 44, "KAFKA-13194", "the cleaner compacts what is not committed yet",
        ("P25",), retention.a_leader_alone_with_its_producers, LifeStage,
    ),
    Bug(
        "expire-beyond-hw", 48, "KAFKA-5634", "retention deletes records that are not committed yet",
        ("P9",), retention.a_leader_alone_with_its_producers, LifeStage,
    ),
    Bug(
        "miss-tombstones", 0, "Kafka's delete.retention.ms", "a replica that was away keeps what was deleted meanwhile",
        ("KEYS",), retention.a_tombstone_that_was_missed, LifeStage,
    ),
    Bug(
        "compact-outside-isr", 0, "Barnabas, seed 333", "a replica compacts below a high watermark from a damaged disk",
        ("P25", "KEYS"), retention.a_checkpoint_above_a_lost_truncation, LifeStage, rare=True,
    ),
    Bug(
        "join-unchecked", 0, "Barnabas, seed 586", "a follower joins with records that its leader could not compare",
        ("P5",), retention.a_tail_at_the_log_start_asks_to_join, retention.quiet_stage, rare=True,
    ),
    Bug(
        "records-above-unchecked", 0, "Barnabas 0.2.0", "a follower appends to records that nobody could compare",
        ("P2", "P5"), retention.a_tail_at_the_log_start_loses_power, retention.quiet_stage, rare=True,
    ),
    Bug(
        "level-while-down", 0, "KIP-584", "the level is raised while an old broker is down",
        ("LEVEL",), levels.an_old_broker_is_down, levels.UpgradeStage, workload="levels",
    ),
    Bug(
        "drop-requests-at-close", 0, "KAFKA-3703", "requests that have arrived are dropped when their client closes",
        ("K1",), kafka.a_script_writes_and_closes, kafka.KafkaStage, rare=True,
    ),
    Bug(
        "hold-back-for-ever", 0, "Barnabas, commit 98be0c9", "the guard against overtaking waits for a written batch",
        ("L5",), kafka.a_new_leader_remembers_a_refusal, kafka.KafkaStage, rare=True,
    ),
    _of_transactions(
        "markers-before-decision", 39, "redpanda#6018",
        "markers leave before their decision is committed", "T2",
    ),
    _of_transactions(
        "late-marker-is-written", 37, "KAFKA-10080",
        "a repeated marker is written again, and ends the next transaction", "T5", "T1",
    ),
    Bug(
        "answer-to-earlier-marker", 37, "KAFKA-16352",
        "the answer to an earlier marker counts for the next transaction",
        ("T1", "T3", "T5"), transactions.an_old_answer_comes_for_a_lost_marker, TransactionStage,
        rare=True, workload="transactions",
    ),
    _of_transactions(
        "markers-lost-in-failover", 37, "KAFKA-9777",
        "a new coordinator sends no markers for earlier decisions", "T7", "T8",
    ),
    Bug(
        "completion-is-not-repeated", 0, "KAFKA-5351",
        "a refused write leaves a transaction ending for ever",
        ("T8",), transactions.too_few_replicas_for_a_completion, TransactionStage,
        rare=True, workload="transactions",
    ),
    _of_transactions(
        "timeout-keeps-epoch", 38, "KAFKA-6119",
        "a producer goes on after its timeout, and commits half a transaction", "T1", "T3", "K2",
    ),
    _of_transactions(
        "unverified-batches", 36, "KAFKA-14402, KAFKA-14561",
        "a late batch opens a transaction that no coordinator knows", "T3", "T5",
    ),
    Bug(
        "marker-overtakes-verification", 36, "KIP-890",
        "a batch is written although its transaction has just ended",
        ("T3", "T5"), transactions.a_marker_overtakes_a_verification, TransactionStage,
        rare=True, workload="transactions",
    ),
    _of_transactions(
        "transactions-share-epoch", 36, "KIP-890, Jepsen",
        "under V2 a late EndTxn or batch reaches the next transaction", "T3",
    ),
    _of_transactions(
        "zombie-recovers", 38, "KIP-360",
        "a fenced producer gets a new epoch, and fences its successor", "T4",
    ),
    _of_transactions(
        "repeated-end-is-refused", 0, "Jepsen",
        "a repeated EndTxn is refused although it has succeeded", "T10",
    ),
    _of_transactions(
        "transactions-while-loading", 0, "KAFKA-5600",
        "a coordinator answers before it has read its log", "T6", "T4", "T2",
    ),
    _of_transactions(
        "short-abort-index", 34, "KAFKA-7866",
        "the index of aborts is short, and readers get aborted records", "READ", "P24",
    ),
    _of_transactions(
        "stable-before-marker-commits", 0, "KIP-98",
        "the last stable offset passes a marker that is not committed", "LSO", "READ",
    ),
    _of_transactions(
        "aborted-keys-replace", 0, "KIP-98",
        "the cleaner lets an aborted record replace a committed one", "READ", "P25",
    ),
    _of_transactions(
        "clean-open-transactions", 0, "KIP-98",
        "the cleaner compacts above the last stable offset", "READ", "P25",
    ),
    _of_transactions(
        "marker-goes-before-records", 0, "KIP-98",
        "the cleaner removes a marker whose records are still there", "READ", "P25",
    ),
    _of_transactions(
        "unstable-offsets", 0, "KIP-447",
        "a new owner gets offsets that an open transaction will change", "T9",
    ),
    Bug(
        "stable-offsets-by-lease", 0, "Barnabas 0.3.0",
        "a replaced coordinator that still has its lease returns an old offset as stable",
        ("T9",), transactions.a_member_rewinds_at_a_replaced_coordinator, transactions.PipelineStage,
        rare=True, workload="transactions",
    ),
    _of_transactions(
        "former-member-commits", 0, "KIP-447",
        "a member that has lost its partitions commits in a transaction", "T9",
    ),
    _of_voters("voters-from-commit", "Raft thesis §4.1", "a set of voters counts only from its commit", "Q4"),
    _of_voters("voters-survive-truncation", "Raft thesis §4.1", "a set of voters counts after it was cut off", "Q4"),
    _of_voters("two-voter-changes", "Raft thesis §4.1", "the voters change while the last change is open", "Q2"),
    _of_voters("voter-change-before-epoch", "raft-dev 2015", "a leader changes voters before its first commit", "Q2"),
    _of_voters("progress-by-id", "KIP-853", "a new disk counts for the voter that has lost the old one", "R7"),
    _of_voters("no-vote-for-strangers", "Raft thesis §4.1", "a voter ignores those that its log lacks", "L1", "L3"),
    _of_voters("snapshot-without-voters", "KIP-853", "a snapshot lacks the voters, so the founders return", "Q4", "R5"),
    _of_backups("cut-tears-transactions", "a backup ends between the markers of a transaction", "B3"),
    _of_backups("cleaner-passes-the-cut", "the cleaner removes a value for one that the backup lacks", "B2", "B3"),
    _of_backups("restored-transactions-hang", "a restored transaction stays open without its coordinator", "B3"),
)  # fmt: skip
