"""`kafka-topics`: lists, describes, creates, extends and deletes topics."""

import argparse
import os
import re
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Protocol

from ...actors.errors import ErrorCode
from ...bench.kafka_connection import KafkaConnection
from ...cluster.config.toml_files import ConfigError
from ...cluster.container.container_data import container_service
from ...storage.uuids import format_uuid
from ...transport.kafka.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from ...transport.kafka.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
)
from ...transport.kafka.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from ...transport.kafka.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
)
from ...transport.kafka.messages.describe_topic_partitions import Cursor, DescribeTopicPartitionsRequest
from ...transport.kafka.messages.describe_topic_partitions import DescribeTopicPartitionsResponsePartition as Partition
from ...transport.kafka.messages.describe_topic_partitions import DescribeTopicPartitionsResponseTopic as Topic
from .common import NO_ANSWER, TIMEOUT_MS, ScriptParser, address_of, first_answer, show
from .logins import LoginRefused

RETRY_SECONDS = 0.1
TOPIC_RESOURCE = 2
DEFAULT_SOURCE = 5

_FILTERS: dict[str, Callable[[Partition, int], bool]] = {  # each gets a partition and its min.insync.replicas
    "under-replicated-partitions": lambda partition, _: len(partition.isr_nodes) < len(partition.replica_nodes),
    "unavailable-partitions": lambda partition, _: partition.leader_id < 0,
    "under-min-isr-partitions": lambda partition, least: partition.leader_id < 0 or len(partition.isr_nodes) < least,
    "at-min-isr-partitions": lambda partition, least: len(partition.isr_nodes) == least,
}


class Failed(Exception):
    """The command cannot be done. The message says why."""


class _Result(Protocol):
    @property
    def error_code(self) -> int: ...
    @property
    def error_message(self) -> str | None: ...


def main(words: Sequence[str]) -> int:
    """Run the script. Like Kafka's, it waits for a broker, and prints the reason of a failure on standard output."""
    parser = _parser()
    arguments = parser.parse(words)
    if arguments.bootstrap_server is None and arguments.zookeeper is None:
        parser.error("--bootstrap-server must be specified")
    if arguments.topic is None and arguments.action not in (_list, _describe):
        parser.error("--topic must be specified")
    if arguments.partitions is None and arguments.action is _alter:
        parser.error("--partitions must be specified")
    if (arguments.config or arguments.replica_assignment or arguments.replicas) and arguments.action is not _create:
        parser.error("--config, --replica-assignment and --replication-factor are only for --create")
    try:
        with _connected(arguments) as connection:
            lines = list(arguments.action(connection, arguments))
    except (Failed, LoginRefused, *NO_ANSWER) as error:
        show([f"Error while executing topic command : {error}"])
        return 1
    if lines:
        show(lines)
    return 0


def _parser() -> ScriptParser:
    parser = ScriptParser("kafka-topics", "List, describe, create, extend or delete topics.")
    actions = parser.add_mutually_exclusive_group(required=True)
    for action in (_list, _describe, _create, _alter, _delete):
        name = action.__name__.removeprefix("_")
        actions.add_argument(f"--{name}", dest="action", action="store_const", const=action, help=action.__doc__)
    option = parser.add_argument
    option("--zookeeper", metavar="ANY", help="ask the broker that the variables of this container describe")
    option("--topic", metavar="NAME", help="a name; except for --create, a regular expression")
    option("--partitions", type=int, metavar="N", help="the number of partitions")
    option("--replication-factor", dest="replicas", type=int, metavar="N", help="the replicas of each partition")
    option("--replica-assignment", type=_assignment, metavar="1:2,2:3", help="the brokers of each partition")
    option("--config", type=_config, action="append", default=[], metavar="NAME=VALUE", help="a config of the topic")
    option("--if-exists", action="store_true", help="it is no error if the topic does not exist")
    option("--if-not-exists", action="store_true", help="it is no error if the topic exists")
    option("--exclude-internal", action="store_true", help="leave out internal topics")
    option("--topics-with-overrides", action="store_true", help="describe only topics with configs of their own")
    for name, fits in _FILTERS.items():
        option(f"--{name}", dest="filters", action="append_const", const=fits, help="describe only such partitions")
    return parser


def _assignment(text: str) -> list[CreatableReplicaAssignment]:
    if not re.fullmatch(r"[0-9]{1,9}([:,][0-9]{1,9})*", text.replace(" ", "")):
        raise argparse.ArgumentTypeError(f"{text!r} is not a list of brokers for each partition, such as 1:2,2:3")
    return [
        CreatableReplicaAssignment(index, [int(broker) for broker in brokers.split(":")])
        for index, brokers in enumerate(text.replace(" ", "").split(","))
    ]


def _config(text: str) -> CreatableTopicConfig:
    name, equals, value = text.partition("=")
    if not equals:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=VALUE")
    return CreatableTopicConfig(name.strip(), value.strip())


def _connected(arguments: argparse.Namespace) -> KafkaConnection:
    """Wait for a broker. Like every client, go on to an advertised address, so that a health check tests it too."""
    places = arguments.bootstrap_server or [_own_broker()]
    deadline = time.monotonic() + arguments.timeout
    while True:
        tried = places
        answer = first_answer(tried, deadline - time.monotonic(), arguments.properties)
        if answer is not None and arguments.bootstrap_server:
            answer[0].socket.close()
            tried = [address_of(broker) for broker in answer[1]]
            answer = first_answer(tried, deadline - time.monotonic(), arguments.properties)
        if answer is not None:
            answer[0].socket.settimeout(TIMEOUT_MS / 1000)
            return answer[0]
        if time.monotonic() + RETRY_SECONDS >= deadline:
            raise Failed(f"Timed out waiting for a node assignment. No broker answers at {','.join(tried)}.")
        time.sleep(RETRY_SECONDS)  # nothing tells a client when a port opens


def _own_broker() -> str:
    try:
        return container_service(os.environ).listeners[0].address.replace("*", "127.0.0.1")
    except ConfigError as error:
        raise Failed(error) from None


def _list(connection: KafkaConnection, arguments: argparse.Namespace) -> list[str]:
    """print the names of topics"""
    return [topic.name or "" for topic in _matching(connection, arguments, needed=False)] or [""]


def _create(connection: KafkaConnection, arguments: argparse.Namespace) -> Iterator[str]:
    """create a topic"""
    name: str = arguments.topic
    partitions = _within("partitions", arguments.partitions, 2**31 - 1)
    replicas = _within("replication factor", arguments.replicas, 2**15 - 1)
    topic = CreatableTopic(name, partitions, replicas, arguments.replica_assignment or [], arguments.config)
    [result] = connection.ask(CreateTopicsRequest([topic])).topics
    if result.error_code != ErrorCode.TOPIC_ALREADY_EXISTS:
        _check([result])
        yield f"Created topic {name}."
    elif not arguments.if_not_exists:
        raise Failed(f"Topic '{name}' already exists.")


def _within(what: str, number: int | None, most: int) -> int:
    """Return the number, or -1 for the cluster's default."""
    if number is not None and not 0 < number <= most:
        raise Failed(f"The {what} must be greater than 0" if number <= 0 else f"The {what} must be at most {most}")
    return number or -1


def _alter(connection: KafkaConnection, arguments: argparse.Namespace) -> list[str]:
    """increase the number of partitions"""
    count = _within("partitions", arguments.partitions, 2**31 - 1)
    if topics := [CreatePartitionsTopic(topic.name or "", count, None) for topic in _matching(connection, arguments)]:
        _check(connection.ask(CreatePartitionsRequest(topics, TIMEOUT_MS)).results)
    return []


def _delete(connection: KafkaConnection, arguments: argparse.Namespace) -> list[str]:
    """delete topics"""
    if topics := [DeleteTopicState(topic.name) for topic in _matching(connection, arguments)]:
        _check(connection.ask(DeleteTopicsRequest(topics=topics, timeout_ms=TIMEOUT_MS)).responses)
    return []


def _describe(connection: KafkaConnection, arguments: argparse.Namespace) -> Iterator[str]:
    """print the configs and the partitions of topics"""
    for topic in _matching(connection, arguments):
        asked = DescribeConfigsRequest([DescribeConfigsResource(TOPIC_RESOURCE, topic.name or "", None)])
        [result] = connection.ask(asked).results
        _check([result])
        yield from _lines(topic, result.configs, arguments)


def _lines(topic: Topic, configs: list[DescribeConfigsResourceResult], arguments: argparse.Namespace) -> Iterator[str]:
    own = ",".join(f"{config.name}={config.value}" for config in configs if config.config_source != DEFAULT_SOURCE)
    if not arguments.filters and (own or not arguments.topics_with_overrides):
        yield (
            f"Topic: {topic.name}\tTopicId: {format_uuid(topic.topic_id)}\tPartitionCount: {len(topic.partitions)}"
            f"\tReplicationFactor: {len(topic.partitions[0].replica_nodes)}\tConfigs: {own}"
        )
    least = next(int(config.value or 1) for config in configs if config.name == "min.insync.replicas")
    for partition in () if arguments.topics_with_overrides else topic.partitions:
        if not arguments.filters or any(fits(partition, least) for fits in arguments.filters):
            yield (
                f"\tTopic: {topic.name}\tPartition: {partition.partition_index}"
                f"\tLeader: {'none' if partition.leader_id < 0 else partition.leader_id}"
                f"\tReplicas: {_ids(partition.replica_nodes)}\tIsr: {_ids(partition.isr_nodes)}"
                f"\tElr: {_ids(partition.eligible_leader_replicas)}\tLastKnownElr: {_ids(partition.last_known_elr)}"
            )


def _ids(brokers: list[int] | None) -> str:
    return ",".join(map(str, brokers or ()))


def _matching(connection: KafkaConnection, arguments: argparse.Namespace, *, needed: bool = True) -> list[Topic]:
    """Return the topics that the options select, by name. With `needed`, --topic must select at least one."""
    pattern = ".*" if arguments.topic is None else arguments.topic.replace(",", "|").replace(" ", "").strip("\"'")
    try:
        fits = re.compile(pattern).fullmatch
    except re.error:
        raise Failed(f"{pattern} is an invalid regex.") from None
    topics = [
        topic
        for name, topic in sorted(_all_topics(connection).items())
        if fits(name) and not (topic.is_internal and arguments.exclude_internal)
    ]
    if needed and not topics and arguments.topic is not None and not arguments.if_exists:
        raise Failed(f"Topic '{arguments.topic}' does not exist as expected")
    return topics


def _all_topics(connection: KafkaConnection) -> dict[str, Topic]:
    topics: dict[str, Topic] = {}
    cursor = None
    while True:
        page = connection.ask(DescribeTopicPartitionsRequest(cursor=cursor))
        for topic in page.topics:
            if topic.name in topics:
                topics[topic.name].partitions.extend(topic.partitions)
            elif topic.partitions:
                topics[topic.name] = topic
        if page.next_cursor is None:
            return topics
        cursor = Cursor(page.next_cursor.topic_name, page.next_cursor.partition_index)


def _check(results: Iterable[_Result]) -> None:
    for result in results:
        if result.error_code:
            raise Failed(result.error_message or f"The broker has answered with the error code {result.error_code}.")
