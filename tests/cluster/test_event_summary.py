"""Events about many partitions with one common reason become one sentence, and no event is lost."""

from __future__ import annotations

from barnabas.cluster.directory.event_file import RecordedEvent, iso
from barnabas.cluster.event_summary import names, summarize

REFUSED = "broker 2's process has ended (connection refused)"


def event(kind: str, ms: int, cause: str = REFUSED, sentence: str = "as it was", **fields: object) -> RecordedEvent:
    return RecordedEvent(iso(ms), ms, 1, "controller", kind, fields, sentence, cause)


def left(partition: str, ms: int = 0, elr: tuple[int, ...] = ()) -> RecordedEvent:
    return event("IsrChanged", ms, partition=partition, before=[1, 2, 3], isr=[1, 3], elr=list(elr))


def led(partition: str, ms: int = 0, leader: int = 3, before: int = 2) -> RecordedEvent:
    return event("PartitionLeaderChanged", ms, partition=partition, before=before, leader=leader, leader_epoch=1)


def test_leaders_and_isrs_that_change_in_turn_are_two_sentences() -> None:
    story = summarize([led("orders-10"), left("orders-10"), led("orders-2"), left("orders-2"), left("pay-0")])
    assert [(passage.sentence, passage.which, passage.cause) for passage in story] == [
        ("broker 3 leads 2 partitions after broker 2", "orders-2,10", REFUSED),
        ("broker 2 left the ISR of 3 partitions", "orders-2,10 pay-0", REFUSED),
    ]
    assert [len(passage.events) for passage in story] == [2, 3]


def test_what_happened_once_is_told_as_the_node_told_it() -> None:
    [passage] = summarize([left("orders-0")])
    assert (passage.sentence, passage.cause, passage.which) == ("as it was", REFUSED, "")


def test_another_cause_or_another_second_is_another_sentence() -> None:
    story = summarize([led("a-0"), led("a-1", 900), led("a-2", 2000), event("PartitionLeaderChanged", 2000, "another")])
    assert [len(passage.events) for passage in story] == [2, 1, 1]


def test_that_nobody_leads_is_said() -> None:
    [passage] = summarize([led("a-0", leader=-1), led("a-1", leader=-1)])
    assert passage.sentence == "2 partitions have no leader: broker 2 led them, and no eligible replicas are up"


def test_joining_is_proposed_by_many_leaders_and_is_one_sentence() -> None:
    joins = [
        event(
            "IsrChanged",
            0,
            f"broker {leader}, the leader, proposed it",
            partition=f"a-{leader}",
            before=[1],
            isr=[1, 2],
        )
        for leader in (1, 3)
    ]
    [passage] = summarize(joins)
    assert (passage.sentence, passage.cause) == ("broker 2 joined the ISR of 2 partitions", "the leader proposed it")


def test_who_left_and_stays_eligible_is_told_apart_from_who_did_not() -> None:
    story = summarize([left("a-0", elr=(2,)), left("a-1", elr=(2,)), left("a-2"), left("a-3")])
    assert [passage.sentence for passage in story] == [
        "broker 2 left the ISR of 2 partitions, but may still lead",
        "broker 2 left the ISR of 2 partitions",
    ]


def test_events_that_nobody_knows_are_told_as_they_are() -> None:
    assert len(summarize([event("OfANewerVersion", 0), event("OfANewerVersion", 0)])) == 2


def test_many_partitions_are_named_in_few_letters() -> None:
    assert names([f"orders-{index}" for index in range(20)]) == "orders-0,1,2,3,4,5 and 14 more"
    assert names([f"orders-{index}" for index in range(7)]) == "orders-0,1,2,3,4,5,6"
