"""Requests about consumer groups and their offsets. Each public function has the name of its API."""

# ruff: noqa: C408  # the fields of requests read best as keywords

from functools import cache

from scene import EMPTY, UNKNOWN, VALID, WRONG, Cases, Fields, Scene
from transactional_producer import Producer

SESSION_MS = 300_000
NO_PARTITIONS = bytes(10)  # an assignment of version 0


def _join(scene: Scene, group: str, **more: object) -> Fields:
    subscription = bytes(2) + (1).to_bytes(4) + len(scene.topic).to_bytes(2) + scene.topic.encode() + bytes(4)
    timeouts = dict(session_timeout_ms=SESSION_MS, rebalance_timeout_ms=SESSION_MS)
    protocols = [dict(name="range", metadata=subscription)]
    return dict(group_id=group, protocol_type="consumer", protocols=protocols) | timeouts | more


def _joined(scene: Scene) -> Fields:
    """Return the only member of a new classic group, which waits for its assignment."""
    group = scene.new_name()
    return dict(group_id=group, member_id=scene.ask("JoinGroup", 3, **_join(scene, group)).member_id)


def _sync(member: Fields) -> Fields:
    assignments = [dict(member_id=member["member_id"], assignment=NO_PARTITIONS)]
    return dict(member, generation_id=1, protocol_type="consumer", protocol_name="range", assignments=assignments)


@cache
def classic_member(scene: Scene) -> Fields:
    """Return the only member of a stable classic group."""
    member = _joined(scene)
    scene.ask("SyncGroup", **_sync(member))
    return member


def _first_heartbeat(scene: Scene, **more: object) -> Fields:
    member = dict(group_id=scene.new_name(), member_id="member")
    return dict(member, rebalance_timeout_ms=SESSION_MS, subscribed_topic_names=[scene.topic]) | more


def consumer_member(scene: Scene) -> tuple[Fields, int]:
    """Return the only member of a stable group with the protocol of KIP-848, and its epoch.

    Such a member cannot choose its session, which may be shorter than a scene. So it sends a heartbeat before each use.
    """
    member, epoch = _joined_consumer(scene)
    answer = scene.ask("ConsumerGroupHeartbeat", **member, member_epoch=epoch, topic_partitions=None)
    assert not answer.error_code, f"the member has lost its place in the group: {answer}"
    return member, epoch


@cache
def _joined_consumer(scene: Scene) -> tuple[Fields, int]:
    request = _first_heartbeat(scene)
    joined = scene.until(lambda answer: answer.assignment.topic_partitions, "ConsumerGroupHeartbeat", **request)
    return dict(group_id=request["group_id"], member_id=joined.member_id), joined.member_epoch


def commit_of(group: str, topic: str, **partition: object) -> Fields:
    partitions = [dict(committed_offset=2, committed_leader_epoch=0, committed_metadata="note") | partition]
    return dict(group_id=group, topics=[dict(name=topic, partitions=partitions)])


def _committed(scene: Scene, **partition: object) -> str:
    """Return a new group that has an offset and no members."""
    group = scene.new_name()
    scene.ask("OffsetCommit", **commit_of(group, scene.topic, **partition))
    return group


def find_coordinator(scene: Scene, version: int) -> Cases:
    def request(*keys: str, key_type: int = 0) -> Fields:
        return dict(key=keys[0], coordinator_keys=list(keys), key_type=key_type)

    yield from ((case, request(name)) for case, name in scene.names(classic_member(scene)["group_id"]))
    yield WRONG, request(scene.unknown, key_type=9)
    yield "duplicate", request(scene.unknown, scene.unknown)
    yield "transaction", request(scene.unknown, key_type=1)
    yield "share group", request(scene.unknown, key_type=2)


def join_group(scene: Scene, version: int) -> Cases:
    group, running = scene.new_name(), classic_member(scene)["group_id"]
    member = scene.ask("JoinGroup", **_join(scene, group)).member_id
    yield VALID, _join(scene, group, member_id=member)
    yield UNKNOWN, _join(scene, scene.unknown, member_id="nobody")
    yield EMPTY, _join(scene, "")
    yield WRONG, _join(scene, scene.new_name(), session_timeout_ms=1)
    yield "short session", _join(scene, scene.new_name(), session_timeout_ms=3000, group_instance_id="instance")
    yield "no member id", _join(scene, scene.new_name())
    yield "static", _join(scene, scene.new_name(), group_instance_id="instance")
    yield "unknown member", _join(scene, running, member_id="nobody")
    yield "other protocol type", _join(scene, running, protocol_type="connect")
    yield "no protocols", _join(scene, scene.new_name(), protocols=[])


def _of_a_member(scene: Scene, request: Fields) -> Cases:
    yield from ((case, request | dict(group_id=name)) for case, name in scene.names(request["group_id"]))
    yield WRONG, request | dict(generation_id=9)
    yield "unknown member", request | dict(member_id="nobody")
    yield "unknown instance", request | dict(group_instance_id="nobody")


def sync_group(scene: Scene, version: int) -> Cases:
    request = _sync(_joined(scene))
    yield from _of_a_member(scene, request)
    yield "other protocol", request | dict(protocol_name="other")


def heartbeat(scene: Scene, version: int) -> Cases:
    yield from _of_a_member(scene, dict(classic_member(scene), generation_id=1))
    yield "before the assignment", dict(_joined(scene), generation_id=1)


def leave_group(scene: Scene, version: int) -> Cases:
    def request(group_id: str, member_id: str) -> Fields:
        return dict(group_id=group_id, member_id=member_id, members=[dict(member_id=member_id)])

    member = _joined(scene)
    yield WRONG, request(member["group_id"], "nobody")
    yield from ((case, request(name, member["member_id"])) for case, name in scene.names(member["group_id"]))
    consumer = _first_heartbeat(scene)
    scene.ask("ConsumerGroupHeartbeat", **consumer)
    yield "member of KIP-848", request(consumer["group_id"], consumer["member_id"])


def offset_commit(scene: Scene, version: int) -> Cases:
    group = scene.new_name()
    request = commit_of(group, scene.topic)
    yield from ((case, commit_of(group, name)) for case, name in scene.names(scene.topic))
    yield WRONG, commit_of(group, scene.topic, committed_metadata="x" * 5000)
    yield "unknown partition", commit_of(group, scene.topic, partition_index=7)
    yield "empty group id", commit_of("", scene.topic)
    scene.ask("DeleteGroups", groups_names=[""])
    yield "generation of no group", request | dict(group_id=scene.unknown, generation_id_or_member_epoch=1)
    for kind, (member, epoch) in (("classic", (classic_member(scene), 1)), ("KIP-848", consumer_member(scene))):
        yield f"{kind} member", request | dict(member, generation_id_or_member_epoch=epoch)
        yield f"{kind} member with a wrong epoch", request | dict(member, generation_id_or_member_epoch=9)
        yield f"{kind} group from outside", request | dict(member, member_id="")


def offset_fetch(scene: Scene, version: int) -> Cases:
    def request(group_id: str, topic: str | None = scene.topic, index: int = 0, **member: object) -> Fields:
        asked = dict(group_id=group_id, topics=topic and [dict(name=topic, partition_indexes=[index])])
        return dict(asked, groups=[asked | member])

    group = _committed(scene)
    yield from ((case, request(name)) for case, name in scene.names(group))
    yield WRONG, request(group, index=-1)
    yield "unknown topic", request(group, scene.unknown)
    yield "all topics", request(group, None)
    yield "negative offset", request(_committed(scene, committed_offset=-2))
    member, epoch = consumer_member(scene)
    yield "wrong member epoch", request(**member, member_epoch=9)
    yield "unknown member", request(member["group_id"], member_id="nobody", member_epoch=epoch)
    producer = Producer(scene).with_group(group)
    scene.ask("TxnOffsetCommit", **producer.fields, **commit_of(group, scene.topic, committed_offset=3))
    yield "open transaction", request(group)
    yield "open transaction, stable", request(group) | dict(require_stable=True)
    yield "open transaction, all stable", request(group, None) | dict(require_stable=True)
    producer.ended(commit=True)
    yield "committed transaction", request(group) | dict(require_stable=True)


def offset_delete(scene: Scene, version: int) -> Cases:
    def request(group: str, topic: str = scene.topic, index: int = 0) -> Fields:
        return dict(group_id=group, topics=[dict(name=topic, partitions=[dict(partition_index=index)])])

    yield from ((case, request(name)) for case, name in scene.names(_committed(scene)))
    yield WRONG, request(_committed(scene), index=7)
    yield "unknown topic", request(_committed(scene), scene.unknown)
    yield "classic subscription", request(classic_member(scene)["group_id"])
    yield "KIP-848 subscription", request(consumer_member(scene)[0]["group_id"])


def describe_groups(scene: Scene, version: int) -> Cases:
    group = classic_member(scene)["group_id"]
    yield from ((case, dict(groups=[name])) for case, name in scene.names(group))
    yield WRONG, dict(groups=[consumer_member(scene)[0]["group_id"]])
    yield "only offsets", dict(groups=[_committed(scene)])
    yield "before the assignment", dict(groups=[_joined(scene)["group_id"]])
    yield "authorized operations", dict(groups=[group, scene.unknown], include_authorized_operations=True)


def list_groups(scene: Scene, version: int) -> Cases:
    assert classic_member(scene) and consumer_member(scene)
    yield from ((case, dict(states_filter=[name])) for case, name in scene.names("Stable"))
    yield WRONG, dict(types_filter=["neither"])
    yield "other spelling", dict(states_filter=[" STABLE"], types_filter=["Classic"])


def delete_groups(scene: Scene, version: int) -> Cases:
    yield from ((case, dict(groups_names=[name])) for case, name in scene.names(_committed(scene)))
    yield WRONG, dict(groups_names=[classic_member(scene)["group_id"], consumer_member(scene)[0]["group_id"]])
    yield "duplicate", dict(groups_names=[_committed(scene)] * 2)


def consumer_group_heartbeat(scene: Scene, version: int) -> Cases:
    first = _first_heartbeat(scene)
    member, epoch = consumer_member(scene)
    later = dict(member, member_epoch=epoch, topic_partitions=None)
    yield VALID, first
    yield UNKNOWN, later | dict(group_id=scene.unknown)
    yield EMPTY, _first_heartbeat(scene, group_id="")
    yield WRONG, _first_heartbeat(scene, server_assignor="unknown")
    yield "nothing new", later
    yield "unknown member", later | dict(member_id="nobody")
    yield "no member id", _first_heartbeat(scene, member_id="")
    yield "no subscription", _first_heartbeat(scene, subscribed_topic_names=None)
    yield "no rebalance timeout", _first_heartbeat(scene, rebalance_timeout_ms=-1)
    yield "empty instance id", _first_heartbeat(scene, instance_id="")
    yield "wrong pattern", _first_heartbeat(scene, subscribed_topic_regex="(")
    yield "wrong epoch", later | dict(group_id=first["group_id"], member_epoch=9)
    yield "leave", later | dict(group_id=first["group_id"], member_epoch=-1)


def consumer_group_describe(scene: Scene, version: int) -> Cases:
    group = consumer_member(scene)[0]["group_id"]
    yield from ((case, dict(group_ids=[name])) for case, name in scene.names(group))
    yield WRONG, dict(group_ids=[classic_member(scene)["group_id"]])
    yield "authorized operations", dict(group_ids=[group, scene.unknown], include_authorized_operations=True)
