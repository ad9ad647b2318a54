"""The rules of the doctor. Each is a pure function that yields the symptoms in a history, in a few passes over it.

The beginning of a history may be gone. So a rule takes a connection for new only if it sees its first request.
"""

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple
from zlib import crc32

from ...actors.clients.partitioner import partition_of
from ...transport.kafka.faults.request_log import Request
from .history import (
    History,
    Run,
    batches,
    calls_itself_test,
    client_of,
    connection_of,
    is_idempotent,
    is_librdkafka,
    offsets,
    subscription,
)

MANY_PRODUCERS = 10
MANY_LEAVES = 3  # the last one may be the consumer's end

_FINAL = (  # producers do not repeat a batch after these errors
    "MESSAGE_TOO_LARGE", "RECORD_LIST_TOO_LARGE", "INVALID_RECORD", "INVALID_TIMESTAMP", "INVALID_TOPIC_EXCEPTION",
    "TOPIC_AUTHORIZATION_FAILED", "POLICY_VIOLATION",
)  # fmt: skip


class Symptom(NamedTuple):
    """A risky act of the client that sent the first request. `text` quotes names from clients with `repr`."""

    requests: Sequence[Request]
    text: str
    certain: bool = False


def weak_acks(history: History) -> Iterator[Symptom]:
    for each in history.of("Produce"):
        if (acks := each.body["acks"]) in (0, 1):
            yield Symptom([each], f"wrote to {_names(each.topics)} with acks={acks}", history.is_application(each))


def no_idempotence(history: History) -> Iterator[Symptom]:
    for each in history.of("Produce"):
        if each.body["acks"] == -1 and not is_idempotent(each):  # other acks have their own rule, with the same remedy
            yield Symptom([each], f"wrote to {_names(each.topics)} without a producer id", history.is_application(each))


def producer_per_record(history: History) -> Iterator[Symptom]:
    opened = {connection_of(each): each.time for each in history.of("ApiVersions")}
    writes = defaultdict(list)
    for each in history.of("Produce"):
        writes[connection_of(each)].append(each)
    series: defaultdict[tuple[Run | None, object, str], list[Request]] = defaultdict(list)
    for connection, (only, *more) in writes.items():
        if more or only.fault or only.errors or [batch["count"] for batch in batches(only)] != [1]:
            continue
        earlier = series[history.run(only), client_of(only), _names(only.topics)]
        if opened.get(connection, 0) > (earlier[-1].time if earlier else 0):  # not several producers side by side
            earlier.append(only)
    for (run, _, topic), found in series.items():
        if len(found) >= MANY_PRODUCERS:
            text = f"opened {len(found)} connections, one after the other, and wrote one record to {topic} on each"
            # Without a known test, these may be many tests with one producer each.
            yield Symptom(found, text, run is not None and history.is_application(found[0]))


def split_key(history: History) -> Iterator[Symptom]:
    places: defaultdict[tuple[Run | None, str, int, bytes], dict[int, Request]] = defaultdict(dict)
    own_choice = set()  # clients that do not place all keys of a topic as their library does by default
    for each in history.of("Produce"):
        for topic, partition, keys in each.keys:
            if count := each.partition_counts.get(topic):
                for key in keys:
                    places[history.run(each), topic, count, key].setdefault(partition, each)
                    if partition != (crc32(key) % count if is_librdkafka(each.library) else partition_of(key, count)):
                        own_choice.add((topic, client_of(each)))
    for (_, topic, _, key), found in places.items():
        if len(found) > 1:
            # The client that must change comes first.
            (here, one), (there, other), *_ = sorted(found.items(), key=lambda at: not is_librdkafka(at[1].library))
            text = f"wrote the key {key!r} to partition {here} of {topic!r}, and {other.client_id!r} to {there}"
            certain = all(
                (topic, client_of(each)) not in own_choice and history.is_application(each) for each in (one, other)
            )
            yield Symptom([one, other], text, certain)


def aborted_reads(history: History) -> Iterator[Symptom]:
    committing = {(client_of(each), topic) for each in history.of("OffsetCommit") for topic in each.topics}
    # A test that checks a transaction reads in both ways, or reads the output of a transactional application.
    checked = {topic for each in history.of("Fetch") if each.body["isolation_level"] for topic in each.topics}
    processors = {each.body["transactional_id"] for each in history.of("TxnOffsetCommit")}
    checked.update(
        topic for each in history.of("Produce") if each.body["transactional_id"] in processors for topic in each.topics
    )
    for each in history.of("Fetch"):
        for result in each.results:
            if result.aborts and not each.body["isolation_level"]:
                on_purpose = is_librdkafka(each.library) or calls_itself_test(each) or result.topic in checked
                certain = history.is_named(each) or ((client_of(each), result.topic) in committing and not on_purpose)
                yield Symptom([each], f"read an aborted transaction in {result.topic!r} as uncommitted", certain)


def auto_created_topic(history: History) -> Iterator[Symptom]:
    seen = {topic for each in history.of("CreateTopics") for topic in each.topics}
    existed = {topic: each.time for each in history.requests for topic in each.partition_counts}
    for each in history.of("Metadata"):
        for topic in each.topics if each.body["allow_auto_topic_creation"] and each.answered else ():
            missing = topic not in seen and topic not in each.partition_counts
            if missing and (not each.errors or existed.get(topic, 0) > each.time):
                seen.add(topic)
                yield Symptom([each], f"asked for the topic {topic!r} before it existed, and allowed its creation")


def idle_members(history: History) -> Iterator[Symptom]:
    counts = {topic: count for each in history.requests for topic, count in each.partition_counts.items()}
    topics: defaultdict[object, set[str]] = defaultdict(set)
    members: defaultdict[object, set[str]] = defaultdict(set)
    for each in history.of("JoinGroup", "ConsumerGroupHeartbeat"):
        if each.errors or each.answer is None:
            continue
        name = each.body["group_id"]
        group = history.run(each), name  # the next test may use the name with other topics
        topics[group].update(subscription(each))
        if each.api == "JoinGroup":  # only the leader gets the list
            members[group] = {member["member_id"] for member in each.answer["members"]}
        elif each.body["member_epoch"] < 0:
            members[group].discard(each.body["member_id"])
        else:
            members[group].add(each.answer["member_id"] or each.body["member_id"])
        if subscription(each) and len(members[group]) > len(topics[group]) and topics[group] <= counts.keys():
            partitions = sum(counts[topic] for topic in topics[group])
            if len(members[group]) > partitions:
                text = f"was one of {len(members[group])} members of {name!r}, whose partitions are only {partitions}"
                yield Symptom([each], text)


def commit_one_short(history: History) -> Iterator[Symptom]:
    # The last offset of a transaction is its marker, before which most clients stop.
    marked = {topic for each in history.of("Produce") if each.body["transactional_id"] for topic in each.topics}
    ends: dict[tuple[Run | None, object, tuple[str, int]], int] = {}
    last: dict[tuple[Run | None, str, tuple[str, int]], tuple[int, Request]] = {}
    for each in history.of("Fetch", "OffsetCommit"):
        for result in each.results:
            if result.offsets:
                ends[history.run(each), client_of(each), (result.topic, result.partition)] = result.offsets[1]
        if each.api == "OffsetCommit":
            for place, offset in offsets(each, "committed_offset").items():
                last[history.run(each), each.body["group_id"], place] = offset, each
    # A group that has committed the very end of one partition counts rightly, and has only stopped in the other.
    exact = {key[:2] for key, (at, commit) in last.items() if ends.get((key[0], client_of(commit), key[2])) == at}
    for (run, group, place), (offset, commit) in last.items():
        short = ends.get((run, client_of(commit), place)) == offset + 1
        if short and place[0] not in marked and (run, group) not in exact:
            yield Symptom([commit], f"got offset {offset} of {_place(place)}, and {group!r} last committed {offset}")


def skipped_offsets(history: History) -> Iterator[Symptom]:
    expected: dict[tuple[object, tuple[str, int]], tuple[int, Request]] = {}
    for each in history.of("Fetch"):
        asked = offsets(each, "fetch_offset")
        for place, offset in asked.items():
            end, before = expected.pop((connection_of(each), place), (offset, each))
            if offset > end:
                yield Symptom([before, each], f"went from offset {end} of {_place(place)} to {offset}")
        for result in each.results:
            place = (result.topic, result.partition)
            if result.offsets:
                expected[connection_of(each), place] = result.offsets[1], each
            elif result.error == "OFFSET_OUT_OF_RANGE" and place in asked:
                expected[connection_of(each), place] = asked[place], each


def repeated_joins(history: History) -> Iterator[Symptom]:
    leaves = defaultdict(list)  # by connection, because a new consumer has new ones
    for each in history.of("LeaveGroup", "ConsumerGroupHeartbeat"):
        if not each.errors and each.answered and each.body.get("member_epoch", -1) < 0:
            leaves[connection_of(each), each.body["group_id"]].append(each)
    for (_, group), found in leaves.items():
        if len(found) >= MANY_LEAVES:
            yield Symptom(found, f"left the group {group!r} {len(found)} times")


def commit_after_refusal(history: History) -> Iterator[Symptom]:
    refused: dict[tuple[Run | None, str], tuple[Request, str]] = {}
    for each in history.of("Produce", "OffsetCommit"):
        key = history.run(each), each.library
        if each.api == "Produce":
            for result in each.results:
                if result.error in _FINAL:
                    refused[key] = each, f"got {result.error} for {result.topic!r}"
                elif not result.error:  # the application may have repeated the record, or have put it aside
                    refused.pop(key, None)
        elif key in refused and each.answered and not each.errors:
            produce, text = refused.pop(key)
            yield Symptom([produce, each], f"{text}, and then the group {each.body['group_id']!r} committed")


def _names(topics: Sequence[str]) -> str:
    return ", ".join(map(repr, topics[:3]))


def _place(place: tuple[str, int]) -> str:
    return f"partition {place[1]} of {place[0]!r}"


class Rule(NamedTuple):
    """`remedy` has `{}` in the place of a setting. `settings` has that for librdkafka, aiokafka, kafka-python, Java."""

    find: Callable[[History], Iterator[Symptom]]
    risk: str
    remedy: str
    settings: tuple[str, str, str, str] = ("", "", "", "")

    def remedy_for(self, library: str) -> str:
        """Other libraries get the name in Java, which most of them follow."""
        index = 0 if is_librdkafka(library) else {"aiokafka": 1, "kafka-python": 2}.get(library, 3)
        foreign = " (its name in Java)" if index == 3 and library != "java" else ""
        return self.remedy.format(f"`{self.settings[index]}`{foreign}")


def _everywhere(setting: str) -> tuple[str, str, str, str]:
    return setting, setting.replace(".", "_"), setting.replace(".", "_"), setting


_SAFE_IN_PYTHON = 'acks="all", enable_idempotence=True'
_SAFE = ("acks=all, enable.idempotence=true", _SAFE_IN_PYTHON, _SAFE_IN_PYTHON, "acks=all, enable.idempotence=true")
_COMMITTED_IN_PYTHON = 'isolation_level="read_committed"'
_COMMITTED = "isolation.level=read_committed"

RULES = {
    "weak-acks": Rule(weak_acks, "A record that counts as sent is lost if its leader fails.", "Set {}.", _SAFE),
    "no-idempotence": Rule(
        no_idempotence, "If an acknowledgement is lost, the retry writes the record twice.", "Set {}.", _SAFE
    ),
    "producer-per-record": Rule(
        producer_per_record,
        "Each record pays for new connections, and records are never batched.",
        "Create one producer, and keep it for the life of the process.",
    ),
    "split-key": Rule(
        split_key,
        "The records of one key lose their order, and compaction keeps old values.",
        "Give all producers of the topic one partitioner. Only librdkafka's default differs: set "
        "`partitioner=murmur2_random` there.",
    ),
    "aborted-reads": Rule(
        aborted_reads,
        "The consumer processes records of transactions that were aborted.",
        "Set {}.",
        (_COMMITTED, _COMMITTED_IN_PYTHON, _COMMITTED_IN_PYTHON, _COMMITTED),
    ),
    "auto-created-topic": Rule(
        auto_created_topic,
        "A misspelled name gives a new topic, and a cluster that creates no topics fails the client.",
        "Create the topic beforehand. The broker config `auto.create.topics.enable=false` shows where that is missing.",
    ),
    "idle-members": Rule(
        idle_members,
        "A member without a partition does no work.",
        "Give the topic more partitions, unless the member is a standby.",
    ),
    "commit-one-short": Rule(
        commit_one_short,
        "Each restart repeats the last record.",
        "Commit the offset of the next record: that of the processed one, plus 1.",
    ),
    "skipped-offsets": Rule(
        skipped_offsets,
        "The consumer never gets the records in between.",
        "Check its calls of `seek`, the retention of the topic, and {}.",
        _everywhere("auto.offset.reset"),
    ),
    "repeated-joins": Rule(
        repeated_joins,
        "A slow handler makes its consumer leave the group, and its records are processed again.",
        "Poll more often, or raise {}.",
        _everywhere("max.poll.interval.ms"),
    ),
    "commit-after-refusal": Rule(
        commit_after_refusal,
        "If the refused record was the result of the committed ones, it is lost.",
        "Check the result of each write before the commit: `flush` alone does not.",
    ),
}
