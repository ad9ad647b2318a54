"""The gate for native messages, in front of the real actors of three simulated nodes."""

from itertools import repeat

import crc32c
import pytest
from msgspec.structs import astuple, replace

from barnabas.actors.broker import reads
from barnabas.actors.broker.broker import Broker
from barnabas.actors.controller.admin_requests import MAX_REASON_CHARS
from barnabas.actors.errors import NOT_AUTHORIZED, ErrorCode
from barnabas.actors.gate.gate import Caller, NativeGate
from barnabas.actors.gate.rules import MAX_ENTRIES, MAX_REFUSALS, MAX_RESOURCES, RULES
from barnabas.actors.kernel import Payload, Sender
from barnabas.actors.messages import admin, group_admin, offsets, security
from barnabas.actors.messages.acls import AclFilter
from barnabas.actors.messages.catalogue import wire_messages
from barnabas.actors.messages.consume import Consume, ConsumePartition, FindOffsets, OffsetQuery
from barnabas.actors.messages.describe_cluster import Describe
from barnabas.actors.messages.envelope import Partition
from barnabas.actors.messages.event_feed import FetchEvents
from barnabas.actors.messages.leadership import FetchLeadership
from barnabas.actors.messages.produce import Produce, ProduceBatch
from barnabas.actors.metadata.records import UserChanged
from barnabas.actors.node import MAX_SENDER_CHARS
from barnabas.storage.records.batch import Record, encode_batch
from support.limits import at_limit
from support.worlds.gate_world import ANN, ME, ROOT, Guarded, requests


def is_refused(answers):
    return any(error.name in repr(answers) for error in NOT_AUTHORIZED)


@pytest.fixture
def cluster():
    return Guarded()


def test_each_message_of_clients_has_a_rule_and_an_example_and_no_other_has_a_rule():
    of_clients = {kind for kind in wire_messages() if Sender.CLIENT in kind.sent_by}
    assert set(RULES) == of_clients == {type(request) for request, _ in requests(Partition("t", 0))}


@pytest.mark.parametrize("caller", [ANN, Caller("x" * 40, "10.0.0.3")], ids=["without ACLs", "without a user"])
def test_a_stranger_changes_nothing_and_learns_no_name(cluster, caller):
    before = cluster.state()
    for request, needs in requests(cluster.orders):
        answers = cluster.send(request, caller, 5, ("broker", "controller", "groups", "transactions", "gateway"))
        for name in ("orders", "billing", "payments", cluster.orders.topic):
            assert name in repr(request) or name not in repr(answers), (request, answers)
        assert needs == [] or isinstance(request, FetchEvents) or is_refused(answers), request
    cluster.run(500)
    assert cluster.state() == before


@pytest.mark.long
def test_the_least_acls_suffice_and_each_of_them_is_needed(cluster):
    for request, needs in requests(cluster.orders):
        if not needs or isinstance(request, FetchEvents):  # simulated nodes keep no events
            continue
        for left_out in [*needs, None]:
            cluster.remove_acls()
            for operation, resource in (need for need in needs if need != left_out):
                cluster.allow(operation, **resource)
            answers = cluster.send(request)
            assert answers and is_refused(answers) == (left_out is not None), (request, left_out, answers)


def test_a_refusal_does_not_tell_whether_a_topic_or_group_exists(cluster):
    for request, _ in requests(cluster.orders):
        for field, value in zip(request.__struct_fields__, astuple(request), strict=True):
            if value in ("orders", "billing", ["orders"], ["billing"]):
                name, absent = (value, "absent") if isinstance(value, str) else (value[0], ["absent"])
                real, invented = (
                    cluster.send(one, wait_ms=5) for one in (request, replace(request, **{field: absent}))
                )
                assert [repr(replace(one, id=0)).replace(name, "absent") for one in real] == [
                    repr(replace(one, id=0)) for one in invented
                ]


def test_lists_show_only_what_the_user_may_describe(cluster):
    cluster.allow("describe", group="billing")
    assert "billing" in repr(cluster.send(group_admin.ListGroups(0)))
    assert not any(answer.offsets for answer in cluster.send(offsets.FetchOffsets(0, "billing", -1)))
    cluster.allow("describe", topic="orders")
    assert any(answer.offsets for answer in cluster.send(offsets.FetchOffsets(0, "billing", -1)))
    assert [(topic.name, topic.configs) for topic in cluster.send(Describe(0))[0].topics] == [("orders", {})]
    assert cluster.send(FetchLeadership(0, None))[0].broadcasts == []


@pytest.mark.parametrize("change", [security.DeleteAcls(0, ME, [AclFilter()]), security.DeleteUser(0, ME, "ann")])
def test_a_waiting_read_gets_no_records_after_its_right_has_ended(cluster, change):
    cluster.allow("read", topic="orders")
    answers = cluster.send(Consume(0, 5_000, 1, 1 << 20, [ConsumePartition(cluster.orders, -1, 2, 1 << 20)]))
    answers.clear()
    cluster.change(change)
    cluster.produced()
    cluster.run(50)
    assert [answer.partitions[0].error for answer in answers] == [ErrorCode.TOPIC_AUTHORIZATION_FAILED]
    assert answers[0].partitions[0].records is None


def test_a_refused_batch_does_not_stop_the_others_and_the_refusal_is_an_event(cluster):
    cluster.allow("write", topic="orders")
    data, other = (
        Payload(encode_batch([Record(None, b"v")])),
        Partition(cluster.image.topic("__consumer_offsets").id, 0),
    )
    answers = cluster.send(Produce(0, 1, 100, [ProduceBatch(other, -1, data), ProduceBatch(cluster.orders, -1, data)]))
    errors = {(batch.partition, batch.error) for answer in answers for batch in answer.batches}
    assert {(other, ErrorCode.TOPIC_AUTHORIZATION_FAILED), (cluster.orders, ErrorCode.NONE)} <= errors
    assert (
        cluster.refusals[-1].cause == "User:ann at 10.0.0.1 may not WRITE topic '__consumer_offsets': no ACL allows it"
    )


def test_the_records_of_a_user_are_scanned(cluster):
    batch = bytearray(encode_batch([Record(None, b"value")]))
    batch[61] += 2  # the length of the first record
    batch[17:21] = crc32c.crc32c(batch[21:]).to_bytes(4)
    before = cluster.state()
    answers = cluster.send(Produce(0, 1, 100, [ProduceBatch(cluster.orders, -1, Payload(bytes(batch)))]), ROOT)
    assert ErrorCode.INVALID_RECORD in {answer.batches[0].error for answer in answers}
    assert cluster.state() == before


def test_a_user_over_its_quota_is_asked_to_try_again(cluster):
    cluster.allow(["read", "write"], topic="orders")
    rates = {"producer_byte_rate": 10_000.0, "consumer_byte_rate": 10_000.0}
    cluster.change(security.AlterQuota(0, ME, security.QuotaEntity("ann"), rates))
    write = Produce(0, 1, 100, [ProduceBatch(cluster.orders, -1, Payload(encode_batch([Record(None, bytes(4_900))])))])
    read = Consume(0, 0, 1, 1 << 20, [ConsumePartition(cluster.orders, -1, 2, 1 << 20)])
    written = sum(not one.batches[0].error for _ in range(100) for one in cluster.send(write))
    assert written in range(12, 15), "5 s at the rate, a full bucket, and one batch of debt"
    served = sum(len(one.partitions[0].records or ()) for _ in range(100) for one in cluster.send(read))
    assert 55_000 < served < 75_000
    for _ in range(5):
        cluster.send(replace(write, acks=0), wait_ms=1)
    assert cluster.replica(cluster.leader()).log.end == 2 + written + 5, "a write without an answer is never refused"


def test_writes_without_an_answer_leave_a_limited_debt(cluster):
    cluster.allow("write", topic="orders")
    cluster.change(security.AlterQuota(0, ME, security.QuotaEntity("ann"), {"producer_byte_rate": 10_000.0}))
    write = Produce(0, 1, 100, [ProduceBatch(cluster.orders, -1, Payload(encode_batch([Record(None, bytes(9_900))])))])
    for _ in range(60):
        cluster.send(replace(write, acks=0), wait_ms=1)
    cluster.run(8_000)
    assert all(one.batches[0].error for one in cluster.send(write))
    cluster.run(4_000)
    assert not all(one.batches[0].error for one in cluster.send(write))


def test_a_user_can_neither_forestall_nor_read_the_answer_to_another_client(cluster):
    """The incarnation of a node is in each envelope, and the node sends the changes of its Kafka clients with it."""
    cluster.allow("delete", topic="absent")
    for caller, request in ((ANN, admin.DeleteTopic(7, ME, "absent")), (None, admin.CreateTopic(7, ME, "new"))):
        cluster.deliver(request, caller)
        cluster.run(50)
    assert cluster.image.topic("new") is not None
    cluster.answers.clear()
    cluster.deliver(admin.DeleteTopic(7, ME, "absent"), ANN)
    cluster.run(50)
    assert {answer.topic_id for answer in cluster.answers} == {""}


def test_a_repeated_change_of_a_user_is_made_once(cluster):
    for _ in range(2):
        cluster.answers.clear()
        cluster.deliver(admin.CreateTopic(7, ME, "new"), ROOT)
        cluster.run(50)
        assert ErrorCode.NONE in {answer.error for answer in cluster.answers}


def test_changes_with_one_id_that_could_share_a_commit_do_not_spoil_the_metadata_log(cluster):
    for number, name in ((1, "first"), (2, "second"), (2, "third")):
        cluster.deliver(admin.CreateTopic(number, ME, name), ROOT)
    cluster.run(100)
    assert cluster.image.topic("second") is not None and cluster.image.topic("third") is None


def test_a_request_that_names_no_topic_needs_a_right_too(cluster):
    before = cluster.state()
    assert is_refused(cluster.send(admin.DeleteTopics(0, ME, [])))
    assert cluster.state() == before


@at_limit("admin_requests.MAX_REASON_CHARS")
def test_the_metadata_keeps_only_the_beginning_of_a_long_name_in_a_refusal(cluster):
    cluster.send(admin.DeleteTopic(0, ME, "x" * 1_000_000), ROOT, 500)
    assert max(len(done.reason) for done in cluster.image.requests.values()) == MAX_REASON_CHARS


@at_limit("rules.MAX_ENTRIES")
def test_a_request_with_too_many_entries_is_refused_as_a_whole(cluster):
    for count, error in ((MAX_ENTRIES, "TOPIC_AUTHORIZATION_FAILED"), (MAX_ENTRIES + 1, "INVALID_REQUEST")):
        assert cluster.send(FetchLeadership(0, ["orders"] * count), wait_ms=5)[0].error.name == error


@at_limit("rules.MAX_RESOURCES")
def test_a_small_request_cannot_ask_for_millions_of_configs(cluster):
    for count, error in ((MAX_RESOURCES, ErrorCode.NONE), (MAX_RESOURCES + 1, ErrorCode.INVALID_REQUEST)):
        request = admin.DescribeConfigs(0, [admin.ConfigResource("topic", "orders", [])] * count)
        assert cluster.send(request, ROOT)[0].error is error


def test_a_partition_that_a_user_repeats_is_answered_once(cluster):
    read = Consume(0, 0, 1, 1 << 20, [ConsumePartition(cluster.orders, -1, 0, 1 << 20)] * 9)
    assert {len(answer.partitions) for answer in cluster.send(read, ROOT)} == {1}
    fetch = offsets.FetchOffsets(0, "billing", -1, [cluster.orders] * 9)
    assert max(len(answer.offsets) for answer in cluster.send(fetch, ROOT)) == 1


@at_limit("node.MAX_SENDER_CHARS")
def test_a_waiting_request_does_not_keep_the_long_name_of_its_sender(cluster):
    read = Consume(0, 5_000, 1, 1 << 20, [ConsumePartition(cluster.orders, -1, 2, 1 << 20)])
    cluster.deliver(read, ROOT, sender="x" * 1_000_000)
    [waiting] = cluster.broker(cluster.leader()).reads._delayed.values()
    assert len(waiting.sender) == MAX_SENDER_CHARS


@at_limit("rules.MAX_REFUSALS")
def test_the_gate_explains_only_the_first_refusals_of_a_request_and_serves_none_of_the_others(cluster):
    names = [*map(str, range(MAX_REFUSALS + 1)), "orders"]
    answers = cluster.send(FetchLeadership(0, names))
    assert len(answers[0].denied) == MAX_REFUSALS and "orders" not in repr(answers)
    before, data = cluster.state(), Payload(encode_batch([Record(None, b"v")]))
    cluster.send(
        Produce(0, 1, 100, [ProduceBatch(one, -1, data) for one in (*map(Partition, names, repeat(0)), cluster.orders)])
    )
    assert cluster.state() == before


def test_a_broker_that_still_reads_the_metadata_log_knows_no_user(cluster):
    """The deletion of the user may be in the rest of the log."""
    starting = Broker(cluster.broker("b1").config)
    starting.image.apply([UserChanged("ann", 0, keys=[ANN.key])], 0)
    assert NativeGate({"broker": starting}, None, None).user_of(ANN.key) is None
    assert NativeGate({"broker": cluster.broker("b1")}, None, None).user_of(ANN.key) == "ann"


def test_searches_for_offsets_wait_only_up_to_a_limit(cluster, monkeypatch):
    monkeypatch.setattr(reads, "MAX_PARKED", 2)
    cluster.answers.clear()
    for number in range(3):
        cluster.deliver(FindOffsets(number, [OffsetQuery(cluster.orders, -1, 0)] * 9), ROOT)
    cluster.run(50)
    refused = {one.id for one in cluster.answers if one.offsets[-1].error is ErrorCode.OFFSET_NOT_AVAILABLE}
    assert refused == {2} and len(cluster.answers) == 9
