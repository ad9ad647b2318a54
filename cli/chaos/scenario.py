"""A scenario: the cluster and its load, the faults and their times, and the checks at the end.

    scenario = load("kill-leader")             # one that comes with Barnabas, or a path
    scenario = scenario.lasting(120)           # another length of the impact

The file is TOML; `configs/chaos/kill-leader.toml` explains every key. A run has four parts: *warm-up*, *steady*
(measures the normal behaviour), *impact* (injects the faults) and *recovery* (undoes all faults while the load
continues).
"""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, field
from msgspec.structs import replace

from ...cluster.config.loading import default_config_path, local
from ...cluster.config.loading import load as load_cluster
from ...cluster.config.settings import ClusterConfig
from ...cluster.config.shipped import CONFIGS
from ...cluster.config.toml_files import ConfigError, convert_toml, parse_toml, read_toml
from ...cluster.directory.layout import ClusterRefused
from ...cluster.faults.injector import INJECTED, LINKS, NodeFault, Verb
from .targets import FaultTarget, parse

TOPIC = "chaos"
GROUP = "chaos"
PIPELINE_TOPIC, PIPELINE_GROUP = "chaos-output", "chaos-pipeline"
EVERYBODY = "all"  # a target that means all nodes at once, only for `kill`
SCENARIOS = CONFIGS / "chaos"

Seconds = Annotated[float, Meta(ge=0, le=86_400)]
Some = Annotated[int, Meta(ge=1, le=10_000)]


class ClusterPart(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """[cluster]: either `file`, a configuration that comes with Barnabas or a path, or the number of equal
    `brokers`.
    """

    brokers: Annotated[int, Meta(ge=1, le=9)] = 3
    file: str = ""


class WorkloadPart(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """[workload]: the clients, which use one topic, `chaos`."""

    partitions: Some = 6
    replication: Annotated[int, Meta(ge=1, le=9)] = 3
    min_insync: Annotated[int, Meta(ge=1, le=9)] = 2
    durability: Literal["fsync", "os"] = "fsync"
    producers: Some = 2
    consumers: Annotated[int, Meta(ge=0, le=100)] = 1
    rate: Some = 200  # records per second of all producers together
    value_bytes: Annotated[int, Meta(ge=32, le=100_000)] = 100
    acks: Literal["all", 1] = "all"
    reread_every: Seconds = 0.0  # how often a new consumer reads everything from the beginning; 0: never


class MembersPart(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """[members]: consumers of one group, `chaos`, each in its own process. Only one of the two intervals may be set."""

    count: Annotated[int, Meta(ge=0, le=50)] = 0
    killed_every: Seconds = 0.0  # how often a member is killed (kill -9) and replaced; 0: never
    changed_every: Seconds = 0.0  # how often a member leaves normally or a new one joins; 0: never
    settle_s: Seconds = 15.0  # limit for the group to become stable after the faults


class PipelinePart(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """[pipeline]: applications that copy `chaos` in transactions, each in its own process, with confluent-kafka."""

    count: Annotated[int, Meta(ge=0, le=50)] = 0
    killed_every: Seconds = 0.0  # how often one is killed (kill -9) and started again; 0: never
    aborts: Annotated[float, Meta(ge=0, le=0.9)] = 0.0  # the share of transactions that they abort on purpose


class TimelinePart(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """[timeline], in seconds."""

    warm_up: Seconds = 1.0
    steady: Seconds = 3.0
    impact: Seconds = 20.0
    recovery: Seconds = 3.0


class ScenarioFault(msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename={"lasting": "for"}):
    """[[fault]]: a fault, its time, its repetitions, and how long it lasts. Times are in seconds of the impact."""

    do: Verb
    target: str = ""
    at: Seconds = 0.0
    times: Some = 1
    every: Seconds = 5.0  # between two repetitions
    lasting: Seconds | None = None  # None: until the end of the impact
    other: str = ""  # for `cut`: the node that no longer gets messages of the target; empty: all others
    both: bool = False  # cut: in both directions
    deaf: bool = False  # cut: the target receives nothing, but the others still receive its messages
    groups: list[list[int]] = []  # split: the ids of the nodes in each group
    delay_ms: int = 0
    jitter_ms: int = 0
    bytes_per_s: int = 0
    left_mb: Annotated[int, Meta(ge=0)] = 0  # fill-disk: the space that stays free
    offset_s: float = 0.0  # clock: how far the clock is shifted
    partition: str = ""
    all_calls: bool = False  # hang-disk: also writes and reads

    def blow(self, node: int, other: int, seed: int) -> NodeFault:
        """Return the fault for this node."""
        return NodeFault(
            self.do, node, other, self.both, self.deaf, self.groups, self.delay_ms, self.jitter_ms, self.bytes_per_s,
            self.left_mb * 1_000_000, int(self.offset_s * 1000), self.partition, seed, self.all_calls,
        )  # fmt: skip


class RandomPart(msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename={"lasting": "for"}):
    """[random]: random faults of random nodes. Durations are drawn evenly between two numbers of seconds."""

    weights: dict[str, int]  # how often each fault is chosen, in proportion to the others
    every: tuple[Seconds, Seconds] = (4.0, 10.0)  # between the end of a fault and the next one
    lasting: tuple[Seconds, Seconds] = (0.5, 6.0)


class ChecksPart(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """[checks]: what must hold, besides that no acknowledged record is lost, duplicated or out of order."""

    next_ack_s: Seconds = 10.0  # from a fault to the next acknowledgement, in every partition that the node led
    converge_s: Seconds = 30.0  # from the end of the faults until every replica is in sync again
    failed_sends: Annotated[int, Meta(ge=0)] | None = None  # at most; None: any number
    ends_nodes: bool = False  # whether the faults may end a process
    events: list[str] = []  # kinds of events that the nodes must have written


class Scenario(msgspec.Struct, frozen=True, forbid_unknown_fields=True, rename={"faults": "fault"}):
    """The content of a scenario file. `name` is the name of the file."""

    title: str
    name: str = ""
    loses: bool = False  # the scenario loses acknowledged records on purpose, so its verdict is not good
    cluster: ClusterPart = ClusterPart()
    workload: WorkloadPart = WorkloadPart()
    members: MembersPart = MembersPart()
    timeline: TimelinePart = TimelinePart()
    faults: list[ScenarioFault] = field(default_factory=list)
    random: RandomPart | None = None
    checks: ChecksPart = ChecksPart()
    pipeline: PipelinePart = PipelinePart()

    @property
    def verbs(self) -> set[str]:
        """Return every kind of fault that may occur."""
        return {fault.do for fault in self.faults} | set(self.random.weights if self.random is not None else ())

    def lasting(self, seconds: float) -> Scenario:
        """Return the same scenario with an impact of this many seconds."""
        return replace(self, timeline=replace(self.timeline, impact=seconds))

    def cluster_config(self) -> ClusterConfig:
        """Return the cluster's configuration, with proxied links and injectable faults if the scenario needs them."""
        given = self.cluster.file
        if given:
            config = load_cluster(Path(given) if _is_path(given) else default_config_path(given))
        else:
            config = local(self.cluster.brokers, name="chaos")
        return replace(
            config,
            cluster=replace(
                config.cluster,
                links="proxied" if self.verbs & set(LINKS) else "direct",
                faults="allowed" if self.verbs & set(INJECTED) else "refused",
                restart="never",
            ),
        )


def shipped() -> list[str]:
    """The names of the scenarios that come with Barnabas."""
    return sorted(path.stem for path in SCENARIOS.glob("*.toml"))


def load(name: str) -> Scenario:
    """Load a scenario by its name or path. Raises ClusterRefused with one sentence."""
    path = Path(name)
    if not _is_path(name):
        path = SCENARIOS / f"{name}.toml"
        if not path.is_file():
            raise ClusterRefused(f"there is no scenario `{name}`, expected a path or one of: {', '.join(shipped())}.")
    try:
        text = read_toml(path, "a scenario")
        scenario = convert_toml(str(path), text, parse_toml(str(path), text), Scenario)
    except ConfigError as error:
        raise ClusterRefused(str(error)) from None
    problem = _problem(scenario)
    if problem:
        raise ClusterRefused(f"{path}: {problem}.")
    return replace(scenario, name=path.stem)


def _is_path(name: str) -> bool:
    """Whether this is the path of a file, and not the name of one that comes with Barnabas."""
    return name != Path(name).stem


def _problem(scenario: Scenario) -> str:
    """Return what is contradictory in the scenario, or an empty string."""
    members = scenario.members
    if members.killed_every and members.changed_every:
        return "[members] has `killed_every` and `changed_every`, expected one of them"
    churn = members.count and (members.killed_every or members.changed_every)
    kills = scenario.pipeline.count and scenario.pipeline.killed_every
    if not (scenario.faults or scenario.random is not None or churn or kills):
        return "there is no [[fault]], no [random] and no [members] that come and go, so nothing would be done"
    for number, fault in enumerate(scenario.faults, 1):
        if not fault.target and fault.do != "split":
            return (
                f"[[fault]] number {number} has no `target`, expected a node id, leader:TOPIC/P, controller or random"
            )
        if fault.do == "split" and len(fault.groups) != 2:
            return f"[[fault]] number {number} needs `groups`, two lists of nodes"
        for text in (fault.target, fault.other):
            if text and text != EVERYBODY and not isinstance(parse(text), FaultTarget):
                return f"[[fault]] number {number}: {parse(text)}"
    known = set(Verb.__args__)  # type: ignore[attr-defined]
    for verb in scenario.random.weights if scenario.random is not None else ():
        if verb not in known or verb in ("split", "corrupt", "wipe", "elect-unclean"):
            return f"[random] has a weight for `{verb}`, which is not a fault of one node that can be undone"
    return ""
