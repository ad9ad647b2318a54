"""Creates the topics that a configuration lists, when its cluster has started, and before them its users.

A start creates each listed topic that does not exist, as any admin client would. It never changes a topic that exists.
"""

import os
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from typing import NamedTuple, NoReturn

import msgspec

from ...client import Admin
from ...client.errors import BarnabasError, TopicExists
from ...transport.clock import monotonic
from ..config.settings import FIRST_USER, Topic
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.own_secrets import own_access
from .admin_thread import admin_thread
from .first_user import create_first_user, lacks_first_user
from .readiness import await_metadata

BROKERS_PATIENCE = 30.0  # seconds that a node on its own waits for the other brokers of its file
RETRY_SECONDS = 1.0


class Created(NamedTuple):
    """The outcome of a start for the listed topics."""

    names: list[str]  # of the new topics
    differences: list[str]  # a sentence for each topic or user that exists, and may differ from the listed one


def has_work(formatted: FormattedCluster) -> bool:
    """Whether the start of this cluster needs `create_all`."""
    return bool(formatted.config.topics) or lacks_first_user(formatted)


def create_all(admin: Admin, formatted: FormattedCluster) -> Created:
    """Create the first user if the cluster needs it, and the topics. Raises ClusterRefused."""
    existed = lacks_first_user(formatted) and not create_first_user(admin, formatted)
    created = create_topics(admin, formatted.config.topics) if formatted.config.topics else Created([], [])
    if existed:
        created.differences.append(f"the super user {FIRST_USER} exists already: a start does not change its password.")
    await_metadata(admin)
    return created


def set_passwords(admin: Admin, users: Mapping[str, str]) -> None:
    """Give these users their passwords, and create the missing ones. Raises ClusterRefused."""
    try:
        existing = {user.name for user in admin.list_users()} if users else set()
        for name, password in users.items():
            (admin.set_password if name in existing else admin.create_user)(name, password)
    except (BarnabasError, ValueError) as error:
        raise ClusterRefused(f"the users for SCRAM cannot be created: {str(error).removesuffix('.')}.") from None


def create_topics(admin: Admin, topics: tuple[Topic, ...]) -> Created:
    """Create the missing topics, and return when their partitions have leaders. Raises ClusterRefused."""
    created = Created([], [])
    doing = "the topics cannot be created"
    try:
        existing = {topic.name: topic.partitions for topic in admin.describe_cluster().topics}
        for topic in topics:
            doing = f"topic {topic.name} cannot be created"
            if partitions := existing.get(topic.name):
                created.differences.extend(_differences(topic, len(partitions), len(partitions[0].replicas)))
                continue
            with suppress(TopicExists):  # another node or a workload was faster
                admin.create_topic(topic.name, topic.partitions or -1, topic.replication or -1, topic.configs)
                created.names.append(topic.name)
    except BarnabasError as error:
        raise ClusterRefused(f"{doing}: {str(error).removesuffix('.')}.") from None
    return created


def _differences(topic: Topic, partitions: int, replication: int) -> Iterator[str]:
    for key, listed, found in (
        ("partitions", topic.partitions, partitions),
        ("replication", topic.replication, replication),
    ):
        if listed not in (None, found):
            yield f"topic {topic.name} exists with {key} = {found}, not {listed}: a start does not change it."


def create_in_a_child(formatted: FormattedCluster) -> Created:
    """Like `create_all`, for a process that forks nodes, and so must never have the thread of a client."""
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        _be_child(formatted, writing)
    os.close(writing)
    with open(reading, "rb") as pipe:
        answer = pipe.read()
    os.waitpid(child, 0)
    if not answer:
        raise ClusterRefused(
            "the process that creates the topics and the first user has ended early: start the cluster again."
        )
    outcome: Created | str = msgspec.json.decode(answer, type=Created | str)
    if isinstance(outcome, str):
        raise ClusterRefused(outcome)
    return outcome


def _be_child(formatted: FormattedCluster, writing: int) -> NoReturn:
    try:
        with open(writing, "wb") as pipe, Admin(own_access(formatted)) as admin:
            try:
                pipe.write(msgspec.json.encode(create_all(admin, formatted)))
            except ClusterRefused as refusal:
                pipe.write(msgspec.json.encode(str(refusal)))
    finally:
        os._exit(0)  # a fork must never return into its parent's code


@contextmanager
def creating_topics(
    formatted: FormattedCluster, say: Callable[[str], None], users: Mapping[str, str] = {}
) -> Iterator[None]:
    """Create the topics in a thread, beside a node that runs on its own. The other nodes may start much later, so the
    thread tries again until the `with` statement ends. `say` gets a sentence for each topic and each new obstacle.
    Before the topics, `users` get these passwords.
    """
    if not users and not has_work(formatted):
        yield
        return
    with admin_thread(formatted, "topics", partial(_keep_trying, formatted, users, say)):
        yield


def _keep_trying(
    formatted: FormattedCluster,
    users: Mapping[str, str],
    say: Callable[[str], None],
    admin: Admin,
    ended: threading.Event,
) -> None:
    _await_brokers(admin, len(formatted.config.brokers) if formatted.config.topics else 1, ended)
    said = ""
    while not ended.is_set():
        try:
            set_passwords(admin, users)
            created = create_all(admin, formatted)
        except ClusterRefused as refusal:
            if str(refusal) != said and not ended.is_set():
                say(said := str(refusal))
            ended.wait(RETRY_SECONDS)
        else:
            if users:
                say(f"users for SCRAM: {', '.join(map(repr, users))}")
            for sentence in (*(f"created topic {name}" for name in created.names), *created.differences):
                say(sentence)
            return


def _await_brokers(admin: Admin, count: int, ended: threading.Event) -> None:
    """Wait until so many brokers serve, or until one has served for a while. Otherwise the first broker to start would
    get all partitions.
    """
    deadline = float("inf")
    while not ended.is_set() and monotonic() < deadline:
        with suppress(BarnabasError):
            serving = sum(not broker.fenced for broker in admin.describe_cluster().brokers)
            if serving >= count:
                return
            if serving:
                deadline = min(deadline, monotonic() + BROKERS_PATIENCE)
        ended.wait(0.02)
