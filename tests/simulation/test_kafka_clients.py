"""The models of Kafka's clients do what they claim, and the checkers see their requests."""

from __future__ import annotations

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.simulation.historic_bugs.bugs import injected
from barnabas.simulation.kafka_clients.classic_member import ClassicMember
from barnabas.simulation.kafka_clients.heartbeat_member import HeartbeatMember
from barnabas.simulation.kafka_clients.libraries import LIBRARIES
from barnabas.simulation.oracle import Violation
from barnabas.simulation.run import Options, Simulation, replay, simulate
from barnabas.simulation.scenarios import groups, kafka
from barnabas.simulation.scenarios.kafka import KafkaStage, a_script_writes_and_closes
from barnabas.simulation.scenarios.replication import ScenarioStage, play
from barnabas.simulation.schedule import Schedule
from barnabas.simulation.state_views import coordinator_of
from barnabas.simulation.swarm import Shape
from barnabas.transport.kafka.apis import produce

LITTLE = Shape(partitions=3, producers=1, unsafe_producers=0, consumers=1, produce_every_ms=100)


@pytest.fixture(params=sorted(LIBRARIES))
def library(request, monkeypatch):
    """Let all models be of one library."""
    for name in LIBRARIES:
        monkeypatch.setitem(LIBRARIES, name, LIBRARIES[request.param])


def group_stage(protocol: str) -> ScenarioStage:
    figures = {"kafka": kafka.CALM | {"protocol": protocol}, "groups": groups.CALM | {"members": 3, "classic": 0}}
    return ScenarioStage(1, Options(shape=LITTLE, faults=False, workloads=tuple(figures), figures=figures))


def owned(stage: ScenarioStage) -> list[int]:
    """Return how many partitions each running member owns."""
    return [len(model.owned) for name, model in stage.workloads["kafka"].models().items() if name.startswith("m")]


def test_about_half_of_all_seeds_have_kafka_clients() -> None:
    swarms = [Simulation(seed, Options(beyond=True)).swarm for seed in range(100)]
    assert 35 <= sum("kafka" in swarm.workloads for swarm in swarms) <= 65


@pytest.mark.usefixtures("library")
def test_a_producer_has_five_requests_in_flight_and_repeats_them_at_the_next_leader() -> None:
    def scenario(stage: KafkaStage) -> None:
        old, producer = stage.leader, stage.workloads["kafka"].models()["p1"]
        stage.network.cut([(old, "p1")], stage.world.now + 10_000_000)
        stage.wait(0.5)
        assert len(producer.connection(old).in_flight) == 5
        stage.world.crash(old)
        stage.until(lambda: stage.leader != old)
        stage.world.start(old)

    report = play(scenario, 1, KafkaStage)
    assert report.violations == []
    assert {op.outcome for op in report.history if op.process == "p1"} == {"ok"}
    assert report.premises["P8"] >= report.premises["P22"] > 20


@pytest.mark.usefixtures("library")
def test_a_producer_sends_nothing_on_a_new_connection_before_it_has_taken_back_the_requests_of_the_old_one() -> None:
    """Found by seed 139229407789152: a later batch of a partition overtook the first one, which was lost."""

    def scenario(stage: KafkaStage) -> None:
        producer = stage.workloads["kafka"].models()["p1"]
        stage.network.cut([("p1", stage.leader)], stage.world.now + 1_000_000)
        old = producer.connection(stage.leader)
        stage.until(lambda: len(old.in_flight) == 2)
        take_back, old.connection_lost = old.connection_lost, lambda: None
        old.stream.abort()
        stage.wait(0.3)  # the application writes more
        assert not producer.connection(stage.leader).in_flight
        take_back()

    assert play(scenario, 1, KafkaStage).violations == []


@pytest.mark.parametrize(
    "protocol",
    [pytest.param("classic", marks=pytest.mark.long), pytest.param("consumer", marks=pytest.mark.long), "both"],
)
def test_members_share_the_partitions_while_members_and_the_coordinator_change(protocol: str) -> None:
    def scenario(stage: ScenarioStage) -> None:
        stage.until(lambda: owned(stage) == [1, 1, 1])
        kinds = {type(model) for model in stage.workloads["kafka"].models().values()} & {ClassicMember, HeartbeatMember}
        assert len(kinds) == (2 if protocol == "both" else 1)
        coordinator = coordinator_of(stage.world, "g").host.name
        stage.world.crash(coordinator)
        stage.workloads["groups"].depart("m1")
        stage.until(lambda: sorted(owned(stage)) == [1, 2])
        stage.world.start(coordinator)

    report = play(scenario, 1, lambda seed: group_stage(protocol))
    assert report.violations == []
    assert report.premises["G9"] > 0 < report.counts["commits"]


@pytest.mark.long
def test_classic_members_with_slow_applications_join_again_in_time() -> None:
    """Found by seed 302922408148470: they heard of a rebalance too late, and removed each other without end."""
    slow = {"members": 2, "classic": 0, "session_ms": 8_000, "rebalance_ms": 3_000, "slow_us": 2_000_000}
    figures = {"kafka": kafka.CALM | {"protocol": "classic"}, "groups": groups.CALM | slow | {"releases": False}}
    options = Options(shape=LITTLE, faults=False, workloads=tuple(figures), figures=figures, converge_s=12)

    def scenario(stage: ScenarioStage) -> None:
        stage.workloads["groups"].depart("m2")
        stage.until(lambda: owned(stage) == [3])
        stage.world.start("m2")
        stage.wait(3)
        assert sorted(owned(stage)) == [1, 2]

    assert play(scenario, 1, lambda seed: ScenarioStage(seed, options)).violations == []


def test_two_kafka_members_that_own_one_partition_are_noticed() -> None:
    stage = group_stage("both")
    stage.open()
    stage.until(lambda: owned(stage) == [1, 1, 1])
    models = stage.workloads["kafka"].models()
    models["m1"].reconcile(models["m1"].owned | models["m2"].owned)
    with pytest.raises(Violation, match="G2"):
        stage.wait(0.01)


@pytest.mark.parametrize(("bug", "invariant"), [("ack-before-replication", "P8"), ("read-uncommitted", "P20")])
def test_the_checkers_see_what_brokers_answer_to_kafka_clients(bug: str, invariant: str) -> None:
    with injected(bug):
        report = play(lambda stage: stage.wait(1), 1, KafkaStage)
    assert report.broken == invariant


def test_an_error_after_which_a_client_gives_up_ends_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(produce, "partition_error", lambda error, header: error and ErrorCode.UNKNOWN_SERVER_ERROR)

    def scenario(stage: KafkaStage) -> None:
        for follower in stage.others(stage.leader):
            stage.world.crash(follower)
        stage.wait(5)

    assert play(scenario, 1, KafkaStage).broken == "K2"


def test_all_records_of_a_script_that_closes_at_once_are_read() -> None:
    report = play(a_script_writes_and_closes, 1, KafkaStage)
    assert report.violations == []
    assert len({value for op in report.history for _, value in op.read if value.startswith("script")}) == 20
    with injected("drop-requests-at-close"):
        assert play(a_script_writes_and_closes, 1, KafkaStage).broken == "K1"


@pytest.mark.long
def test_a_schedule_with_kafka_clients_plays_the_same_run() -> None:
    figures = {"kafka": {"share": 1.0, "protocol": "both", "split": 0.4, "stall": 0.005, "every_us": 200_000}}
    first = simulate(1, 4, Options(shape=LITTLE, workloads=("groups", "kafka"), figures=figures, settle=False))
    assert b'"stop_reading"' in first.schedule.dump()
    assert replay(Schedule.load(first.schedule.dump()), Options(settle=False)).trace == first.trace
