"""The rules of the doctor, over requests that are written down here."""

import json
from base64 import b64encode
from itertools import count
from zlib import crc32

import pytest

from barnabas.actors.clients.partitioner import partition_of
from barnabas.cluster.doctor.history import History, Run
from barnabas.cluster.doctor.report import Report
from barnabas.cluster.doctor.rules import RULES
from barnabas.testing.doctor import attribution
from barnabas.transport.kafka.faults.libraries import library_of
from barnabas.transport.kafka.faults.request_log import Request, Result
from support.recipes import DOCS

CLOCK = count(1)
RUN = Run(0, 1e9, "test_it", "", passed=True)
RDKAFKA = {"client_id": "rdkafka", "library": "confluent-kafka"}
MURMUR2, CRC32 = partition_of(b"ann", 3), crc32(b"ann") % 3


def request(api, topic=None, body=None, **fields):
    now, topics = next(CLOCK), [topic] if topic else []
    usual = {"time": now, "answered": now, "node": 1, "connection": "a", "version": 0, "groups": [], "fault": None}
    usual |= {"client_id": "shop", "library": "aiokafka", "partition_counts": dict.fromkeys(topics, 3)}
    return Request(api=api, topics=topics, partitions=[(name, 0) for name in topics], body=body, **usual | fields)


def produce(topic="t", acks=-1, producer=7, records=1, transaction=None, error=None, **fields):
    data = [{"partition_data": [{"records": {"producer_id": producer, "count": records}}]}]
    body = {"acks": acks, "transactional_id": transaction, "topic_data": data}
    return request("Produce", topic, body, results=[Result(topic, 0, error)], **fields)


def keyed(partition, **fields):
    return produce(keys=[("t", partition, [b"ann"])], **fields)


def fetch(offset=0, end=None, isolation=0, aborts=False, error=None, topic="t", **fields):
    body = {"isolation_level": isolation, "topics": [{"partitions": [{"fetch_offset": offset}]}]}
    return request("Fetch", topic, body, results=[Result(topic, 0, error, end and (offset, end), aborts)], **fields)


def commit(offset=0, topic="t", **fields):
    body = {"group_id": "g", "topics": [{"partitions": [{"committed_offset": offset}]}]}
    return request("OffsetCommit", topic, body, **fields)


def join(members, topic=b"t"):
    protocols = [{"metadata": b64encode(b"\0\0\0\0\0\1\0\1" + topic).decode()}]
    answer = {"members": [{"member_id": str(number)} for number in range(members)]}
    return request(
        "JoinGroup", None, {"group_id": "g", "protocol_type": "consumer", "protocols": protocols}, answer=answer
    )


def beat(member, epoch=0):
    body = {"group_id": "g", "member_id": member, "member_epoch": epoch, "subscribed_topic_names": ["t"]}
    return request("ConsumerGroupHeartbeat", None, body, answer={"member_id": member})


def leave(connection):
    return request("LeaveGroup", None, {"group_id": "g"}, connection=connection)


def metadata(allow=True, **fields):
    return request("Metadata", "t", {"allow_auto_topic_creation": allow}, **{"partition_counts": {}} | fields)


def producers(names, **fields):
    return [
        each for name in names for each in (request("ApiVersions", connection=name), produce(connection=name, **fields))
    ]


def report_of(requests, clients=(), runs=(RUN,), skip=()):
    report = Report(skip)
    report.examine(History(requests, clients, lambda _: runs))
    return report


def verdict(*arguments, **options):
    """Return the names of the rules: with "!" for a finding, and with "?" for a hint."""
    found = json.loads(report_of(*arguments, **options).json())
    return " ".join(
        [*(each["rule"] + "!" for each in found["findings"]), *(each["rule"] + "?" for each in found["hints"])]
    )


TEN = "abcdefghij"
CASES = {
    "acks 0": ([produce(acks=0)], "weak-acks!"),
    "acks 1": ([produce(acks=1, producer=-1)], "weak-acks!"),
    "no producer id": ([produce(producer=-1)], "no-idempotence!"),
    "a safe producer": ([produce()], ""),
    "a feeder": ([produce(acks=1), fetch()], "weak-acks?"),
    "a feeder of a member that never fetches": ([produce(producer=-1), join(1)], "no-idempotence?"),
    "a feeder of a topic that is ignored": ([produce(acks=1), fetch(0, 1), produce("u", acks=1)], "weak-acks?"),
    "a feeder that says so": ([produce(acks=1, client_id="test-feeder")], "weak-acks?"),
    "the output beside a feeder": ([produce(), fetch(0, 1), produce("u", acks=1)], "weak-acks!"),
    "ten producers": (producers(TEN), "producer-per-record!"),
    "ten feeders": ([*producers(TEN), fetch()], "producer-per-record?"),
    "nine producers": (producers(TEN[1:]), ""),
    "ten producers with batches": (producers(TEN, records=2), ""),
    "ten connections that a fault closes": (producers(TEN, fault="disconnect"), ""),
    "ten producers side by side": (
        [*(request("ApiVersions", connection=name) for name in TEN), *(produce(connection=name) for name in TEN)],
        "",
    ),
    "ten old connections in a rotated log": ([produce(connection=name) for name in TEN], ""),
    "two partitioners": ([keyed(MURMUR2), keyed(CRC32, **RDKAFKA)], "split-key!"),
    "one partitioner": ([keyed(MURMUR2), keyed(MURMUR2, **RDKAFKA)], ""),
    "chosen partitions": ([keyed(MURMUR2), keyed(CRC32)], "split-key?"),
    "added partitions": ([keyed(0), keyed(3, partition_counts={"t": 4})], ""),
    "a member gets an abort": ([fetch(0, 2, aborts=True), commit(2)], "aborted-reads!"),
    "a reader gets an abort": ([fetch(0, 2, aborts=True)], "aborted-reads?"),
    "a test reads in both ways": ([fetch(0, 2, aborts=True), commit(2), fetch(isolation=1)], "aborted-reads?"),
    "librdkafka is told to read aborts": (
        [fetch(0, 2, aborts=True, **RDKAFKA), commit(2, **RDKAFKA)],
        "aborted-reads?",
    ),
    "a test reads the output of transactions": (
        [
            produce(transaction="x"),
            request("TxnOffsetCommit", "u", {"transactional_id": "x"}),
            fetch(0, 2, aborts=True),
            commit(2),
        ],
        "aborted-reads?",
    ),
    "a committed read": ([fetch(0, 2, isolation=1, aborts=True), commit(2)], ""),
    "a new topic": ([metadata()], "auto-created-topic?"),
    "a new topic, like Kafka": ([metadata(errors=["UNKNOWN_TOPIC_OR_PARTITION"]), produce()], "auto-created-topic?"),
    "a topic that stays missing": ([metadata(errors=["UNKNOWN_TOPIC_OR_PARTITION"])], ""),
    "a topic that exists": ([metadata(partition_counts={"t": 1})], ""),
    "a question that creates nothing": ([metadata(allow=False), produce()], ""),
    "four members": ([join(4), fetch()], "idle-members?"),
    "three members": ([join(3), fetch()], ""),
    "four members with heartbeats": ([*map(beat, "abcd"), fetch()], "idle-members?"),
    "a member replaces another": ([*map(beat, "abc"), beat("a", -1), beat("d"), fetch()], ""),
    "a commit of the last record": ([fetch(0, 3), commit(2)], "commit-one-short?"),
    "a commit after the last record": ([fetch(0, 3), commit(2), commit(3)], ""),
    "a stop in one of two partitions": ([fetch(0, 3), fetch(0, 1, topic="u"), commit(2), commit(1, "u")], ""),
    "a commit before a marker": ([produce(transaction="x"), fetch(0, 3), commit(2)], ""),
    "a jump": ([fetch(0, 3), fetch(5)], "skipped-offsets?"),
    "a reset": ([fetch(0, error="OFFSET_OUT_OF_RANGE"), fetch(5)], "skipped-offsets?"),
    "no jump": ([fetch(7, 9), fetch(9), fetch(0)], ""),
    "three leaves": ([*map(leave, "aaa")], "repeated-joins?"),
    "three consumers leave": ([*map(leave, "abc")], ""),
    "a commit after a refusal": ([produce(error="MESSAGE_TOO_LARGE"), commit()], "commit-after-refusal?"),
    "a refused record is put aside": ([produce(error="MESSAGE_TOO_LARGE"), produce("dead"), commit()], ""),
    "a commit during a retry": ([produce(error="NOT_ENOUGH_REPLICAS"), commit()], ""),
}


def test_each_history_gets_its_verdict():
    assert {name: verdict(requests) for name, (requests, _) in CASES.items()} == {
        name: expected for name, (_, expected) in CASES.items()
    }


def test_the_end_of_a_log_gives_no_finding_that_the_whole_log_does_not_give():
    for name in ("a feeder", "a feeder of a member that never fetches", "ten feeders", "a test reads in both ways"):
        requests = CASES[name][0]
        assert not [start for start in range(len(requests)) if "!" in verdict(requests[start:])], name


def test_named_clients_are_the_application_and_others_are_left_out():
    requests = [produce(acks=1), produce(producer=-1, **RDKAFKA), fetch()]
    assert verdict(requests, clients=["sh*"]) == "weak-acks!"


def test_a_failed_test_gives_only_hints():
    assert verdict([produce(acks=1)], runs=[RUN._replace(passed=False)]) == "weak-acks?"


def test_ten_producers_may_be_ten_tests_unless_the_test_is_known():
    assert verdict(producers(TEN), runs=()) == "producer-per-record?"


def test_the_topics_of_an_earlier_test_do_not_hide_idle_members():
    earlier, later = [join(1, b"u"), fetch(topic="u")], [join(4), fetch()]
    history = History(earlier + later, runs_of=lambda each: [RUN._replace(test=str(each in later))])
    assert [symptom.requests for symptom in RULES["idle-members"].find(history)] == [later[:1]]


def test_a_rule_can_be_turned_off():
    assert verdict([produce(acks=1), produce(producer=-1)], skip=["weak-acks"]) == "no-idempotence!"
    with pytest.raises(ValueError, match="no rule 'acks', expected one of: weak-acks, "):
        Report(["acks"])


def test_the_remedy_is_in_the_words_of_the_library():
    first_requests = [("confluent-kafka-go", 3, "a"), ("", 0, "a"), ("apache-kafka-java", 4, "a"), ("", 2, "a")]
    assert [RULES["repeated-joins"].remedy_for(library_of(*each)).split("raise ")[1] for each in first_requests] == [
        "`max.poll.interval.ms`.",
        "`max_poll_interval_ms`.",
        "`max.poll.interval.ms`.",
        "`max.poll.interval.ms` (its name in Java).",
    ]


def test_names_from_clients_stay_text():
    evil = "\x1b[2J\n\u202e[red]"
    lines = report_of([produce(evil, acks=1, client_id=evil * 1000, library=evil)]).lines()
    assert all(line.isprintable() and len(line) < 1000 for line in lines)
    assert r"wrote to '\x1b[2J\n\u202e[red]'" in lines[1]


def test_the_reports_of_two_processes_become_one():
    report = report_of([produce(acks=1, client_id="aiokafka-producer-1")])
    other = report_of([produce(acks=1, client_id="aiokafka-producer-2")] * 2, runs=[RUN._replace(test="other")])
    report.add_json(other.json())
    [found] = report.findings(certain=True)
    assert (found.client_id, found.count, found.tests) == ("aiokafka-producer-*", 3, ["test_it", "other"])


def test_a_request_belongs_to_the_running_test_whose_topic_its_connection_names():
    one, two = Run(0, 10, "one", "one-0123456789ab", passed=True), Run(5, 20, "two", "two-ba9876543210", passed=True)
    requests = [
        produce(f"{two.topic}-out", time=7),
        request("Heartbeat", time=8),
        *(produce(time=time, connection="b") for time in (3, 7, 30)),
    ]
    assert [*map(attribution([[one], [two]], requests), requests)] == [[two], [two], [one], [one, two], []]


def test_the_page_has_each_rule():
    rows = (DOCS / "reference/doctor.md").read_text("utf-8").split("\n## ")[1].splitlines()
    assert [row.split("`")[1] for row in rows if row.startswith("| `")] == list(RULES)
