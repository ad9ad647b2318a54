"""Sends the same requests to Barnabas and to Apache Kafka, and compares the answers field by field.

    python tools/kafka_conformance             # compares with the recorded answers of Kafka; needs no Java
    python tools/kafka_conformance Fetch       # only these APIs
    python tools/kafka_conformance --cluster   # asks a broker that is neither controller nor coordinator
    python tools/kafka_conformance --like kafka  # in a cluster that is like Kafka, where fewer differences remain
    python tools/kafka_conformance --acls      # with an authorizer, as users with too few and with the needed ACLs
    python tools/kafka_conformance --record    # starts Apache Kafka and records its answers first

The check covers each API and version that Barnabas advertises. It fails if it finds a difference that
`differences.toml` does not explain, or if that file explains a difference that no longer exists.
"""

import argparse
import re
import sys
import tomllib
from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import authorizer
import cluster_cases
import group_cases
import record_cases
import security_cases
import topic_cases
import transaction_cases
from answers import Answers, comparable, differences, load, save
from msgspec.structs import replace
from principals import NO_ACLS, users_of
from scene import COORDINATED, GROUP, REQUIRED, TRANSACTION, VALID, Scene

from barnabas import Cluster
from barnabas.actors.metadata.internal_topics import GROUP_OFFSETS, INTERNAL_TOPICS, internal_topic
from barnabas.bench.apache_kafka import VERSION, ApacheKafka, KafkaUnavailable
from barnabas.cluster.config import ClusterConfig, local
from barnabas.cluster.config import load as load_config
from barnabas.cluster.config.settings import Like
from barnabas.cluster.config.shipped import CONFIGS
from barnabas.cluster.launch.readiness import await_metadata
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.supported_apis import AdvertisedApi, shown

NOT_COORDINATOR = 16
AS = " / "  # between a case and its user
NEVER_ANSWERED = ("DescribeUserScramCredentials", "all", NO_ACLS)  # by Kafka
LISTS = {"ListGroups", "ListTransactions"}  # every broker answers for its own part
HERE = Path(__file__).resolve().parent
CASES = vars(cluster_cases) | vars(group_cases) | vars(record_cases) | vars(security_cases) | vars(topic_cases)
CASES |= vars(transaction_cases)


def offsets_partitions() -> int:
    topic = internal_topic(GROUP_OFFSETS)
    assert topic is not None
    return topic.partitions


@contextmanager
def one_node(like: Like) -> Iterator[tuple[str, str]]:
    """Run one node. Yield the address of broker 1, and that of the coordinator."""
    with _started(local(1), like) as cluster:
        yield cluster.kafka, cluster.kafka


@contextmanager
def six_nodes(like: Like) -> Iterator[tuple[str, str]]:
    """Run three brokers and three controllers, with all coordinators at broker 2. Yield the addresses of 1 and 2."""
    config = load_config(CONFIGS / "separate-controllers.toml")
    with _started(replace(config, topic_defaults=replace(config.topic_defaults, replication=1)), like) as cluster:
        first, second, _ = cluster.kafka.split(",")
        with closing(Scene(first, second)) as scene, cluster.admin() as admin:
            scene.find_coordinator(GROUP)
            scene.find_coordinator(TRANSACTION)
            partitions = range(offsets_partitions())
            admin.reassign({(topic, index): [2, 3] for topic in INTERNAL_TOPICS for index in partitions})
            await_metadata(admin)
            scene.until(lambda found: not found.topics, "ListPartitionReassignments", topics=None)
            admin.elect_leaders()
        yield first, second


@contextmanager
def with_authorizer(like: Like) -> Iterator[tuple[str, str]]:
    """Run one node. Yield its addresses for super users and for the users."""
    config, listener = local(1), authorizer.listener()
    config = replace(config, nodes=tuple(replace(node, listeners=(listener,)) for node in config.nodes))
    with _started(config, like, authorizer.CONFIGS) as cluster:
        yield cluster.kafka, listener.address


def _started(config: ClusterConfig, like: Like, more: dict[str, str] | None = None) -> Cluster:
    configs = {
        **(more or {}),
        "broker.session.timeout.ms": 120_000,  # a busy machine must not change the leader epochs
        # Kafka had these values when its answers were recorded.
        "group.initial.rebalance.delay.ms": 0,
        "offsets.topic.num.partitions": offsets_partitions(),
        "offsets.topic.replication.factor": 1,
        "transaction.state.log.num.partitions": offsets_partitions(),
        "transaction.state.log.replication.factor": 1,
    }
    return Cluster(config=config, isolation="thread", like=like, broker_configs=configs)


def ask_all(address: str, coordinator: str, apis: list[AdvertisedApi]) -> Answers:
    """Send every case of these APIs, in every version."""
    answers: Answers = {}
    with closing(Scene(address, coordinator)) as scene:
        scene.await_coordinator()
    for api in apis:
        with closing(Scene(address, coordinator)) as scene:
            for version in range(api.least, api.newest + 1):
                for case, fields in CASES[APIS[api.key].module](scene, version):
                    if case == VALID and coordinator != address and api.name in COORDINATED - LISTS:
                        elsewhere = scene.ask_at(address, api.name, version, fields)
                        assert f"error_code={NOT_COORDINATOR}" in repr(elsewhere), f"broker 1 answers {elsewhere}"
                    response = scene.ask(api.name, version, **fields) or "connection closed"
                    answers[api.name, case, version] = comparable(response, scene.prefix)
                missing = [case for case in REQUIRED if (api.name, case, version) not in answers]
                assert not missing, f"version {version} of {api.name} lacks the cases {missing}"
    return answers


def ask_as_users(address: str, login: str, apis: list[AdvertisedApi]) -> Answers:
    """Send every case of these APIs as each of their users: in every version without ACLs, and else in the newest."""
    answers: Answers = {}
    authorizer.create_acls(address)
    with closing(Scene(address, address)) as scene:
        scene.await_coordinator()
    for api, user in [(each, name) for each in apis for name in users_of(each.name)]:
        with closing(Scene(address, address)) as scene:
            for version in range(APIS[api.key].least if user == NO_ACLS else api.newest, api.newest + 1):
                for case, fields in CASES[APIS[api.key].module](scene, version):
                    if (api.name, case, user) == NEVER_ANSWERED:
                        continue
                    response = scene.ask_at(login, api.name, version, fields, user) or "connection closed"
                    answers[api.name, f"{case}{AS}{user}", version] = comparable(response, scene.prefix)
    return answers


def problems(kafka: Answers, barnabas: Answers, *, complete: bool, cluster: bool, acls: bool, like: Like) -> list[str]:
    """Return the differences without an explanation. For `complete` answers, add the explanations of nothing."""
    found: dict[str, list[int]] = defaultdict(list)
    for (api, case, version), answer in barnabas.items():
        for difference in differences(kafka.get((api, case, version), "not recorded"), answer):
            name, _, user = case.partition(AS)
            found[f"{api}, {name}, {difference}{user and f' as {user}'}"].append(version)
    explained = tomllib.loads((HERE / "differences.toml").read_text())
    known = [
        difference for difference in explained["difference"] if like != "kafka" or not difference.get("default_only")
    ]
    known += explained["topology"] if cluster else []
    patterns = [re.compile(pattern) for difference in known for pattern in difference["patterns"]]
    expected = patterns
    if acls:
        expected = [re.compile(pattern) for difference in explained["authorizer"] for pattern in difference["patterns"]]
        patterns += expected
    lines = [f"{line} (versions {versions})" for line, versions in found.items()]
    new = [line for line in lines if not any(pattern.match(line) for pattern in patterns)]
    gone = [f"no longer differs: {pattern.pattern}" for pattern in expected if not any(map(pattern.match, lines))]
    return new + gone if complete else new


def _answers_of_kafka(*, acls: bool) -> Answers:
    properties = {
        "offsets.topic.num.partitions": str(offsets_partitions()),
        "transaction.state.log.num.partitions": str(offsets_partitions()),
        "transaction.abort.timed.out.transaction.cleanup.interval.ms": "100",
    }
    if acls:
        with authorizer.apache_kafka(properties) as addresses:
            return ask_as_users(*addresses, shown())
    with ApacheKafka(properties=properties, heap="256M", standalone=True) as kafka:
        return ask_all(kafka.bootstrap, kafka.bootstrap, shown())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("apis", nargs="*", metavar="API", help="the APIs to compare (default: all)")
    shape = parser.add_mutually_exclusive_group()
    shape.add_argument("--cluster", action="store_true", help="run three brokers and three separate controllers")
    shape.add_argument("--acls", action="store_true", help="run with an authorizer, and ask as several users")
    parser.add_argument("--like", choices=("barnabas", "kafka"), default="barnabas", help="`like` of the cluster")
    parser.add_argument("--record", action="store_true", help="record Kafka's answers for all APIs first")
    parser.add_argument("--answers", type=Path, help="the recorded answers")
    arguments = parser.parse_args()
    if unknown := set(arguments.apis) - {api.name for api in shown()}:
        parser.error(f"Barnabas does not advertise {', '.join(sorted(unknown))}")
    recorded = arguments.answers or HERE / f"kafka-{VERSION}{'-acls' if arguments.acls else ''}.jsonl"
    if arguments.record:
        try:
            save(_answers_of_kafka(acls=arguments.acls), recorded)
        except KafkaUnavailable as error:
            parser.exit(1, f"{error}\n")
    apis = [api for api in shown() if api.name in arguments.apis or not arguments.apis]
    nodes = with_authorizer if arguments.acls else six_nodes if arguments.cluster else one_node
    with nodes(arguments.like) as addresses:
        answers = (ask_as_users if arguments.acls else ask_all)(*addresses, apis)
    found = problems(
        load(recorded),
        answers,
        complete=not (arguments.apis or arguments.cluster),
        cluster=arguments.cluster,
        acls=arguments.acls,
        like=arguments.like,
    )
    versions = sum(api.newest - api.least + 1 for api in apis)
    print(*found, f"{len(answers)} requests, {len(apis)} APIs, {versions} versions: {len(found)} problems", sep="\n")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
