"""The admin actor asks about a topic that another client has created, before any broker has heard of it."""

import pytest

from barnabas.actors.clients.admin import CONFIRM_MS, AdminActor
from barnabas.actors.clients.commands import DescribeCluster, QueryBroker
from barnabas.actors.clients.leadership_cache import LeadershipCache
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.admin import ConfigDescription, ConfigResource, ConfigsDescribed, DescribeConfigs
from barnabas.actors.messages.describe_cluster import Describe, Described, TopicDescription
from barnabas.actors.messages.leadership import FetchLeadership
from support.worlds.client_world import ClientWorld

pytestmark = pytest.mark.parametrize(
    "command",
    [DescribeCluster(None, ["new"]), QueryBroker(None, lambda n: DescribeConfigs(n, [ConfigResource("topic", "new")]))],
    ids=["partitions", "configs"],
)


class World(ClientWorld):
    """Only the actors in `knowing` know the topic. Every message arrives twice. `found` has the outcomes."""

    def __init__(self, command, *, knowing=(), silent=(), digest_ms=0):
        super().__init__(double=1.0)
        self.knowing, self.silent, self.digest_ms, self.found = knowing, silent, digest_ms, []
        self.start(AdminActor(LeadershipCache(["b1"]), self))
        self.tell(command)

    def cluster_hears(self, to, message):
        role = to.partition("/")[2]
        knows = role in self.knowing
        offset = self.offset + knows
        if role in self.silent:
            return
        match message:
            case FetchLeadership(id, names):
                self.at(self.digest_ms, lambda: self.reply(to, self.digest(id, names)))
            case Describe(id):
                topics = [TopicDescription("id", "new", {}, [])] if knows else []
                self.reply(to, Described(id, ErrorCode.NONE, "c", offset, topics=topics))
            case DescribeConfigs(id):
                error = ErrorCode.NONE if knows else ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
                self.reply(to, ConfigsDescribed(id, ErrorCode.NONE, offset, [ConfigDescription("topic", "new", error)]))

    def answered(self, token, answer):
        if isinstance(answer, Described):
            self.found.append(bool(answer.topics))
        else:
            self.found.append(answer.resources[0].error is ErrorCode.NONE)


@pytest.mark.parametrize("digest_ms", [0, 10])
@pytest.mark.parametrize("knowing", [["controller"], []])
def test_the_controller_decides_at_once_whether_the_topic_exists(command, knowing, digest_ms):
    world = World(command, knowing=knowing, digest_ms=digest_ms)
    world.run(30)
    assert world.found == [bool(knowing)]


def test_the_answer_of_the_broker_counts_if_the_controller_is_silent(command):
    world = World(command, silent=["controller"])
    world.run(CONFIRM_MS + 30)
    assert world.found == [False]


def test_a_topic_that_the_broker_knows_needs_no_controller(command):
    world = World(command, knowing=["broker"], silent=["controller"])
    world.run(30)
    assert world.found == [True]


def test_a_topic_that_was_seen_is_not_missing_when_the_controller_has_died(command):
    world = World(command, knowing=["controller"])
    world.run(30)
    world.silent = ["controller"]
    world.tell(command)
    world.run(CONFIRM_MS + 30)
    assert world.found == [True]
    world.knowing = ["broker"]
    world.run(CONFIRM_MS)
    assert world.found == [True, True]
