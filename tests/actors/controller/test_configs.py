"""A request alters all of its configs or none. A description names the source of each value."""

from __future__ import annotations

import pytest

from barnabas.actors.controller.configs import describe_configs, follow_file
from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.admin import (
    AdminDone,
    AlterConfigs,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    CreateTopic,
    DescribeConfigs,
)
from barnabas.actors.metadata import broker_configs
from barnabas.actors.metadata.records import ClusterDefaults, LevelRaised
from barnabas.actors.metadata.topic_configs import validate
from support.administered import CLIENT, Administered
from support.config_changes import changes


class Scene(Administered):
    def __init__(self) -> None:
        super().__init__()
        self.requests = 10
        self.done(CreateTopic(1, CLIENT, "orders"))

    def alter(
        self, *texts: str, topic: str = "orders", replace: bool = False, validate_only: bool = False
    ) -> AdminDone:
        self.requests += 1
        return self.done(AlterConfigs(self.requests, CLIENT, "topic", topic, changes(*texts), replace, validate_only))

    def alter_broker(self, name: str, *texts: str) -> AdminDone:
        self.requests += 1
        return self.done(AlterConfigs(self.requests, CLIENT, "broker", name, changes(*texts)))

    def entry(self, config: str, kind: str = "topic", name: str = "orders") -> ConfigEntry:
        resource = ConfigResource(kind, name, [config])  # type: ignore[arg-type]
        [picture] = describe_configs(self.image, DescribeConfigs(1, [resource])).resources
        [entry] = picture.entries
        return entry

    def restart_with(self, configs: dict[str, str], partitions: int = 2, replication: int = 3) -> None:
        """A controller becomes active whose cluster file says this of topics."""
        self.image.apply(follow_file(self.image, ClusterDefaults(partitions, replication, configs)), self.image.end)
        self.check()

    @property
    def own(self) -> dict[str, str]:
        topic = self.image.topic("orders")
        assert topic is not None
        return topic.configs


def test_a_config_is_set_and_taken_back() -> None:
    scene = Scene()
    assert scene.alter("set retention.ms 1000", "set segment.ms 5").error is ErrorCode.NONE
    assert scene.own == {"retention.ms": "1000", "segment.ms": "5"}
    scene.alter("delete retention.ms", "delete cleanup.policy")
    assert scene.own == {"segment.ms": "5"}


def test_lists_are_appended_to_and_subtracted_from() -> None:
    scene = Scene()
    scene.alter("append cleanup.policy compact,delete")
    assert scene.own == {"cleanup.policy": "delete,compact"}
    scene.alter("subtract cleanup.policy delete")
    assert scene.own == {"cleanup.policy": "compact"}


def test_the_older_way_replaces_all_that_was_set() -> None:
    scene = Scene()
    scene.alter("set retention.ms 1000", "set segment.ms 5")
    scene.alter("set segment.ms 6", replace=True)
    assert scene.own == {"segment.ms": "6"}


@pytest.mark.parametrize(
    ("change", "error", "words"),
    [
        ("set retention.ms week", ErrorCode.INVALID_CONFIG, "whole number from -1"),
        ("set retention.hours 1", ErrorCode.INVALID_CONFIG, "Unknown topic config name: retention.hours."),
        ("set durability os", ErrorCode.INVALID_CONFIG, "cannot be altered"),
        ("append retention.ms 1", ErrorCode.INVALID_CONFIG, "is not a list"),
        ("append cleanup.policy keep", ErrorCode.INVALID_CONFIG, "a list of compact and delete"),
        ("set min.insync.replicas 0", ErrorCode.INVALID_CONFIG, "whole number from 1"),
        ("set remote.storage.enable true", ErrorCode.INVALID_CONFIG, "no tiered storage"),
    ],
)
def test_it_is_refused_in_words_and_nothing_changes(change: str, error: ErrorCode, words: str) -> None:
    scene = Scene()
    done = scene.alter("set segment.ms 5", change)
    assert (done.error, scene.own) == (error, {})
    assert words in done.reason


def test_what_cannot_be_is_refused_in_words() -> None:
    scene = Scene()
    assert "no topic 'nothing'" in scene.alter("set segment.ms 5", topic="nothing").reason
    assert "named twice" in scene.alter("set segment.ms 5", "delete segment.ms").reason
    assert "no broker '9'; there are 1, 2, 3" in scene.alter_broker("9", "set x y").reason
    assert "no broker 'x'" in scene.alter_broker("x", "set x y").reason
    assert "applies to all brokers" in scene.alter_broker("1", "set log.retention.ms 5").reason
    assert "Unknown broker config name: x." in scene.alter_broker("1", "set x y").reason
    scene.internal("__consumer_offsets")
    assert "internal" in scene.alter("set cleanup.policy delete", topic="__consumer_offsets").reason
    assert scene.alter("set segment.bytes 2000000", topic="__consumer_offsets").error is ErrorCode.NONE


def test_a_change_may_be_tried_without_being_made() -> None:
    scene = Scene()
    assert scene.alter("set segment.ms 5", validate_only=True).error is ErrorCode.NONE
    assert scene.alter("set segment.ms x", validate_only=True).error is ErrorCode.INVALID_CONFIG
    assert scene.own == {}


def test_a_change_that_is_asked_for_again_is_not_made_again() -> None:
    scene = Scene()
    request = AlterConfigs(1000, CLIENT, "topic", "orders", changes("set segment.ms 5"))
    first = scene.done(request)
    scene.alter("delete segment.ms")
    assert scene.done(request) == first
    assert scene.own == {}


def test_the_strongest_source_holds_and_all_are_told() -> None:
    scene = Scene()
    assert scene.entry("retention.ms").source is ConfigSource.DEFAULT
    scene.alter_broker("", "set log.retention.ms 77")
    entry = scene.entry("retention.ms")
    assert (entry.value, entry.default, entry.source, entry.type) == ("77", "604800000", ConfigSource.CLUSTER, "long")
    scene.alter("set retention.ms 5")
    entry = scene.entry("retention.ms")
    assert (entry.value, entry.source) == ("5", ConfigSource.TOPIC)
    assert [(synonym.name, synonym.value) for synonym in entry.synonyms] == [
        ("retention.ms", "5"),
        ("log.retention.ms", "77"),
        ("log.retention.ms", "604800000"),
    ]
    topic = scene.image.topic("orders")
    assert topic is not None
    assert scene.image.configs(topic.id).retention_ms == 5


def test_a_brokers_own_value_comes_before_that_of_all() -> None:
    scene = Scene()
    name = broker_configs.MOVE_RATE
    scene.alter_broker("", f"set {name} 1000")
    scene.alter_broker("2", f"set {name} 2000")
    assert scene.entry(name, "broker", "1").value == "1000"
    assert (scene.entry(name, "broker", "2").value, scene.entry(name, "broker", "2").source) == (
        "2000",
        ConfigSource.BROKER,
    )


def test_what_a_broker_is_can_be_read_and_not_altered() -> None:
    scene = Scene()
    assert scene.entry("broker.id", "broker", "2").read_only
    assert scene.entry("num.partitions", "broker", "").value == "2"
    assert scene.entry("durability").read_only


def test_nobody_is_described_in_words() -> None:
    scene = Scene()
    resources = [ConfigResource("topic", "nothing"), ConfigResource("broker", "7")]
    pictures = describe_configs(scene.image, DescribeConfigs(1, resources)).resources
    assert [picture.error for picture in pictures] == [
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.INVALID_REQUEST,
    ]
    assert all(picture.reason and not picture.entries for picture in pictures)


def test_every_default_of_brokers_is_legal_and_every_config_is_described() -> None:
    scene = Scene()
    definitions = broker_configs.DEFINITIONS
    assert validate({name: one.default for name, one in definitions.items()}, definitions, "broker") == []
    [picture] = describe_configs(scene.image, DescribeConfigs(1, [ConfigResource("broker", "1")])).resources
    assert {name for name, row in definitions.items() if not row.internal} <= {entry.name for entry in picture.entries}
    assert all(entry.doc for entry in picture.entries)
    assert [entry.name for entry in picture.entries] == sorted(entry.name for entry in picture.entries)


@pytest.mark.parametrize("all_brokers", [True, False])
def test_with_a_lower_min_insync_the_isr_suffices_and_no_elr_is_kept(all_brokers: bool) -> None:
    scene = Scene()
    leader = scene.state("orders").leader
    for broker in (1, 2, 3):
        if broker != leader:
            scene.fence(broker)
    assert scene.state("orders").elr
    if all_brokers:
        scene.alter_broker("", "set min.insync.replicas 1")
    else:
        scene.alter("set min.insync.replicas 1")
    assert (scene.state("orders").isr, scene.state("orders").elr) == ((leader,), ())


def test_with_a_lower_min_insync_records_may_commit_where_none_could() -> None:
    scene = Scene()
    scene.fence(2)
    scene.fence(3)
    scene.done(CreateTopic(2, CLIENT, "young"))
    assert scene.state("young").pristine
    scene.alter_broker("", "set min.insync.replicas 1")
    assert not scene.state("young").pristine
    scene.alter_broker("", "set min.insync.replicas 2")
    assert not scene.state("young").pristine, "what was committed meanwhile stays so"


def test_an_edited_file_holds_for_topics_without_a_value_of_their_own() -> None:
    scene = Scene()
    scene.alter("set segment.ms 5")
    scene.restart_with({"retention.ms": "1000", "segment.ms": "1000"}, partitions=4)
    found = scene.entry("retention.ms")
    assert (found.value, found.source) == ("1000", ConfigSource.FILE)
    assert scene.entry("segment.ms").value == "5"
    created = scene.done(CreateTopic(2, CLIENT, "later"))
    assert scene.image.topics[created.topic_id].partitions == 4
    scene.restart_with({"segment.ms": "1000"})
    assert scene.entry("retention.ms").source == ConfigSource.DEFAULT


def test_what_is_set_for_all_brokers_comes_before_an_edited_file() -> None:
    scene = Scene()
    scene.alter_broker("", "set log.retention.ms 7")
    scene.restart_with({"retention.ms": "1000"})
    assert (scene.entry("retention.ms").value, scene.entry("retention.ms").source) == ("7", ConfigSource.CLUSTER)
    scene.alter_broker("", "delete log.retention.ms")
    assert scene.entry("retention.ms").value == "1000"


def test_the_same_file_again_writes_nothing() -> None:
    scene = Scene()
    scene.restart_with({"retention.ms": "1000"})
    assert scene.image.defaults is not None
    assert follow_file(scene.image, scene.image.defaults) == []


def test_another_durability_in_the_file_is_for_later_topics_only() -> None:
    """What was acknowledged under one promise cannot be counted under the other."""
    scene = Scene()
    scene.restart_with({"durability": "os"})
    later = scene.done(CreateTopic(2, CLIENT, "later")).topic_id
    assert scene.entry("durability").value == "fsync"
    assert scene.image.configs(later).durability == "os"
    scene.restart_with({"durability": "fsync"})
    assert (scene.entry("durability").value, scene.entry("durability", name="later").value) == ("fsync", "os")


def test_fewer_replicas_suffice_at_once_when_the_file_says_so() -> None:
    scene = Scene()
    scene.restart_with({"min.insync.replicas": "3"})
    scene.fence(1)
    assert any(state.elr for state in scene.image.partitions.values())
    scene.restart_with({"min.insync.replicas": "1"})
    assert not any(state.elr for state in scene.image.partitions.values())


def test_a_config_that_the_last_release_lacks_is_stored_only_from_level_2() -> None:
    scene = Scene()
    assert "from cluster level 2" in scene.alter_broker("1", "set log.cleaner.backoff.ms 5").reason
    assert scene.image.broker_configs == {}
    scene.image.apply([LevelRaised(2)], scene.image.end)
    scene.alter_broker("1", "set log.cleaner.backoff.ms 5")
    assert scene.entry("log.cleaner.backoff.ms", "broker", "1").value == "5"


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ("set ssl.keystore.password hunter2", "is refused: certificates and keys"),
        ("set listener.name.a.ssl.key.password hunter2", "is refused"),
        ("set authorizer.class.name hunter2", "is read from the cluster file"),
        ("set log.retention.hours 1", "is read from the cluster file"),
        ("set log.dirs /data", "is read from the cluster file"),
    ],
)
def test_a_broker_config_that_would_be_ignored_is_refused(change: str, words: str) -> None:
    reason = Scene().alter_broker("", change).reason
    assert words in reason and "hunter2" not in reason


def test_like_kafka_only_new_values_must_keep_its_bounds() -> None:
    scene = Scene()
    scene.alter("set segment.bytes 1024")
    scene.image.static_configs = {broker_configs.LIKE_KAFKA: "true"}
    assert scene.alter("set retention.ms 5").error is ErrorCode.NONE
    assert "at least 1048576" in scene.alter("set segment.bytes 1048575").reason
    assert scene.alter("set segment.bytes 1048576").error is ErrorCode.NONE
