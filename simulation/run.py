"""Runs one simulation: creates the cluster of a seed, injects faults, repairs everything, and checks the result.

    safety      the workloads run, the nemesis injects faults, and the oracle checks the invariants after every event
    healing     all faults are repaired; the clients must work again, and each request must have an outcome
    liveness    a controller is active, all brokers are registered, all partitions have a leader, and all replicas are
                in sync; in some runs, writes also go on while one more fault lasts
    judgement   the final checks compare the history of the clients, the logs and the acknowledged writes

Faults and commands of the safety phase are recorded in a `Schedule`. `replay` runs a schedule again. `registry` lists
the workloads, invariants and faults of a run.

`simulate` never raises an exception because of a failure in the cluster; the report contains the failure. A run without
completed work counts as a failure too, because it has tested nothing.
"""

from __future__ import annotations

import gc
import time
import traceback
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from functools import partial

import msgspec

from ..actors.levels import HIGHEST_LEVEL
from ..storage.disk.memory import Killed
from ..storage.records import compiled
from . import beyond_budget as beyond
from .aimed_faults import AimedFaults
from .analysis import analyse
from .beyond_budget import BeyondChecker
from .cluster_budget import LEAST_WORK, ClusterBudget
from .convergence import GL2_S, L1_S, L2_S, L3_S, Convergence, can_do_without, leavers, quiet_restarts, somebody_leaves
from .fault import Fault
from .history import Op
from .internal_failures import InternalFailuresChecker
from .invariants.check_quorum import CheckQuorumChecker
from .invariants.clients import ClientsChecker
from .invariants.leaders import LeadersChecker
from .invariants.log_recovery import LogRecoveryChecker
from .invariants.metadata import MetadataChecker
from .invariants.quorum import QuorumChecker
from .invariants.replica_logs import ReplicaLogsChecker
from .kafka_clients.selection import Selection
from .lasting_faults import FORGOTTEN_S, L11_S, MOVING, LastingFault
from .machines import Machines
from .nemesis import Nemesis
from .network import HostileNetwork
from .oracle import Oracle, Violation
from .profiles import PROFILES
from .registry import WORKLOADS, families, of_backups
from .report import Report
from .schedule import Schedule, Step
from .swarm import Settings, Shape, Swarm
from .swarm_draw import draw, draw_aimed
from .watchdog import SLOWEST, BoundedWorld, TooSlow, Watchdog
from .workload import Command
from .workloads.log import LogWorkload
from .world import Host

FAULT_EVERY_S = 3.0
"""In normal runs there must be a fault at least once in so many simulated seconds, on average, because a run without
faults proves little. In intense runs, one long fault is enough.
"""


STALE_US = 4_000_000
"""How old the answer of a replaced leader may be: the duration of its lease, and the time for which a replaced
controller may still renew this lease.
"""


UPGRADES = 0.7
"""The share of the clusters with an earlier level that are upgraded during the run."""


INTENSE = (
    ("groups",),
    ("groups",),
    ("groups",),
    ("groups",),
    ("changes",),
    ("changes",),
    ("table", "expiring"),
    ("table", "expiring"),
    ("table", "expiring"),
    (),
)
"""The workloads of an intense run, besides the first one. The seed chooses one of these lines. There are only a few
workloads, so that there is time for many runs.
"""


class Options(msgspec.Struct, frozen=True):
    """The settings that a user can choose, besides the seed."""

    shape: Shape | None = None  # None: three nodes, and random numbers of topics, clients and so on
    clusters: bool = False  # the numbers of brokers and controllers are random too
    intense: bool = False  # a small cluster under constant load, mostly with the faults of `swarm_draw.SEQUENCES`
    beyond: bool = False  # some seeds have more faults than the cluster must survive
    faults: bool = True
    weights: dict[str, float] | None = None  # replaces the random choice of faults
    workloads: Collection[str] | None = None  # replaces the random choice of additional workloads
    always: str = ""  # a workload that runs with every seed, besides those that the seed chooses
    voters: float = 0.0  # the share of the seeds that also change the voters, unless `workloads` is given
    figures: dict[str, Settings] = {}  # for each workload: settings that replace random ones
    converge_s: float = 60.0
    slowest: float = SLOWEST  # the run is stopped if a simulated second takes more processor seconds than this
    on_start: Callable[[Simulation], None] = lambda simulation: None  # called before the run starts
    schedule: Schedule | None = None  # a schedule to replay, instead of random choices
    settle: bool = True  # False: the run ends after the safety phase
    profile: str = ""  # a small run whose faults aim at this part (`profiles`); `shape` and the like have no effect


class Simulation:
    """All parts of a run. Tests can use them directly."""

    def __init__(self, seed: int, options: Options | None = None) -> None:
        self.options = options or Options()
        self.schedule = self.options.schedule
        self.replays = self.schedule is not None
        self.has_faults, self.intense = self.options.faults, self.options.intense
        self.world = BoundedWorld(seed)
        swarm = self.swarm = self.schedule.swarm if self.schedule is not None else self._draw(seed)
        assert swarm.seed == seed, f"a schedule of seed {swarm.seed} is played with it, not with {seed}"
        self.steps: list[Step] = []
        self.history: list[Op] = []
        self.network = self.world.network = HostileNetwork(swarm.network, self.world)
        self.quorum = QuorumChecker()
        self.metadata = MetadataChecker(self.quorum)
        self.copies = ReplicaLogsChecker(self.metadata)
        self.leaders = LeadersChecker(self.metadata, self.copies)
        self.judge = ClientsChecker(self.metadata, self.copies, fsync=swarm.shape.durability == "fsync")
        self._failures = InternalFailuresChecker(self.steps)
        checkers = [
            self.quorum,
            CheckQuorumChecker(),
            self.metadata,
            self.copies,
            self.leaders,
            self.judge,
            LogRecoveryChecker(),
            self._failures,
        ]
        self.beyond = BeyondChecker()
        self.brief = bool(swarm.profile) and PROFILES[swarm.profile].brief
        if self.brief:
            self.oracle = Oracle([self.quorum, self.metadata, self.copies, self._failures, *of_backups(self)])
        else:
            self.oracle = Oracle([self.beyond] if swarm.beyond else [*checkers, *families(self)])
        if swarm.beyond:
            self.world.lets_die = (Exception, Killed)
        self.world.observers.append(self.oracle)
        self.machines = Machines(self.world, swarm.shape)
        self.kafka = Selection(
            self.world, self.machines.brokers, swarm.workloads.get("kafka"), swarm.workloads.get("security")
        )
        self.workload = LogWorkload(self, {})
        others = [WORKLOADS[name](self, settings) for name, settings in swarm.workloads.items()]
        self.workloads = {workload.name: workload for workload in [self.workload, *others]}
        clients = [name for workload in self.workloads.values() for name in workload.clients]
        self.budget = ClusterBudget(self)
        self.nemesis = Nemesis(self.world, self.network, swarm, self.machines.names, clients, self.budget, self._record)
        self.nemesis.mortal = [name for workload in self.workloads.values() for name in workload.mortal]
        self.world.on_failure = self._on_failure

    def _on_failure(self, host: Host, error: BaseException) -> None:
        self.nemesis.on_failure(host, error)
        if not self.swarm.beyond:
            self._failures.died(self.world, host, error)

    def _draw(self, seed: int) -> Swarm:
        """Return the random settings of the seed, with the changes from the options."""
        options = self.options
        if options.profile:
            swarm = draw_aimed(seed, self.world, options.profile)
        else:
            swarm = draw(
                seed,
                self.world,
                options.shape,
                clusters=options.clusters,
                beyond=options.beyond,
                intense=options.intense,
            )
        if options.weights is not None:
            swarm = msgspec.structs.replace(swarm, weights=options.weights)
        wanted, figures = options.workloads, options.figures
        if wanted is None and options.intense:
            wanted = self.world.random("swarm/workload").choice(INTENSE)
        elif wanted is None and options.profile:
            profile = PROFILES[options.profile]
            wanted, figures = self.world.random("swarm/workload").choice(profile.workloads), profile.figures | figures
        drawn = {}
        if swarm.beyond:
            return swarm
        chosen = ["voters"] if self.world.random("swarm/voters").random() < options.voters else []
        old = options.shape is None and swarm.shape.level < HIGHEST_LEVEL and not chosen and not options.always
        level = swarm.shape.level if old else HIGHEST_LEVEL
        if old and self.world.random("swarm/upgrade").random() < UPGRADES:
            chosen = ["levels"]
        for name, workload in list(WORKLOADS.items())[1:]:
            usual = name in chosen or (not workload.on_request and workload.least_level <= level)
            if not (usual if wanted is None else name in wanted):
                continue
            random = self.world.random(f"swarm/workload/{name}")
            settings = workload.draw(random, swarm.shape)
            while settings is None and (wanted is not None or name == options.always):
                settings = workload.draw(random, swarm.shape)
            if settings is not None:
                drawn[name] = {**settings, **figures.get(name, {})}
                if options.shape is None:
                    swarm = msgspec.structs.replace(swarm, shape=workload.lighten(swarm.shape))
        return msgspec.structs.replace(swarm, workloads=drawn)

    # --- Recording and replaying steps ---

    def perform(self, command: Command) -> None:
        """Execute a command of an application, and record it."""
        workload = self.workloads.get(command.of)
        if workload is not None:  # the workload may be missing in a shortened schedule
            self._record(command)
            command.perform(workload)

    def actions(self) -> list[Fault | Command]:
        """Return the faults and commands that are recorded so far."""
        return [step.action for step in self.steps]

    def _record(self, action: Fault | Command) -> None:
        if not self.nemesis.healed:
            self.steps.append(Step(self.world.now, action))

    def _play(self, schedule: Schedule) -> None:
        for step in schedule.steps:
            action = step.action
            if isinstance(action, Fault):
                self.world.at(step.at_us, partial(self.nemesis.strike, action), first=True)
            else:
                self.world.at(step.at_us, partial(self.perform, action), first=True)

    # --- Phases ---

    def start(self) -> None:
        """Start all servers and clients."""
        if self.schedule is not None:
            self._play(self.schedule)
        self.machines.start()
        for workload in self.workloads.values():
            workload.begin()

    def run(self, seconds: float) -> list[str]:
        """Run all phases. Return the failures."""
        self.start()
        if self.brief:
            self.world.run_until(int(seconds * 1e6) // 2)  # with early faults, it would end before any work
        if self.options.faults:
            self.nemesis.begin(draw=self.schedule is None)
            if self.swarm.profile and self.schedule is None:
                self.world.observers.append(AimedFaults(self.nemesis, PROFILES[self.swarm.profile]))
        self.world.run_until(int(seconds * 1e6))
        wrong: list[str] = []
        faults = self.nemesis.faults.total()
        drawn = self.options.faults and self.schedule is None
        if not self.options.settle:
            return wrong
        least = 1 if self.options.intense else seconds / FAULT_EVERY_S - 1
        if drawn and faults < least and not self.brief:
            wrong.append(f"too few faults: {faults} in {seconds:g} s")
        return wrong + self.settle()

    def settle(self) -> list[str]:
        """Repair all faults, wait until the cluster has recovered, and run the final checks. Return the failures."""
        if self.swarm.beyond:
            return beyond.settle(self, self.beyond)
        workloads = list(self.workloads.values())
        self.nemesis.heal()
        for workload in workloads:
            workload.heal()
        if self.brief:
            last = self.workloads["backups"]
            return [] if self._until(lambda: not last.converged()) else [self._late(last.converged() or "")]
        well = Convergence(self)
        if wrong := self._works(well):
            return wrong  # each later check would only wait for its limit too
        if self.options.faults and MOVING.isdisjoint(self.workloads):
            wrong += self._works_while_a_fault_lasts(well)
        random = self.world.random("core")
        if self.options.faults and not wrong and somebody_leaves(self, random):
            committed = {partition: self.copies.history(partition).true_hw for partition in self.metadata.partitions}
            if not self._until(lambda: well.caught_up(committed), seldom=True):
                wrong.append(self._late(f"L6: not converged: {well.state()}"))
            well = Convergence(self, leavers(self, random))
            self.nemesis.leave(sorted(well.dead))
            wrong += self._works(well)
        for workload in workloads:
            workload.finish()
        if not self._until(lambda: all(workload.settled() for workload in workloads), seldom=True):
            wrong.append(self._late("L5: some requests have no outcome"))
            self._give_up()
        if not self._until(well.in_sync, seldom=True):
            waiting = [words for workload in workloads if (words := workload.converged())]
            only = bool(waiting) and well.replicated()
            wrong.append(self._late(waiting[0] if only else f"L6: not converged: {well.state()}"))
        if self.options.faults and not wrong:
            wrong += self._recovers_without_writes(well)
        for workload in workloads:
            workload.conclude()
        if not self._until(lambda: all(workload.concluded() for workload in workloads), seldom=True):
            wrong.append(self._late("L8: not everything can be read"))
        if not wrong and not self._until(well.coordinators_loaded, GL2_S):
            wrong.append(self._late("GL2: a coordinator has not loaded its partition", GL2_S))
        if not wrong:
            self.world.at_rest = True
            self.oracle.at_rest(self.world)
        return wrong + [complaint for workload in workloads for complaint in workload.complaints]

    def _works(self, well: Convergence) -> list[str]:
        """Check that the remaining servers have an active controller, are registered and up to date, and accept writes.
        Return the failures.
        """
        # writes of other workloads do not prove that this workload's topics work
        goal = self.workload.acknowledged + LEAST_WORK
        for name, condition, limit_s in (
            ("L1: no controller is active", well.controller_active, L1_S),
            ("L2: not all brokers are registered and unfenced", well.brokers_unfenced, L2_S),
            ("L3: not all nodes have the committed metadata", well.metadata_current, L3_S),
        ):
            if not self._until(condition, limit_s, seldom=True):
                return [self._late(f"{name}: {well.quorum()}; {well.state()}", limit_s)]
        if not self._until(lambda: self.workload.acknowledged >= goal):
            return [self._late(f"L5, L10: writes are not acknowledged: {well.state()}")]
        return []

    def _works_while_a_fault_lasts(self, well: Convergence) -> list[str]:
        """In some runs, check that writes go on beside a broker that runs but cannot work. Return the failures."""
        brokers, random = self.machines.brokers, self.world.random("lasting fault")
        fault = LastingFault.draw(brokers, random)
        if fault is None:
            return []
        if not self._until(lambda: well.caught_up({}), seldom=True):
            return [self._late(f"L6: not converged: {well.state()}")]
        if not can_do_without(self, {fault.broker}) or not all(each.ready for each in self.workloads.values()):
            return []
        self.oracle.premises["L11"] += 1
        fault.strike(self.nemesis, brokers)
        works = self._until(lambda: fault.is_overcome(self.metadata), FORGOTTEN_S, seldom=True)
        if not works:
            unaffected = fault.unaffected(self.metadata, self.world)
            works = self._until(lambda: fault.is_overcome(self.metadata, unaffected), L11_S, seldom=True)
        goal = self.workload.acknowledged + LEAST_WORK
        if not works or not self._until(lambda: self.workload.acknowledged >= goal):
            return [f"L11: no writes while {fault.sentence()} ({self.moment()}): {well.state()}"]
        self.nemesis.heal(start_clients=False)
        return self._works(well)

    def _recovers_without_writes(self, well: Convergence) -> list[str]:
        """In some runs, restart servers and check that all replicas get in sync again. Return the failures."""
        running = [name for name in self.machines.names if name not in well.dead]
        downs_us = quiet_restarts(running, self.world.random("quiet restarts"))
        if not downs_us:
            return []
        registered = well.registered_since(downs_us)
        self.nemesis.restart(downs_us)
        if self._until(
            lambda: registered() and well.controller_active() and well.metadata_current() and well.in_sync(),
            seldom=True,
        ):
            return []
        return [self._late(f"L6: not converged after a restart without writes: {well.state()}")]

    def _give_up(self) -> None:
        for workload in self.workloads.values():
            workload.give_up()

    def _until(self, condition: Callable[[], bool], limit_s: float = 0.0, *, seldom: bool = False) -> bool:
        """Run until the condition is true, or until the time limit. With `seldom`, check the condition only after every
        50th event, because it is expensive.
        """
        limit = int((limit_s or self.options.converge_s) * 1e6)
        return self.world.run_while(lambda: bool(seldom and self.world.steps % 50) or not condition(), limit)

    def _late(self, what: str, limit_s: float = 0.0) -> str:
        return f"{what}, {limit_s or self.options.converge_s:g} s after all was healed ({self.moment()})"

    def moment(self) -> str:
        """Return the current time and event number, for messages."""
        return f"{self.world.now / 1e6:.6f} s, event {self.world.steps}"


def simulate(seed: int, seconds: float = 30.0, options: Options | None = None) -> Report:
    """Run one seed to its end, and return the report."""
    simulation = Simulation(seed, options)
    simulation.options.on_start(simulation)
    return measured(simulation, lambda: simulation.run(seconds), seconds)


def replay(schedule: Schedule, options: Options | None = None) -> Report:
    """Replay a schedule, and return the report. Only the times and `on_start` of the options are used."""
    options = msgspec.structs.replace(options or Options(), schedule=schedule)
    return simulate(schedule.swarm.seed, schedule.seconds, options)


def measured(simulation: Simulation, body: Callable[[], list[str]], seconds: float = 0.0) -> Report:
    """Run the body of a simulation, and return the report. The body may end with an exception."""
    wall, cpu = time.perf_counter(), time.process_time()
    with _uncollected(), _extension(allowed=simulation.swarm.shape.compiled):
        wrong, at_us = _guarded(simulation, body)
        report = _report(simulation, wrong, time.perf_counter() - wall, time.process_time() - cpu, seconds)
    report.broken_at_us = at_us
    return report


@contextmanager
def _uncollected() -> Iterator[None]:
    """Turn off the garbage collector during a run. A run is short, and keeps nearly all of its objects."""
    was = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was:
            gc.enable()


@contextmanager
def _extension(*, allowed: bool) -> Iterator[None]:
    was = compiled.IN_USE
    compiled.IN_USE = was and allowed
    try:
        yield
    finally:
        compiled.IN_USE = was


def _guarded(simulation: Simulation, body: Callable[[], list[str]]) -> tuple[list[str], int | None]:
    """Run the body. Return its failures, and the time of an exception if there was one."""
    try:
        with Watchdog(simulation.world, simulation.options.slowest):
            return body(), None
    except Violation as violation:
        return [str(violation)], simulation.world.now
    except TooSlow:
        limit = simulation.options.slowest
        return [f"watchdog at {simulation.moment()}: more than {limit:g} s for one simulated second"], None
    except Exception as failed:  # noqa: BLE001  # a bug in an actor is what we are looking for
        at = traceback.extract_tb(failed.__traceback__)[-1]
        where = f"{at.filename.rpartition('/')[2]}:{at.lineno}"
        return [f"{type(failed).__name__} at {simulation.moment()}, {where}: {failed}"], simulation.world.now


def _report(simulation: Simulation, wrong: list[str], wall_s: float, cpu_s: float, seconds: float) -> Report:
    """Create the report of a run. This also checks the history of the clients."""
    simulation._give_up()
    verdict = analyse(simulation.history, STALE_US)
    tolerated = beyond.TOLERATED if simulation.swarm.beyond else ()
    anomalies = [anomaly for anomaly in verdict.anomalies if anomaly.kind not in tolerated]
    violations = wrong + [f"{anomaly.kind}: {anomaly.sentence}" for anomaly in anomalies]
    acknowledged = verdict.counts.get("acknowledged", 0)
    owes_work = simulation.options.settle and not simulation.swarm.beyond and not simulation.brief
    if acknowledged < LEAST_WORK and not violations and owes_work:
        violations.append(f"no work: only {acknowledged} writes were acknowledged")
    failures: Counter[str] = Counter()
    for workload in simulation.workloads.values():
        failures.update(workload.failures)
    report = Report(
        seed=simulation.swarm.seed,
        swarm=simulation.swarm,
        log=[str(fault) for fault in simulation.nemesis.log],
        faults=dict(sorted(simulation.nemesis.faults.items())),
        network=simulation.network.counts(),
        acknowledged=acknowledged,
        failures=dict(sorted(failures.items())),
        counts=verdict.counts,
        happened=dict(sorted(simulation.oracle.events.items())),
        message_kinds=simulation.oracle.message_kinds(),
        events=simulation.world.steps,
        simulated_s=simulation.world.now / 1e6,
        wall_s=wall_s,
        cpu_s=cpu_s,
        trace=simulation.world.trace_hash(),
        premises=dict(sorted(simulation.oracle.premises.items())),
        violations=violations,
        history=simulation.history,
    )
    steps = tuple(simulation.steps)
    report.schedule = Schedule(simulation.swarm, seconds, steps, report.broken)
    return report
