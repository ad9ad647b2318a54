"""Runs around the handler of each Kafka request: logs it and its answer, and applies the oldest matching fault."""

from __future__ import annotations

import re
from copy import deepcopy

from msgspec.structs import asdict, replace

from ....actors.kernel import Millis
from ....storage.disk.interface import Buffer
from ....storage.records.batch import HEADER_SIZE, parse_header
from ...clock import wall_ns
from ..codec import write_response
from ..connection import Connection
from ..entries.layouts import Subject, levels_of, narrowed, subjects
from ..entries.refusals import Path, Refusal, Split, Splitter, merged
from ..messages.alter_configs import AlterConfigsRequest
from ..messages.alter_user_scram_credentials import AlterUserScramCredentialsRequest
from ..messages.api_versions import ApiVersionsRequest
from ..messages.fetch import FetchRequest
from ..messages.incremental_alter_configs import IncrementalAlterConfigsRequest
from ..messages.metadata import MetadataRequest
from ..messages.produce import ProduceRequest
from ..messages.sasl_authenticate import SaslAuthenticateRequest
from ..metadata_view import MetadataView
from ..request_context import Handler, Rejected, RequestContext
from ..wire import Schema
from .libraries import library_of
from .request_log import Request, RequestLog
from .rules import FaultRule, FaultRules
from .summaries import answer_to, some_keys

FOR_EVER_MS = 2**31 - 1
MESSAGE = "A protocol fault was injected."

_SECRET_CONFIG = re.compile(r"(password|secret|secret\.key|jaas\.config|keystore\.key)$")


class Interceptor:
    """The protocol faults and the request log of one broker."""

    def __init__(self, node: int, view: MetadataView, rules: FaultRules, log: RequestLog) -> None:
        self._node = node
        self._view = view
        self._rules = rules
        self._log = log
        self._held: dict[Connection, list[RequestContext]] = {}  # requests that wait before they are handled

    async def handle(
        self, run: Handler, request: Schema, context: RequestContext, connection: Connection
    ) -> Schema | None:
        """Return the response to a request, as `run` does. Raises Rejected to close the connection."""
        if isinstance(request, ApiVersionsRequest) and not context.session.library:
            context.session.library = library_of(request.client_software_name, context.version, context.client)
        whole = narrowed(Subject(), request, "group", self._topic_name)
        named = list(subjects(request, levels_of(context.header.api, context.version), whole, self._topic_name))
        name, rule = await self._claim(request, context, named)
        self._log.write(entry := self._entry(request, context, named, rule))
        if rule is None and isinstance(request, FetchRequest):
            # A consumer fetches ahead, so its next fetch already waits for records when a test adds a fault.
            response = await self._apply(name, None, run, request, context, connection, entry)
            name, rule = ("", None) if connection.closing else await self._claim(request, context, named)
            if rule is None:
                return response if connection.closing else self._answered(entry, response)
            self._log.write(entry := self._entry(request, context, named, rule))
            request = replace(request, max_wait_ms=0)
        return self._answered(entry, await self._apply(name, rule, run, request, context, connection, entry))

    def _answered(self, entry: Request, response: Schema | None) -> Schema | None:
        if response is not None:
            self._log.write(answer_to(entry, response, self._topic_name))
        return response

    async def _apply(
        self,
        name: str,
        rule: FaultRule | None,
        run: Handler,
        request: Schema,
        context: RequestContext,
        connection: Connection,
        entry: Request,
    ) -> Schema | None:
        early_ms = rule.delay_ms if rule is not None and rule.when == "received" else 0
        if early_ms or connection in self._held:
            await self._hold(name, early_ms, context, connection)
        if rule is None or early_ms:
            return await run(request, context)
        if rule.action == "error":
            return await self._refuse(rule, run, request, context)
        response = None if rule.when == "received" else await run(request, context)
        if rule.action == "delay":
            await context.until(lambda: not self._rules.has(name), rule.delay_ms)
            return response
        if rule.when != "received":  # earlier requests get their responses
            await context.until(lambda: connection.exchanges[0] is context, FOR_EVER_MS)
        if rule.when == "answered" and response is not None:
            self._answered(entry, response)
            connection.send(write_response(context.header, response))
        raise Rejected(f"a protocol fault for {rule.api} asks for it")

    async def _claim(
        self, request: Schema, context: RequestContext, named: list[Subject]
    ) -> tuple[str, FaultRule | None]:
        """Return the fault for this request with its name, and count it. None: there is no fault."""
        for name, written in self._rules.read().items():
            if (
                written.api == context.header.api.name
                and (rule := self._aimed(name, written, context.client, named)) is not None
                and rule.node in (None, self._node)
                and rule.client_id in (None, context.client)
                and any(_chooses(rule, subject) for subject in named)
                and (rule.action != "error" or (await self._split(request, rule, context)).errors)
                and self._rules.claim(name, rule)
            ):
                return name, rule
        return "", None

    def _aimed(self, name: str, rule: FaultRule, client_id: str, named: list[Subject]) -> FaultRule | None:
        """Return the rule with the name of its stream as a filter, or None if the request is not of that stream."""
        if rule.stream is None:
            return rule
        aimed = None
        for group, topic in dict.fromkeys((subject.group, subject.topic) for subject in named):
            if topic and self._rules.position(name, client_id, group or topic) == rule.stream:
                aimed = replace(rule, group=group) if group else replace(rule, topic=topic)
        return aimed

    async def _hold(self, name: str, delay_ms: int, context: RequestContext, connection: Connection) -> None:
        """Wait for the delay, and for delayed requests before this one: produce requests must keep their order."""
        held = self._held.setdefault(connection, [])
        held.append(context)
        try:
            if delay_ms:
                await context.until(lambda: not self._rules.has(name), delay_ms)
            await context.until(lambda: held[0] is context, FOR_EVER_MS)
        finally:
            held.remove(context)
            if not held:
                del self._held[connection]

    async def _refuse(self, rule: FaultRule, run: Handler, request: Schema, context: RequestContext) -> Schema | None:
        rest, errors = await self._split(request, rule, context)
        assert errors is not None, "a fault that matched has error codes"
        if rule.when == "handled":
            rest = request
        elif isinstance(request, ProduceRequest):
            _note_refused(rule, request, context)
        elif isinstance(request, MetadataRequest) and rest is None:
            rest = replace(request, topics=[])  # the client still needs the brokers
        elif isinstance(rest, FetchRequest):
            rest = replace(rest, max_wait_ms=0)  # an error does not wait for the records of other partitions
        response = None if rest is None else await run(rest, context)
        if isinstance(request, ProduceRequest) and request.acks == 0:
            raise Rejected(f"acks=0 and a protocol fault answered {rule.effect}")
        if response is None:
            return errors
        return await merged(response, errors, context, self._topic_name)

    async def _split(self, request: Schema, rule: FaultRule, context: RequestContext) -> Split:
        kinds = [level.kind for level in levels_of(context.header.api, context.version)]
        whole, refusal = narrowed(Subject(), request, "group", self._topic_name), Refusal(rule.error, MESSAGE)

        def choose(path: Path) -> Refusal | None:
            subject = whole
            for entry, kind in zip(path[1:], kinds, strict=False):
                subject = narrowed(subject, entry, kind, self._topic_name)
            return refusal if _chooses(rule, subject) else None

        return await Splitter(context, choose, partitions=True).split(request)

    def _topic_name(self, topic_id: bytes) -> str | None:
        topic = self._view.topic_by_uuid(topic_id)
        return None if topic is None else topic.name

    def _entry(self, request: Schema, context: RequestContext, named: list[Subject], rule: FaultRule | None) -> Request:
        session = context.session
        topics = {subject.topic: self._view.topic(subject.topic) for subject in named if subject.topic}
        return Request(
            time=wall_ns() / 1e9,
            node=self._node,
            connection=f"{session.host}:{session.port}" if session.host else "",
            api=context.header.api.name,
            version=context.version,
            client_id=context.client,
            groups=list(dict.fromkeys(subject.group for subject in named if subject.group)),
            topics=list(topics),
            partitions=[(topic, index) for _, topic, index in named if topic and index is not None],
            fault=None if rule is None else rule.effect,
            body=_without_records(request) if isinstance(request, ProduceRequest) else _without_secrets(request),
            number=context.number,
            library=session.library,
            partition_counts={name: topic.partitions for name, topic in topics.items() if topic is not None},
            keys=some_keys(request) if isinstance(request, ProduceRequest) else [],
        )


def _chooses(rule: FaultRule, subject: Subject) -> bool:
    """Whether the subject passes the fault's filters for group, topic and partition."""
    wanted = (rule.group, rule.topic, rule.partition)
    return all(one is None or one == found for one, found in zip(wanted, subject, strict=True))


def _note_refused(rule: FaultRule, request: ProduceRequest, context: RequestContext) -> None:
    """Keep a producer's next batches from overtaking the refused ones, as after a real refusal."""
    now = Millis(int(context.listener.now * 1000))
    for topic in request.topic_data:
        for data in topic.partition_data:
            if data.records is not None and _chooses(rule, Subject(None, topic.name, data.index)):
                context.listener.refused.refused((topic.name, data.index), data.records, now)


def _without_secrets(request: Schema) -> Schema:
    match request:
        case SaslAuthenticateRequest():
            return replace(request, auth_bytes=b"")
        case AlterUserScramCredentialsRequest():
            blank = [replace(each, salt=b"", salted_password=b"") for each in request.upsertions]
            return replace(request, upsertions=blank)
        case AlterConfigsRequest() | IncrementalAlterConfigsRequest():
            request = deepcopy(request)
            for resource in request.resources:
                for config in resource.configs:
                    if config.value and _SECRET_CONFIG.search(config.name):
                        config.value = ""
    return request


def _without_records(request: ProduceRequest) -> dict[str, object]:
    topics = [
        asdict(topic)
        | {"partition_data": [{"index": data.index, "records": _batch(data.records)} for data in topic.partition_data]}
        for topic in request.topic_data
    ]
    return asdict(request) | {"topic_data": topics}


def _batch(records: Buffer | None) -> dict[str, int] | None:
    if records is None or len(records) < HEADER_SIZE:
        return None
    return asdict(parse_header(records))
