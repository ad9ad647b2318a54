"""The plan and the verdicts of shake, for requests that are written down here. Each takes a tenth of a second."""

import inspect

import aiokafka
import kafka
import pytest
from msgspec.structs import replace

from barnabas.testing.shake.engine import shake_with
from barnabas.testing.shake.plan import FAULTS, Options, Shot, plan
from barnabas.testing.shake.remedies import remedy
from barnabas.testing.shake.traffic import of_application, work_of
from barnabas.testing.shake.verdict import Run, Verdict, judge
from barnabas.transport.kafka.faults.request_log import Request, Result


def request(api, topic=None, group=None, body=None, error=None, client="app", fault=None, offsets=None):
    topics = [topic] if topic else []
    plain = Request(0, 1, "", api, 0, client, [group] if group else [], topics, [], fault, body or {})
    results = [Result(name, 0, error, offsets) for name in topics]
    return replace(plain, errors=[error] if error else [], results=results)


def write(topic, number, *, count=1, producer=-1, acks=-1, transaction=None, **more):
    batch = {"count": count, "crc": number, "producer_id": producer, "producer_epoch": 0, "base_sequence": number}
    data = [{"name": topic, "partition_data": [{"index": 0, "records": batch}]}]
    return request("Produce", topic, body={"acks": acks, "transactional_id": transaction, "topic_data": data}, **more)


def commit(offset, topic="in", group="g", member="m", **more):
    topics = [{"name": topic, "partitions": [{"partition_index": 0, "committed_offset": offset}]}]
    return request("OffsetCommit", topic, group, {"member_id": member, "topics": topics}, **more)


def fetch(topic="in"):
    return request("Fetch", topic, offsets=(0, 3))


def run(*steps, wait=0.0, complaint="AssertionError", passed=False, ended=False):
    """A number among the steps is a pause."""
    now, requests = 0.0, []
    for step in steps:
        now += 0.1 if isinstance(step, Request) else step
        if isinstance(step, Request):
            requests.append(replace(step, time=now, answered=None if step.fault == "disconnect" else now + 0.01))
    return Run(requests, passed, now + 0.05 + wait, ended, complaint)


def handle(*numbers):
    return [step for number in numbers for step in (write("out", number), commit(number))]


FEED = (write("in", 0, count=3), fetch())
PIPELINE = run(*FEED, *handle(1, 2, 3), passed=True)
REMOVED = commit(1, fault="delay", error="UNKNOWN_MEMBER_ID")
REJOIN = (request("JoinGroup", group="g"), request("SyncGroup", group="g"), fetch())
LOST = write("out", 1, fault="disconnect")
LATE = write("out", 1, fault="delay")
REFUSED = write("out", 1, fault="INVALID_RECORD", error="INVALID_RECORD")
FAILED_COMMIT = "aiokafka.errors.CommitFailedError: the group has rebalanced"
WRAPPED = "framework.CheckpointError: Commit failed: Broker: Unknown member"


def shot(fault):
    return Shot(FAULTS[fault], *(("OffsetCommit", 0) if FAULTS[fault].at_commit else ("Produce", 1)))


@pytest.mark.parametrize(
    ("steps", "spare", "names"),
    [
        ([write("out", 1), fetch("out")], None, ["out"]),
        ([*FEED, commit(3)], None, ["g"]),
        ([*FEED, write("out", 1)], None, ["out"]),
        ([fetch("out"), *FEED, *handle(1), commit(1, "out", "reader")], None, ["out", "g"]),
        ([fetch(), *handle(1), fetch("out"), commit(1, "out", "reader")], None, ["out", "g"]),
        ([*FEED, write("second", 1), commit(1), commit(1, "second")], None, ["g"]),
        ([write("in", 1, client="test-feeder"), write("out", 1)], None, ["out"]),
        ([*FEED, commit(3, client="checker-1")], ["checker-*"], ["in"]),
    ],
)
def test_the_clients_of_the_test_are_spared(steps, spare, names):
    assert [stream.name for stream in of_application(run(*steps).requests, spare)] == names


@pytest.mark.parametrize(
    ("clean", "brokers", "options", "names"),
    [
        (
            PIPELINE,
            3,
            {},
            "lost-ack:2.1 removed-member:1.1 refused-record:2.1 late-ack:2.1 moved-leader:2.1 moved-coordinator:1.1 "
            "lost-ack:2.2 removed-member:1.2",
        ),
        (PIPELINE, 1, {"without": ["lost-ack", "removed-member"]}, "refused-record:2.1 late-ack:2.1"),
        (PIPELINE, 3, {"only": "lost-ack:2.3"}, "lost-ack:2.3"),
        (PIPELINE, 3, {"only": "lost-ack:1.1"}, ""),
        (run(write("out", 1)), 1, {}, "lost-ack:1.1 late-ack:1.1"),
        (run(write("out", 1, acks=0)), 3, {}, "moved-leader:1.1"),
        (run(commit(1, member="")), 3, {}, "moved-coordinator:1.1"),
    ],
)
def test_the_plan_has_the_faults_that_fit(clean, brokers, options, names):
    assert [each.name for each in plan(clean.requests, brokers, Options(**options))] == names.split()


def test_work_counts_an_idempotent_batch_once_and_no_aborted_one():
    def end(committed):
        return request("EndTxn", body={"transactional_id": "t", "committed": committed})

    first, second = (write("out", number, producer=7, transaction="t") for number in (1, 2))
    assert work_of(run(first, end(False), second, second, end(True)).requests, None).written == 1


VERDICTS = {
    "a batch twice": ("lost-ack", run(*FEED, LOST, *handle(1, 2, 3)), "repeat"),
    "a batch twice, and the test stops early": ("lost-ack", run(*FEED, LOST, *handle(1)), "repeat"),
    "a test that does not mind": ("lost-ack", run(*FEED, LOST, *handle(1, 2, 3), passed=True), "passed"),
    "a test that gives the client no time": ("lost-ack", run(*FEED, LOST, wait=5), "unclear"),
    "a short timeout": ("late-ack", run(*FEED, LATE, complaint="kafka.errors.KafkaTimeoutError: 1 s"), "unclear"),
    "no retry": ("lost-ack", run(*FEED, LOST, complaint="kafka.errors.KafkaConnectionError: closed"), "exit"),
    "a retry of its own": ("late-ack", run(*FEED, LATE, write("out", 9), commit(1), *handle(2, 3)), "repeat"),
    "no such request": ("lost-ack", run(*FEED), "missed"),
    "a commit that succeeds": ("removed-member", run(*FEED, commit(1, fault="delay")), "missed"),
    "at least once": ("removed-member", run(*FEED, write("out", 1), REMOVED, *REJOIN, *handle(1, 2, 3)), "repeat"),
    "a dead task in a living client": ("removed-member", run(*FEED, REMOVED, *REJOIN, wait=5), "stall"),
    "a slow rebalance": ("removed-member", run(*FEED, REMOVED, 5, *REJOIN, wait=1), "unclear"),
    "a crash at the commit": ("removed-member", run(*FEED, REMOVED, complaint=FAILED_COMMIT), "exit"),
    "a crash in the words of a framework": ("removed-member", run(*FEED, REMOVED, complaint=WRAPPED), "exit"),
    "a skipped record": ("removed-member", run(*FEED, REMOVED, *handle(2, 3)), "loss"),
    "a loud failure": ("refused-record", run(*FEED, REFUSED, wait=9, ended=True), "passed"),
    "a dead letter": ("refused-record", run(*FEED, REFUSED, write("dead", 1), commit(1), *handle(2, 3)), "passed"),
    "an ignored error": ("refused-record", run(*FEED, REFUSED, commit(1), *handle(2, 3)), "loss"),
    "a commit before the work": ("refused-record", run(*FEED, commit(1), REFUSED), "loss"),
}


@pytest.mark.parametrize("case", VERDICTS)
def test_a_verdict_needs_evidence_and_only_repeats_can_be_declared_fine(case):
    fault, shaken, kind = VERDICTS[case]
    assert judge(shot(fault), PIPELINE, shaken, Options()).kind == kind
    assert judge(shot(fault), PIPELINE, shaken, Options(repeats=True)).kind == kind.replace("repeat", "passed")


def test_a_consumer_without_output_may_repeat_or_leave_after_its_work():
    clean, last = run(*FEED, commit(3), passed=True), commit(3, fault="delay", error="UNKNOWN_MEMBER_ID")
    runs = run(*FEED, last, *REJOIN, commit(3)), run(*FEED, last, wait=12, ended=True)
    assert [judge(shot("removed-member"), clean, each, Options()).kind for each in runs] == ["repeat", "unclear"]


TWICE = VERDICTS["a batch twice"][1]


@pytest.mark.parametrize(
    ("runs", "summary"),
    [
        ([PIPELINE, TWICE, PIPELINE, TWICE], "FOUND with lost-ack:2.1"),
        ([PIPELINE, run(*FEED, LOST, commit(1), *handle(2, 3), passed=True)], "withstood lost-ack:2.1"),
        ([PIPELINE, TWICE, PIPELINE, TWICE._replace(passed=True)], "NOT SHAKEN: lost-ack:2.1 is not repeatable"),
        ([PIPELINE, TWICE, run(*FEED)], "NOT SHAKEN: it is not repeatable"),
        ([PIPELINE, PIPELINE], "NOT SHAKEN: lost-ack:2.1 was not hit"),
        ([run(*FEED)], "NOT SHAKEN: it fails"),
        ([run(passed=True)], "NOT SHAKEN: no Kafka client sent a request"),
        ([TWICE._replace(passed=True)], "NOT SHAKEN: it injects"),
    ],
)
def test_a_finding_fails_twice_beside_a_clean_run_and_the_summary_tells_the_rest(runs, summary):
    clean, *others = runs
    [line] = shake_with(lambda _: others.pop(0), clean, Options(only="lost-ack:2.1")).lines()
    assert line.startswith(summary) and not others


@pytest.mark.parametrize("aim", ["lost-ack:", "lost-ack:zz", "lost-ack:2", "lost-ack:0.1", "lost-ack:1.1.1"])
def test_a_mistyped_aim_is_refused(aim):
    with pytest.raises(ValueError, match="is not an aim"):
        Options(only=aim)


def test_control_characters_of_clients_and_tests_stay_text():
    requests = [replace(each, client_id="a\x1b[2J") for each in TWICE.requests]
    twice = TWICE._replace(requests=requests, complaint="one\rtwo")
    [finding] = shake_with(lambda shot: twice if shot else PIPELINE, PIPELINE, Options(only="lost-ack:2.1")).findings
    text = finding.text(str, "")
    assert r"a\x1b[2J" in text and r"one\rtwo" in text
    assert shake_with(lambda _: twice, twice, Options()).lines()[0].endswith(r"one\rtwo")


@pytest.mark.parametrize("passed", [True, False])
def test_a_batch_that_is_stored_twice_is_told_although_the_test_passes(passed):
    def remarks(**options):
        shaken = TWICE._replace(passed=passed)
        return shake_with(lambda _: shaken, PIPELINE, Options(only="lost-ack:2.1", **options)).remarks

    assert not remarks(repeats=True)
    assert (remarks() == ["lost-ack:2.1 went unnoticed by the test: out has 1 record twice"]) == passed


def test_the_limit_bounds_the_runs_and_is_named():
    tried = []
    outcome = shake_with(lambda shot: tried.append(shot) or PIPELINE, PIPELINE, Options(limit=2))
    assert len(tried) == 2 and outcome.remarks[-1] == "beyond the limit of 2 faults: 6 more"


@pytest.mark.parametrize(
    "wrong", [{"without": "lost-ack"}, {"without": ["lost"]}, {"only": ""}, {"limit": 0}, {"repeats": "no"}]
)
def test_wrong_options_are_refused(wrong):
    with pytest.raises((TypeError, ValueError), match=r"expected|limit is 1 or more"):
        Options(**wrong)


@pytest.mark.parametrize(
    ("library", "errors", "settings"),
    [
        ("aiokafka", aiokafka.errors, inspect.signature(aiokafka.AIOKafkaProducer).parameters),
        ("kafka-python", kafka.errors, kafka.KafkaProducer.DEFAULT_CONFIG),
    ],
)
def test_remedies_name_what_the_library_has(library, errors, settings):
    def words(fault, kind, struck):
        return remedy(FAULTS[fault], Verdict(kind, "", replace(struck, library=library))).split()

    named = {word.partition("=")[0] for word in words("lost-ack", "repeat", LOST) if "=" in word}
    caught = {word for word in words("removed-member", "stall", REMOVED) if word.endswith("Error")}
    assert named and named <= set(settings)
    assert caught and caught <= set(vars(errors))
