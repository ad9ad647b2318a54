"""The parts of a simulation: the workloads, invariants and faults of each run. To extend the simulator, add to these
lists.

    a workload       a class in `workloads/` (`workload` explains how); add it to WORKLOADS
    an invariant     a Checker in `invariants/` (`oracle` explains how); add it to `families`
    a fault          a move in `moves/` (`fault` explains how); import it there

Each workload and each fault has its own random numbers. So an additional one does not change the random choices of the
others.
"""

from __future__ import annotations

from .invariants.backups import BackupsChecker
from .invariants.committed_reads import CommittedReadsChecker
from .invariants.groups import GroupsChecker
from .invariants.kafka_connections import KafkaConnectionsChecker
from .invariants.levels import LevelsChecker
from .invariants.log_contents import LogContentsChecker
from .invariants.reassignments import ReassignmentsChecker
from .invariants.run_view import RunView
from .invariants.snapshots import SnapshotsChecker
from .invariants.transaction_coordinators import TransactionCoordinatorsChecker
from .invariants.transactions import TransactionsChecker
from .invariants.trial_restarts import TrialRestartsChecker
from .oracle import Checker
from .workload import Command, Workload
from .workloads.admin_tools import AdminToolsWorkload
from .workloads.backups import BackupsWorkload
from .workloads.changes import ChangesWorkload
from .workloads.compacted_topic import CompactedTopicWorkload
from .workloads.groups import GroupsWorkload
from .workloads.kafka import KafkaWorkload
from .workloads.levels import LevelsWorkload
from .workloads.log import LogWorkload
from .workloads.recreated_topic import RecreatedTopicWorkload
from .workloads.retention import RetentionWorkload
from .workloads.security import SecurityWorkload
from .workloads.transactions import TransactionsWorkload
from .workloads.voters import VotersWorkload

_ALL: tuple[type[Workload], ...] = (
    LogWorkload,
    ChangesWorkload,
    GroupsWorkload,
    RetentionWorkload,
    CompactedTopicWorkload,
    RecreatedTopicWorkload,
    LevelsWorkload,
    KafkaWorkload,
    SecurityWorkload,
    TransactionsWorkload,
    VotersWorkload,
    AdminToolsWorkload,
    BackupsWorkload,
)
WORKLOADS = {workload.name: workload for workload in _ALL}
"""All workloads by name. The first one always runs. The others run if their `draw` method decides so."""


def families(run: RunView) -> list[Checker]:
    """Return the checkers that only some workloads need. They run after `quorum`, `metadata`, `copies`, `leaders` and
    `judge` of the run, and may use the results of these.
    """
    groups = GroupsChecker(run)
    return [
        ReassignmentsChecker(run.metadata),
        SnapshotsChecker(),
        groups,
        LogContentsChecker(run),
        *[LevelsChecker(run)] * ("levels" in run.swarm.workloads),
        KafkaConnectionsChecker(),
        *[TrialRestartsChecker(run.world.random("trials"))] * bool(run.swarm.profile),
        *(_of_transactions(run, groups) if "transactions" in run.swarm.workloads else ()),
    ]


def of_backups(run: RunView) -> list[Checker]:
    """Return the few checkers that a run with backups needs, after `quorum`, `metadata` and `copies`."""
    groups = GroupsChecker(run)
    checkers = _of_transactions(run, groups)
    return [groups, *checkers, BackupsChecker(next(each for each in checkers if isinstance(each, TransactionsChecker)))]


def _of_transactions(run: RunView, groups: GroupsChecker) -> list[Checker]:
    coordinators = TransactionCoordinatorsChecker(run)
    transactions = TransactionsChecker(run, coordinators, groups)
    return [coordinators, transactions, CommittedReadsChecker(transactions)]


def commands() -> tuple[type[Command], ...]:
    """Return all commands that a schedule may contain."""
    waiting, found = [Command], []
    while waiting:
        below = waiting.pop().__subclasses__()
        found += [command for command in below if hasattr(command, "of")]
        waiting += below
    return tuple(sorted(found, key=lambda command: command.__name__))
