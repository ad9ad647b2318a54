"""Requests that overlap, with a topic in memory and a parser that the test can hold."""

import asyncio
import gc
import json
import threading
import weakref
from contextlib import asynccontextmanager
from hashlib import md5
from types import SimpleNamespace
from uuid import UUID

import pytest

from barnabas.client.errors import BarnabasError
from barnabas.registry import formats, lookup, records, schema_log, service
from barnabas.registry.parsed_schemas import LARGE_TEXT, MAX_REFERENCES
from barnabas.registry.records import Version, key_of
from support.registry import Calls, Refusal, record


class Topic:
    """Stands for the topic, its producer and its consumer."""

    def __init__(self):
        self.records, self.next = {}, 0  # by offset
        self.writable = True  # otherwise records wait, and are written before the next ones
        self.waiting = []
        self.before_poll = lambda: None

    def append(self, key, value):
        offset = max(self.records, default=-1) + 1
        self.records[offset] = SimpleNamespace(offset=offset, key=key, value=value)
        return self.records[offset]

    def consumer(self, *arguments, **options):
        self.next = 0
        return self

    async def send_many(self, topic, pairs):
        sent = [(pair, asyncio.Future()) for pair in pairs]
        self.waiting += sent
        while self.writable and self.waiting:
            pair, future = self.waiting.pop(0)
            place = self.append(*pair)
            if not future.cancelled():
                future.set_result(place)
        return [future for _, future in sent]

    async def end_offsets(self, partitions, **options):
        return {partitions[0]: max(self.records, default=-1) + 1}

    async def position(self, topic, partition):
        return self.next

    async def poll(self, seconds, most):
        await asyncio.sleep(0.001)
        self.before_poll()
        found = [one for offset, one in self.records.items() if offset >= self.next][:1]
        self.next = found[0].offset + 1 if found else self.next
        return found

    async def close(self, seconds):
        pass


class Parser:
    """Holds each schema with the word "slow" until `go` is set."""

    def __init__(self):
        self.go, self.held, self._parse = threading.Event(), [], formats.read

    def __call__(self, kind, text, references, **options):
        if "slow" in text:
            self.held.append(text)
            assert self.go.wait(30)
        return self._parse(kind, text, references, **options)


class Registry(Calls):
    def __init__(self, directory):
        self.topic, self.parser = Topic(), Parser()
        self.service = service.RegistryService("", directory)

    @asynccontextmanager
    async def serving(self):
        try:
            async with asyncio.timeout(10):
                await self.service.start()
                yield
        finally:
            self.parser.go.set()
            self.service.close()

    def store(self, subject, number, schema_id, schema, **more):
        version = Version(subject=subject, version=number, id=schema_id, schema=schema, **more)
        self.topic.append(*records.encode(key_of(version), version))
        return key_of(version)


@pytest.fixture
def registry(monkeypatch, tmp_path):
    made = Registry(tmp_path)
    monkeypatch.setattr(schema_log, "AsyncConsumer", made.topic.consumer)
    monkeypatch.setattr(schema_log, "AsyncProducer", lambda *arguments, **options: made.topic)
    monkeypatch.setattr(schema_log.SchemaLog, "_prepare_topic", lambda self: asyncio.sleep(0))
    monkeypatch.setattr(formats, "read", made.parser)
    return made


def run(registry, test):
    async def main():
        async with registry.serving():
            await test()

    asyncio.run(main())


async def until(condition):
    while not condition():  # noqa: ASYNC110  # a thread or the service makes it true
        await asyncio.sleep(0.001)


@pytest.mark.parametrize(("schema", "answer"), [(record("R", doc="slow"), 2), ("slow", Refusal(42201))])
def test_many_requests_with_one_slow_schema_parse_it_once_and_delay_no_other(registry, schema, answer):
    async def test():
        slow = asyncio.gather(*(registry.register("s", schema) for _ in range(40)))
        await until(lambda: registry.parser.held)
        assert await registry.register("other", '"int"') == 1
        registry.parser.go.set()
        assert (set(await slow), registry.parser.held.count(schema)) == ({answer}, 1)

    run(registry, test)


def test_large_schemas_take_turns_and_a_small_one_passes_them(registry):
    async def test():
        docs = [f"slow {number}".ljust(LARGE_TEXT) for number in range(40)]
        large = asyncio.gather(*(registry.register(doc[5:7], record("R", doc=doc)) for doc in docs))
        await until(lambda: registry.parser.held)
        assert (await registry.register("other", '"int"'), len(registry.parser.held)) == (1, 1)
        registry.parser.go.set()
        assert sorted(await large) == list(range(2, 42))

    run(registry, test)


@pytest.mark.parametrize(
    ("meanwhile", "answer"),
    [
        (("PUT", "/config/other", {"compatibility": "FULL"}), 3),
        (("PUT", "/config", {"compatibility": "FULL"}), Refusal(409)),
        (("PUT", "/mode/s", {"mode": "READONLY"}), Refusal(42205)),
        (("DELETE", "/subjects/base"), Refusal(42201)),
    ],
)
def test_a_slow_comparison_delays_no_change_and_then_respects_it(registry, meanwhile, answer):
    registry.store("s", 1, 1, record("R", "a", doc="slow"))
    registry.store("base", 1, 2, record("Base"))

    async def test():
        references = [{"name": "Base", "subject": "base", "version": 1}]
        slow = asyncio.create_task(registry.register("s", record("R"), references=references))
        await until(lambda: registry.parser.held)
        assert not isinstance(await registry.call(*meanwhile), Refusal)
        registry.parser.go.set()
        assert await slow == answer

    run(registry, test)


def test_of_two_schemas_that_exclude_each_other_only_one_is_registered(registry):
    async def test():
        answers = await asyncio.gather(*(registry.register("s", record("R", name)) for name in "ab"))
        assert set(answers) == {1, Refusal(409)}

    run(registry, test)


def test_a_change_that_has_timed_out_counts_for_the_next_one(registry, monkeypatch):
    registry.store("base", 1, 1, record("Base"))

    async def test():
        registry.topic.writable = False
        with monkeypatch.context() as patch:
            patch.setattr(service, "CHANGE_S", 0.01)
            assert await registry.call("DELETE", "/subjects/base") == Refusal(50002)
        registry.topic.writable = True
        references = [{"name": "Base", "subject": "base", "version": 1}]
        assert await registry.register("user", '"Base"', references=references) == Refusal(42201)

    run(registry, test)


def test_a_compaction_during_the_start_brings_no_deleted_version_back(registry):
    registry.topic.append(*records.encode(registry.store("s", 1, 1, '"int"'), None))
    registry.store("s", 1, 2, '"long"')

    def compact_after_the_first_record():
        if registry.topic.next == 1:
            del registry.topic.records[0], registry.topic.records[1]

    async def test():
        assert (await registry.call("GET", "/schemas/ids/2"))["schema"] == '"long"'

    registry.topic.before_poll = compact_after_the_first_record
    run(registry, test)


def test_a_late_record_does_not_keep_the_registry_from_starting(registry):
    registry.store("s", 1, 2, '"long"')
    registry.store("s", 1, 1, '"int"')

    async def test():
        assert (await registry.call("GET", "/subjects/s/versions/1"))["id"] == 2

    run(registry, test)


def test_the_obstacle_is_gone_when_the_topic_can_be_read_again(registry):
    def fail():
        raise BarnabasError("no broker answers")

    async def test():
        registry.topic.before_poll = fail
        await until(lambda: registry.service.obstacle == "no broker answers")
        registry.topic.before_poll = lambda: None
        await until(lambda: not registry.service.obstacle)

    run(registry, test)


def test_a_version_that_cannot_be_parsed_does_not_spoil_a_normalized_look_up(registry):
    registry.store("s", 1, 1, "of another registry")
    registry.store("s", 2, 2, '"int"')

    async def test():
        assert await registry.register("s", '"long"', "?normalize=true") == 3

    run(registry, test)


def test_two_spellings_of_one_schema_that_an_earlier_release_has_stored_keep_their_ids(registry):
    spellings = ['{"type":"string"}', '"string"']
    for number, text in enumerate(spellings, 1):
        registry.store("both", number, number, text)
        registry.store(f"s{number}", 1, number, text)

    async def test():
        assert [await registry.register("both", text) for text in spellings] == [1, 2]
        assert [await registry.register(name, text) for name in ("s1", "s2") for text in spellings] == [1, 1, 2, 2]
        assert (await registry.call("GET", "/schemas/ids/1"))["schema"] == spellings[0]
        assert await registry.register("new", spellings[0]) == 1

    run(registry, test)


def test_an_avro_schema_keeps_the_text_of_its_first_registration_and_has_one_id_in_all_spellings(registry):
    written = '{"name":"shop.R","type":"record","fields":[{"name":"a","type":{"type":"int","doc":"kept"}}]}'
    javas = '{"type":"record","name":"R","namespace":"shop","fields":[{"name":"a","type":"int"}]}'

    async def test():
        assert await registry.register("first", f"// a comment\n{written}") == 1
        assert [await registry.register(name, javas) for name in ("first", "second")] == [1, 1]
        await registry.call("PUT", "/mode/third", {"mode": "IMPORT"})
        assert await registry.register("third", javas, id=1) == 1
        served = [(one["schema"], UUID(one["guid"]).bytes) for one in await registry.call("GET", "/schemas")]
        assert served == [(written, md5(javas.encode()).digest())] * 3

    run(registry, test)


def test_each_version_is_parsed_once(registry):
    registry.parser.go.set()

    async def test():
        numbers = [await registry.register("s", record("R", *fields, doc="slow")) for fields in ("ab", "a", "")]
        assert (numbers, len(registry.parser.held)) == ([1, 2, 3], 3)

    run(registry, test)


@pytest.mark.parametrize("first", ['"F"', '{"type":"fixed","name":"F","size":1}'], ids=["used early", "twice"])
def test_a_spelling_that_only_java_reads_is_not_served(registry, first):
    fixed = '{"type":"fixed","name":"F","size":1}'
    both = '{"type":"record","name":"R","fields":[{"name":"a","type":%s},{"name":"b","type":%s}]}'

    async def test():
        await registry.register("s", both % (first, fixed))
        assert (await registry.call("GET", "/schemas/ids/1"))["schema"] == both % (fixed, '"F"')

    run(registry, test)


def test_subjects_whose_contexts_had_no_effect_in_an_earlier_release_are_still_served(registry):
    registry.store("base", 1, 1, record("Base"))
    registry.store(":.:odd", 1, 2, '"int"')
    for context, text in (("a", '"long"'), ("b", '"float"')):
        registry.store(f":.{context}:same", 1, 4, '"null"')
        registry.store(f":.{context}:different", 1, 5, text)
    registry.store(":.dev:user", 1, 3, '"Base"', references=(records.Reference("Base", "base", 1),))

    async def test():
        assert (await registry.call("GET", "/subjects/:.:odd/versions/1"))["id"] == 2
        assert (await registry.call("GET", "/schemas/ids/4"))["schema"] == '"null"'
        assert await registry.call("GET", "/schemas/ids/5") == Refusal(40403)
        assert "fields" in (await registry.call("GET", "/schemas/ids/3?format=resolved"))["schema"]
        assert await registry.call("DELETE", "/subjects/base") == Refusal(42206)

    run(registry, test)


def test_a_subject_with_an_unreadable_version_is_not_changed(registry):
    registry.store("s", 1, 1, '"int"')
    registry.store("s", 2, 2, "<schema/>", schema_type="XML")

    async def test():
        for call in (("GET", "/schemas/ids/2"), ("GET", "/subjects/s/versions/latest"), ("DELETE", "/subjects/s")):
            assert await registry.call(*call) == Refusal(42205)
        assert [await registry.register(name, '"long"') for name in ("s", "other")] == [Refusal(42205), 3]
        assert await registry.register("s", '"int"') == 1

    run(registry, test)


def test_a_setting_or_a_mode_that_cannot_be_read_stops_new_versions_until_it_is_set_again(registry):
    settings = {"compatibilityLevel": "FULL", "overrideRuleSet": {"laterRules": [{}]}}
    registry.topic.append(b'{"keytype":"CONFIG","subject":":.a:"}', json.dumps(settings).encode())
    registry.topic.append(b'{"keytype":"MODE","subject":"b"}', b'{"mode":"FORWARD"}')

    async def test():
        await registry.call("PUT", "/config/:.a:", {"normalize": False})
        assert await registry.call("GET", "/config/:.a:") == settings | {"normalize": False}
        assert [await registry.register(name, '"int"') for name in (":.a:s", "b", "c")] == [Refusal(42205)] * 2 + [1]
        await registry.call("PUT", "/config/:.a:", {"overrideRuleSet": {}})
        await registry.call("PUT", "/mode/b", {"mode": "READWRITE"})
        assert [await registry.register(name, '"int"') for name in (":.a:s", "b")] == [2, 1]

    run(registry, test)


def test_a_repeated_reference_counts_for_the_limit(registry):
    registry.store("base", 1, 1, record("Base"))

    async def test():
        references = [{"name": "Base", "subject": "base", "version": 1}] * MAX_REFERENCES
        assert await registry.register("s", '"Base"', references=[*references, references[0]]) == Refusal(42201)
        assert await registry.register("s", '"Base"', references=references) == 2

    run(registry, test)


def test_a_schema_is_refused_if_it_would_be_served_too_large_to_be_sent(registry, monkeypatch):
    """The served form has the name of the package in each field."""
    monkeypatch.setattr(lookup, "MAX_SCHEMA_BYTES", 2_000)
    fields = "".join(f"T f{number} = {number};" for number in range(1, 6))
    schema = f'syntax = "proto3"; package {"p" * 400}; message T {{}} message M {{{fields}}}'
    assert len(schema) < lookup.MAX_SCHEMA_BYTES

    async def test():
        assert await registry.register("s", schema, schemaType="PROTOBUF") == Refusal(42201)
        assert await registry.register("s", schema.replace("p" * 400, "p"), schemaType="PROTOBUF") == 1

    run(registry, test)


@pytest.mark.parametrize("query", ["", "?normalize=true"])
def test_a_parsed_schema_is_freed_with_the_last_subject_that_has_it(registry, monkeypatch, query):
    parsed = weakref.WeakValueDictionary()

    def parse(*arguments, **options):
        return parsed.setdefault(object(), registry.parser(*arguments, **options))

    async def test():
        for subject in "ab":
            assert await registry.register(subject, '{"fields": [], "name": "n.R", "type": "record"}', query) == 1
        for subject in "ab":
            assert parsed
            for how in ("", "?permanent=true"):
                assert await registry.call("DELETE", f"/subjects/{subject}{how}") == [1]
        await until(lambda: not parsed)

    monkeypatch.setattr(formats, "read", parse)
    gc.disable()
    try:
        run(registry, test)
    finally:
        gc.enable()
