"""The commands that change topics, move partitions, and add and remove brokers: their sentences and exit codes.

One cluster of five brokers in threads serves most tests, and the commands run in this process. Tests that start and
stop nodes use a cluster of processes.
"""

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from barnabas.cli.main import main
from barnabas.client import Admin
from barnabas.client.reassignment_plans import effect_of, plan_of
from barnabas.cluster import Cluster
from barnabas.cluster.launch.readiness import await_metadata, catch_up
from support.limits import many_descriptors
from support.real_clusters import eventually, home

pytestmark = many_descriptors

Said = tuple[int, str, str]
Commands = Callable[..., Said]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(brokers=5, isolation="thread") as running:
        yield running


@pytest.fixture(scope="module")
def admin(cluster: Cluster) -> Iterator[Admin]:
    with cluster.admin() as made:
        yield made


@pytest.fixture
def type_(cluster: Cluster, admin: Admin, capsys: pytest.CaptureFixture[str]) -> Commands:
    """Run a command on the cluster. Return its exit code and its output. Each command is a new client, so the brokers
    get the time to learn of the changes before and after it.
    """

    def settle() -> None:
        catch_up(admin)
        await_metadata(admin, silent=set(cluster.nodes) - set(cluster.alive()))

    def run(*words: object) -> Said:
        settle()
        code = main([*map(str, words), "--bootstrap", cluster.bootstrap])
        settle()
        out, err = capsys.readouterr()
        return code, out, err

    return run


def replicas(admin: Admin, topic: str) -> list[list[int]]:
    [picture] = admin.describe_topics([topic])
    return [part.replicas for part in picture.partitions]


# --- Topics and configs


def test_a_topic_is_altered_and_says_where_each_config_comes_from(admin: Admin, type_: Commands) -> None:
    admin.create_topic("altered", 2)
    assert type_("topic", "alter", "altered", "--partitions", 5, "--config", "segment.ms=7") == (
        0,
        "altered the configs of topic altered\ntopic altered has 5 partitions\n",
        "",
    )
    code, out, _ = type_("topic", "configs", "altered")
    assert code == 0
    assert [line.split() for line in out.splitlines() if "segment.ms" in line] == [
        ["segment.ms", "7", "topic", "604800000", "long"]
    ]
    configs = {entry["name"]: entry for entry in json.loads(type_("topic", "configs", "altered", "--json")[1])}
    assert (configs["segment.ms"]["source"], configs["retention.ms"]["source"]) == ("topic", "default")
    type_("topic", "alter", "altered", "--delete-config", "segment.ms")
    assert [entry.value for entry in admin.describe_configs("altered") if entry.name == "segment.ms"] == ["604800000"]
    assert len(replicas(admin, "altered")) == 5


@pytest.mark.long
@pytest.mark.parametrize(
    ("words", "code", "sentence"),
    [
        (
            ["topic", "alter", "refused"],
            2,
            "give --partitions, --config or --delete-config: there is",
        ),
        (["topic", "alter", "refused", "--config", "x"], 2, "--config takes NAME=VALUE, not `x`."),
        (["topic", "alter", "refused", "--config", "segment.ms=no"], 1, "segment.ms must be a whole number from 1 to"),
        (
            ["topic", "alter", "refused", "--config", "x=1"],
            1,
            "unknown topic config name: x.",
        ),
        (["topic", "alter", "refused", "--config", "durability=os"], 1, "durability is chosen when a topic is created"),
        (["topic", "alter", "refused", "--partitions", "1"], 1, "topic 'refused' has 1 partition already: ask for"),
        (["topic", "alter", "nothing", "--partitions", "3"], 1, "there is no topic 'nothing'."),
        (["topic", "configs", "nothing"], 1, "there is no topic 'nothing'."),
        (["topic", "alter", "__consumer_offsets", "--partitions", "99"], 1, "__consumer_offsets is an internal topic"),
        (["topic", "delete", "__consumer_offsets"], 1, "__consumer_offsets is an internal topic, which the cluster"),
        (
            ["broker", "alter", "2", "--config", "log.retention.ms=5"],
            1,
            "log.retention.ms applies to all brokers",
        ),
        (["broker", "configs", "77"], 1, "there is no broker '77'; there are 1, 2, 3, 4, 5."),
        (["broker", "decommission", "77"], 1, "broker 77 is not registered: there are 1, 2, 3, 4, 5."),
        (["broker", "remove", "77"], 1, "broker 77 is not registered: there are 1, 2, 3, 4, 5."),
        (
            ["broker", "decommission", "1"],
            1,
            "broker 1 cannot be decommissioned: everywhere-0 has 5 replicas, and only",
        ),
        (
            ["reassign", "execute", "--partition", "refused:0=1,9"],
            1,
            "broker 9 is not registered: there are 1, 2, 3, 4",
        ),
        (["reassign", "execute", "--partition", "refused:0=1,1"], 1, "broker 1 is named twice in [1, 1]."),
        (
            ["reassign", "execute", "--partition", "refused=1"],
            2,
            "`refused` is not a partition, expected TOPIC:PARTITION",
        ),
        (["reassign", "execute", "--partition", "refused:0=one"], 2, "`refused:0=one` is not a target, expected"),
        (["reassign", "execute", "/nowhere/plan.json"], 2, "/nowhere/plan.json: no such file or directory, expected a"),
        (["reassign", "plan", "--brokers", "1,9"], 1, "there is no broker 9 in the cluster: there are 1, 2, 3, 4, 5."),
        (
            ["reassign", "plan", "--brokers", "1,2", "--topic", "refused"],
            1,
            "refused-0 has 3 replicas, which do not fit on 2",
        ),
        (
            ["reassign", "throttle", "fast"],
            2,
            "'fast' is not a rate, expected a number of bytes such as 500kB or 20MB,",
        ),
        (["reassign", "cancel", "refused:0"], 1, "refused-0 does not move: there is nothing to cancel."),
        (["elect-leaders", "refused:7"], 1, "topic 'refused' has no partition 7."),
        (["elect-leaders", "--unclean"], 2, "--unclean may lose records: name the partitions, as TOPIC:PARTITION."),
        (["elect-leaders", "refused:0", "--yes"], 2, "--yes needs --unclean."),
        (["elect-leaders", "refused:0", "--unclean"], 1, "refused-0 needs no unclean election: broker"),
    ],
)
def test_what_cannot_be_is_refused_in_one_sentence(
    admin: Admin, cluster: Cluster, type_: Commands, words: list[str], code: int, sentence: str
) -> None:
    if "refused" not in admin.list_topics():
        admin.create_topic("refused", 1)
        admin.create_topic("everywhere", 1, 5)
        with cluster.consumer("refused", group="some"):  # creates the topic for groups
            assert eventually(lambda: "__consumer_offsets" in admin.list_topics())
    got, _, err = type_(*words)
    assert (got, err.count("\n")) == (code, 1)
    assert err.startswith(f"barnabas: {sentence}"), err


# --- Moving


def test_a_plan_is_shown_saved_and_carried_out(admin: Admin, type_: Commands, tmp_path: Path) -> None:
    admin.create_topic("moving", 6)
    code, out, _ = type_("reassign", "plan", "--brokers", "3,4,5", "--topic", "moving")
    assert code == 0
    assert "replicas would be copied to another broker" in out
    saved = tmp_path / "plan.json"
    saved.write_text(type_("reassign", "plan", "--brokers", "3,4,5", "--topic", "moving", "--json")[1])
    code, out, err = type_("reassign", "execute", saved)
    assert (code, err) == (0, "")
    assert out.endswith("where the plan says\n")
    assert {broker for members in replicas(admin, "moving") for broker in members} == {3, 4, 5}
    again = type_("reassign", "execute", "--brokers", "3,4,5", "--topic", "moving")
    assert again == (0, "nothing moves: the replicas are spread evenly\n", "")


def test_what_moves_is_shown_and_cancelled(admin: Admin, cluster: Cluster, type_: Commands) -> None:
    admin.create_topic("slow", 1, 1)
    with cluster.producer(linger_ms=0) as producer:
        for _ in range(40):
            producer.send("slow", bytes(10_000)).result(10)
    [[only]] = replicas(admin, "slow")
    other = only % 5 + 1
    begun = type_("reassign", "execute", "--partition", f"slow:0={other}", "--throttle", "10kB", "--no-wait")
    assert begun == (0, "1 partition moves\n", "")
    [move] = json.loads(type_("reassign", "show", "--json")[1])
    assert (move["topic"], move["partition"], move["from"], move["to"]) == ("slow", 0, [only], [other])
    assert move["bytes"] > 400_000
    assert type_("reassign", "show")[1].splitlines()[1].startswith("slow-0")
    assert type_("reassign", "cancel") == (0, "1 partition stays where it was\n", "")
    assert type_("reassign", "cancel") == (0, "no partition is moving: there is nothing to cancel\n", "")
    assert type_("reassign", "throttle", "off") == (0, "partitions move without a limit\n", "")
    assert replicas(admin, "slow") == [[only]]


def test_preferred_leaders_lead_again(admin: Admin, cluster: Cluster, type_: Commands) -> None:
    cluster.create_topic("preferred", 1)
    first = cluster.leader("preferred", 0)
    cluster.kill(first)
    assert eventually(lambda: cluster.leader("preferred", 0) not in (-1, first))
    assert eventually(lambda: type_("elect-leaders")[1].endswith("is down or not in sync\n"))
    cluster.restart(first)
    cluster.await_isr("preferred")
    code, out, err = type_("elect-leaders", "preferred:0")
    assert (code, out, err) == (0, "1 partition is now led by the preferred leader\n", "")
    assert cluster.leader("preferred", 0) == first
    assert type_("elect-leaders", "preferred:0") == (
        0,
        "no election was needed: the preferred leaders lead already\n",
        "",
    )


def test_an_unclean_election_says_first_what_it_costs(admin: Admin, cluster: Cluster, type_: Commands) -> None:
    admin.create_topic("given-up", 1, 1, {"min.insync.replicas": "1"})
    admin.reassign({("given-up", 0): [4, 5]})
    assert eventually(lambda: replicas(admin, "given-up") == [[4, 5]])
    cluster.await_isr("given-up")
    with cluster.producer(linger_ms=0) as producer:
        producer.send("given-up", b"kept").result(10)
        cluster.kill(5)
        assert eventually(lambda: cluster.isr("given-up", 0) == [4])
        producer.send("given-up", b"lost").result(10)
    cluster.kill(4)
    cluster.restart(5)
    assert eventually(lambda: cluster.leader("given-up", 0) == -1)
    code, out, err = type_("elect-leaders", "given-up:0", "--unclean")
    assert (code, err) == (1, "nothing was changed: repeat the command with --yes to elect these leaders\n")
    first, *rest = out.splitlines()
    assert first.startswith("given-up-0: broker 5 would become the leader: its log ends at offset 1, in leader epoch ")
    assert rest[0] == "  broker 4 had every committed record and is down: records that only it has are lost"
    assert rest[1].startswith("  all records below offset ")  # 0, or 1 if the replica knew the newer high watermark
    assert cluster.leader("given-up", 0) == -1
    assert type_("elect-leaders", "given-up:0", "--unclean", "--yes")[0] == 0
    assert eventually(lambda: cluster.leader("given-up", 0) == 5)
    cluster.restart(4)
    cluster.await_isr("given-up")
    with cluster.consumer("given-up") as consumer:
        assert [record.value for record in consumer.poll(10)] == [b"kept"]


def test_a_plan_from_python_moves_what_it_says(admin: Admin) -> None:
    admin.create_topic("planned", 10, 2)
    picture = admin.describe_cluster()
    plan = plan_of(picture, [1, 2], ["planned"])
    effect = effect_of(picture, plan)
    assert 0 < effect.moved <= effect.replicas
    assert admin.reassign(plan) == []
    assert eventually(lambda: not admin.reassignments())
    assert {broker for members in replicas(admin, "planned") for broker in members} == {1, 2}


# --- Brokers come and go


@pytest.mark.long
def test_a_broker_is_added_to_a_running_cluster_takes_its_share_and_another_goes(tmp_path: Path) -> None:
    with home(tmp_path) as place:
        assert place.barnabas("up", "--detach").code == 0
        try:
            place.barnabas("topic", "create", "orders", "--partitions", 8)
            place.barnabas("produce", "orders", given="\n".join(f"v{n}" for n in range(100)))
            added = place.barnabas("broker", "add", "--rack", "r9")
            assert added.code == 0, added
            assert added.out.startswith("broker 4 serves at 127.0.0.1:")
            assert place.barnabas("broker", "add", "--id", 4).err.startswith(
                "barnabas: the cluster already has a node 4"
            )
            count, _, words = place.barnabas("reassign", "execute").out.partition(" ")
            # also counts partitions of which only the leader changes
            assert (int(count) >= 6, words) == (True, "partitions are where the plan says\n")
            brokers = json.loads(place.barnabas("broker", "list", "--json").out)
            assert [broker["replicas"] for broker in brokers] == [6, 6, 6, 6]
            gone = place.barnabas("broker", "decommission", 1)
            assert gone.out == "broker 1 has no replicas any more: remove it with `barnabas broker remove 1`\n", gone
            kept = place.barnabas("broker", "remove", 1)
            assert kept.code == 1 and "node 1 also runs a controller: remove that first" in kept.err
            too_few = place.barnabas("broker", "decommission", 4)
            assert too_few.err.startswith(
                "barnabas: broker 4 cannot be decommissioned: orders-0 has 3 replicas, and only broker 2"
            )
            assert place.barnabas("broker", "decommission", 1, "--cancel").out == "broker 1 stays in the cluster\n"
            assert place.barnabas("broker", "decommission", 4).code == 0
            assert place.barnabas("broker", "remove", 4).out == "removed broker 4 from the cluster\n"
            assert "broker 4's process has ended" in place.barnabas("events").out  # not only after its session
            assert [row["broker"] for row in json.loads(place.barnabas("broker", "list", "--json").out)] == [1, 2, 3]
            assert [row["node"] for row in json.loads(place.barnabas("ps", "--json").out)] == [1, 2, 3]
            read = place.barnabas("consume", "orders", "--from-beginning", "--max-messages", 100)
            assert sorted(read.out.split()) == sorted(f"v{n}" for n in range(100))
        finally:
            place.barnabas("down")
