"""Confluent's REST API: the table of calls, and for each the answer as objects for JSON."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, TypeVar
from uuid import UUID

import msgspec
from msgspec.structs import replace

from .. import __version__
from ..transport.http_server import Response
from .calls import Call, context_name, new_subject, version_number
from .changes import Changes
from .contexts import EVERY, GLOBAL, context_of, qualified, shown, split
from .contracts import Metadata, RuleSet
from .errors import Code, RegistryError
from .formats import FORMATS
from .lookup import Found, Lookup, inherited, predecessors
from .parsed_schemas import Form
from .records import MODES, Config, Reference, Version, fields_of
from .schema_log import SchemaLog
from .subjects import LATEST, Subjects

Handler = TypeVar("Handler", bound=Callable[..., Awaitable[object]])

_ROUTES: dict[tuple[str, ...], dict[str, Callable[..., Awaitable[object]]]] = {}  # by path and method
_STARS: dict[tuple[object, ...], list[int]] = {}  # the places of `*`, by the length of a path and its first word
_WHOLE = re.compile(r"-?[0-9]{1,10}")
_FORMS: dict[tuple[str, str | None], Form] = {
    ("PROTOBUF", "serialized"): "serialized",
    ("AVRO", "resolved"): "resolved",
}


def _route(method: str, *paths: str) -> Callable[[Handler], Handler]:
    """Serve these paths. The handler gets the call, and the part of the path for each `*`. After `subjects`, that is
    the full name of the subject that the path means.
    """

    def add(handler: Handler) -> Handler:
        for path in paths:
            words = tuple(filter(None, path.split("/")))
            stars = [place for place, word in enumerate(words) if word == "*"]
            known = _STARS.setdefault((len(words), *words[:1]), stars)
            assert known == stars, f"{path} has a `*` at another place"
            _ROUTES.setdefault(words, {})[method] = handler
        return handler

    return add


class _Shown(msgspec.Struct, rename="camel", omit_defaults=True):
    """A version in an answer. None leaves a field out."""

    subject: str | None = None
    version: int | None = None
    id: int | None = None
    guid: str = ""
    schema_type: str = ""
    references: tuple[Reference, ...] | None = None
    metadata: Metadata | None = None
    rule_set: RuleSet | None = None
    schema: str | None = None
    deleted: bool | None = None
    max_id: int | None = None


class Api:
    """An answer of the type `bytes` or `Response` is sent as it is."""

    def __init__(self, log: SchemaLog, lookup: Lookup, changes: Changes) -> None:
        self._log, self._lookup, self._changes = log, lookup, changes

    @property
    def _subjects(self) -> Subjects:
        return self._log.subjects

    async def answer(self, method: str, call: Call) -> object:
        """Raises RegistryError."""
        words, parts = list(call.path), []
        for place in _STARS.get((len(words), *words[:1]), ()):
            parts.append(self._meant(call, words[place]) if words[place - 1] == "subjects" else words[place])
            words[place] = "*"
        if (handlers := _ROUTES.get(tuple(words))) is None:
            raise RegistryError(Code.NO_SUCH_PATH, "HTTP 404 Not Found")
        if method == "OPTIONS":
            methods = ", ".join([*(["HEAD"] if "GET" in handlers else []), *handlers, method])
            return Response(200, methods.encode(), "text/plain", (("Allow", methods),))
        if (handler := handlers.get("GET" if method == "HEAD" else method)) is None:
            raise RegistryError(Code.WRONG_METHOD, "HTTP 405 Method Not Allowed")
        if call.permit and method not in ("GET", "HEAD") and handler not in _NOT_GUARDED:
            await call.permit(None)
        return await handler(self, call, *parts)

    def _meant(self, call: Call, subject: str) -> str:
        return self._subjects.behind_alias(self._subjects.full_name(subject, call.context or ""))

    async def _text(self, call: Call, version: Version) -> str:
        """Return the schema in the format that the call asks for."""
        form = _FORMS.get((version.schema_type, call.query.get("format")))
        parsed = self._lookup.parsed
        return await parsed.text(self._subjects, version.subject, version.content, form) if form else version.schema

    async def _shown(self, call: Call, version: Version) -> _Shown:
        guid, references = version.guid.hex(), version.references
        if call.query.get("referenceFormat") == "qualified":
            context = context_of(version.subject)
            references = tuple(replace(one, subject=qualified(one.subject, context)) for one in references)
        return _Shown(
            version.subject,
            version.version,
            version.id,
            f"{guid[:8]}-{guid[8:12]}-{guid[12:16]}-{guid[16:20]}-{guid[20:]}",
            version.schema_type,
            references or None,
            version.metadata,
            version.rule_set,
            await self._text(call, version) if "format" in call.query else version.schema,
            version.deleted,
        )

    async def _shown_as_found(self, call: Call, found: Found) -> _Shown:
        """Confluent's registry leaves out `deleted` if it has the very text of the request."""
        answer = await self._shown(call, found.version)
        return answer if found.respelled else replace(answer, deleted=None)

    # --- The registry and its contexts ---

    @_route("GET", "/")
    @_route("POST", "/")
    async def root(self, call: Call) -> object:
        return {}

    @_route("GET", "/v1/metadata/id")
    async def cluster(self, call: Call) -> object:
        clusters = {"kafka-cluster": self._log.cluster_id, "schema-registry-cluster": "schema-registry"}
        return {"scope": {"path": [], "clusters": clusters}}

    @_route("GET", "/v1/metadata/version")
    async def release(self, call: Call) -> object:
        return {"version": __version__, "commitId": "barnabas"}

    @_route("GET", "/contexts")
    async def contexts(self, call: Call) -> object:
        names = sorted(map(shown, {"", *map(context_of, self._subjects.by_name)}))
        return call.page([name for name in names if name.startswith(call.query.get("contextPrefix", ""))])

    @_route("DELETE", "/contexts/*")
    async def delete_context(self, call: Call, name: str) -> object:
        """A context has no record: it ends with its last subject."""
        if self._subjects.within(context_name(name)):
            raise RegistryError(Code.CONTEXT_NOT_EMPTY, f"The context '{name}' is not empty.")
        return Response(204, b"", "text/plain")

    # --- Schemas ---

    @_route("GET", "/schemas/ids/*")
    async def schema(self, call: Call, number: str) -> object:
        version = self._with_id(call, number)
        highest = self._subjects.highest_ids[context_of(version.subject)] if call.flag("fetchMaxId") else None
        return replace(await self._shown(call, version), id=None, max_id=highest)

    @_route("GET", "/schemas/ids/*/schema")
    async def schema_text(self, call: Call, number: str) -> object:
        return (await self._text(call, self._with_id(call, number))).encode()

    @_route("GET", "/schemas/ids/*/subjects")
    async def subjects_of_schema(self, call: Call, number: str) -> object:
        return call.page(sorted({version.subject for version in self._uses(call, number)}))

    @_route("GET", "/schemas/ids/*/versions")
    async def versions_of_schema(self, call: Call, number: str) -> object:
        return call.page([{"subject": one.subject, "version": one.version} for one in self._uses(call, number)])

    @_route("GET", "/schemas/guids/*")
    async def schema_of_guid(self, call: Call, guid: str) -> object:
        if not (versions := self._with_guid(guid)):
            raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {guid} not found")
        return replace(await self._shown(call, versions[0]), subject=None, version=None, id=None)

    @_route("GET", "/schemas/guids/*/ids")
    async def ids_of_guid(self, call: Call, guid: str) -> object:
        places = dict.fromkeys((shown(context_of(one.subject)), one.id) for one in self._with_guid(guid))
        return [{"context": context, "id": number} for context, number in places]

    @_route("GET", "/schemas/types")
    async def types(self, call: Call) -> object:
        return ["JSON", "PROTOBUF", "AVRO"] if self._subjects.strict else list(FORMATS)

    @_route("GET", "/schemas")
    async def schemas(self, call: Call) -> object:
        newest, deleted = slice(-1 if call.flag("latestOnly") else 0, None), call.flag("deleted")
        names = self._names(call, "" if self._subjects.strict else EVERY)
        versions = [one for name in names for one in self._subjects.versions(name, deleted=deleted)[newest]]
        if kind := call.query.get("ruleType"):
            versions = [one for one in versions if one.rule_set and kind in one.rule_set.types]
        return [await self._shown(call, one) for one in call.page(versions)]

    def _with_id(self, call: Call, text: str) -> Version:
        """Prefer the subject of the call, also in another context. Otherwise only the context of the call counts."""
        subjects, named = self._subjects, call.query.get("subject")
        subject = self._meant(call, named) if named else call.context or ""
        if not _WHOLE.fullmatch(text):
            code = Code.NO_SUCH_PATH if subjects.strict else Code.SCHEMA_NOT_FOUND
            raise RegistryError(code, f"Schema {text} not found")
        number, context = int(text), context_of(subject)
        for name in subjects.namesakes(subject) if subject else ():
            for version in reversed(subjects.by_id.get((context_of(name), number), {}).values()):
                if version.subject == name:
                    return version
        if found := subjects.with_id(number, context):
            return found
        for key, unreadable in subjects.unreadable.items():
            if (context_of(key.subject or ""), unreadable.id) == (context, number):
                subjects.require_readable(key.subject or "", key.version)
        if not context and not subjects.strict:  # an id with one meaning needs no context
            others = [found for other in subjects.highest_ids if (found := subjects.with_id(number, other))]
            if others and all(map(others[0].has_schema_of, others)):
                return others[0]
        raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {text} not found")

    def _with_guid(self, text: str) -> list[Version]:
        with suppress(ValueError):
            versions = self._subjects.with_guid(UUID(text).bytes)
            return sorted(versions, key=lambda one: (context_of(one.subject), one.id, one.deleted))
        return []

    def _uses(self, call: Call, number: str) -> list[Version]:
        one = self._with_id(call, number)
        uses = self._subjects.by_id[context_of(one.subject), one.id]
        return [version for _, version in sorted(uses.items()) if call.flag("deleted") or not version.deleted]

    # --- Subjects ---

    @_route("GET", "/subjects")
    async def subjects(self, call: Call) -> object:
        return call.page(self._names(call, EVERY))

    def _names(self, call: Call, default: str) -> list[str]:
        subjects, prefix = self._subjects, call.query.get("subjectPrefix", default if call.context is None else "")
        everywhere = prefix.startswith(EVERY)
        context, start = split(qualified(prefix.removeprefix(EVERY), call.context or ""))
        parts = ((name, *split(name)) for name in subjects.by_name)
        names = sorted(name for name, own, rest in parts if (everywhere or own == context) and rest.startswith(start))
        if call.flag("deletedOnly"):
            return [name for name in names if subjects.latest(name) is None]
        return names if call.flag("deleted") else [name for name in names if subjects.latest(name)]

    @_route("GET", "/subjects/*/versions")
    async def versions(self, call: Call, subject: str) -> object:
        only, negative = call.flag("deletedOnly"), call.flag("deletedAsNegative")
        deleted = only or call.flag("deleted")
        self._subjects.require(subject, deleted=deleted)
        versions = self._subjects.versions(subject, deleted=deleted or negative)
        if negative:
            return call.page([-one.version if one.deleted else one.version for one in versions])
        return call.page([one.version for one in versions if one.deleted or not only])

    def _version(self, subject: str, text: str, *, deleted: bool) -> Version:
        number, refusals = version_number(text), []
        for name in self._subjects.namesakes(subject):
            try:
                return self._subjects.version(name, number, deleted=deleted)
            except RegistryError as refusal:
                if refusal.status != 404:
                    raise
                refusals.append(refusal)
        raise refusals[0]

    @_route("GET", "/subjects/*/versions/*")
    async def version(self, call: Call, subject: str, number: str) -> object:
        return await self._shown(call, self._version(subject, number, deleted=call.flag("deleted")))

    @_route("GET", "/subjects/*/versions/*/schema")
    async def version_text(self, call: Call, subject: str, number: str) -> object:
        return (await self._text(call, self._version(subject, number, deleted=call.flag("deleted")))).encode()

    @_route("GET", "/subjects/*/versions/*/referencedby")
    async def referenced_by(self, call: Call, subject: str, number: str) -> object:
        referrers = self._subjects.referrers(self._version(subject, number, deleted=True))
        return call.page(sorted({other.id for other in referrers if call.flag("deleted") or not other.deleted}))

    @_route("GET", "/subjects/*/metadata")
    async def latest_with_metadata(self, call: Call, subject: str) -> object:
        wanted, deleted = dict(zip(call.repeated("key"), call.repeated("value"), strict=False)), call.flag("deleted")
        self._subjects.require_readable(subject)
        self._subjects.require(subject, deleted=deleted)
        for version in reversed(self._subjects.versions(subject, deleted=deleted)):
            if version.metadata and wanted.items() <= version.contract.properties.items():
                return await self._shown(call, version)
        raise RegistryError(Code.SCHEMA_NOT_FOUND, "Schema not found")

    @_route("POST", "/subjects/*/versions")
    async def register(self, call: Call, subject: str) -> object:
        subject, (candidate, number, version) = new_subject(subject), call.candidate()
        if call.permit:  # a chosen id concerns all subjects
            await call.permit(None if number else subject)
        found = await self._changes.register(subject, candidate, number, version)
        return replace(await self._shown_as_found(call, found), subject=None)

    @_route("POST", "/subjects/*")
    async def look_up(self, call: Call, subject: str) -> object:
        subjects, lookup, candidate, deleted = self._subjects, self._lookup, call.candidate()[0], call.flag("deleted")
        for name in subjects.namesakes(subject):
            with suppress(RegistryError):  # it may be valid only with the references of another context
                if name in subjects.by_name and (
                    found := await lookup.find(subjects, name, candidate, deleted=deleted)
                ):
                    return await self._shown_as_found(call, found)
        if candidate.text and not subjects.strict:
            subjects.require(subject, deleted=deleted)
        if candidate.text or not subjects.strict:
            await lookup.content(subjects, subject, candidate, deleted=True)
            if not subjects.strict or candidate.kind != "AVRO":  # Confluent's registry checks Avro only when it is new
                await lookup.validate(subjects, subject, candidate, strict=subjects.strict)
        subjects.require(subject, deleted=deleted)
        raise RegistryError(Code.SCHEMA_NOT_FOUND, "Schema not found")

    @_route("DELETE", "/subjects/*")
    async def delete_subject(self, call: Call, subject: str) -> object:
        return [one.version for one in await self._changes.delete_subject(subject, permanent=call.flag("permanent"))]

    @_route("DELETE", "/subjects/*/versions/*")
    async def delete_version(self, call: Call, subject: str, number: str) -> object:
        permanent = call.flag("permanent")
        return (await self._changes.delete_version(subject, version_number(number), permanent=permanent)).version

    # --- Compatibility ---

    @_route("POST", "/compatibility/subjects/*/versions", "/compatibility/subjects/*/versions/*")
    async def compatibility(self, call: Call, subject: str, number: str = "") -> object:
        subjects, lookup, only = self._subjects, self._lookup, None
        wanted = version_number(number) if number else None
        subjects.require_readable(subject, wanted or LATEST)
        if wanted not in (None, LATEST) and subjects.strict and subjects.latest(subject) is None:
            raise RegistryError(Code.VERSION_NOT_FOUND, f"Version {wanted} not found.")
        if wanted is not None and (wanted != LATEST or subjects.latest(subject)):
            only = subjects.version(subject, wanted)
        try:
            candidate = call.candidate()[0]
            content = await lookup.content(subjects, subject, candidate)
            await lookup.validate(subjects, subject, candidate, strict=subjects.strict)
            contract = candidate.contract if subjects.strict else inherited(subjects, subject, candidate.contract)
            problems = await lookup.problems(
                subjects, subject, content, predecessors(subjects, subject, contract, only)
            )
        except RegistryError as refusal:
            if not (subjects.strict and call.flag("verbose") and refusal.code == Code.INVALID_SCHEMA):
                raise
            problems = [str(refusal)]
        return {"is_compatible": not problems} | ({"messages": problems} if call.flag("verbose") else {})

    # --- Settings ---

    def _scope(self, call: Call, name: str) -> str | None:
        """Return the subject or the context whose settings a call means, or None for the whole registry."""
        return self._subjects.full_name(name, call.context or "") or None

    @_route("GET", "/config", "/config/*")
    async def config(self, call: Call, name: str = "") -> object:
        subjects, scope = self._subjects, self._scope(call, name)
        if scope not in (None, GLOBAL) and scope not in subjects.configs and not call.flag("defaultToGlobal"):
            sentence = f"Subject '{scope}' does not have subject-level compatibility configured"
            raise RegistryError(Code.NO_SUBJECT_CONFIG, sentence)
        config = subjects.configs.get(scope) or subjects.config(scope)
        return _settings(replace(config, compatibility_level=subjects.level(scope)))

    @_route("PUT", "/config", "/config/*")
    async def set_config(self, call: Call, name: str = "") -> object:
        scope = self._scope(call, name)
        fields = _settings(await self._changes.configure(scope and new_subject(scope), call.settings()))
        return {"compatibility" if field == "compatibilityLevel" else field: value for field, value in fields.items()}

    @_route("DELETE", "/config", "/config/*")
    async def delete_config(self, call: Call, name: str = "") -> object:
        scope = self._scope(call, name)
        if scope not in (None, GLOBAL) and scope not in self._subjects.configs:
            raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{scope}' not found.")
        before = await self.config(call, name)
        await self._changes.configure(scope, None)
        return before

    @_route("GET", "/mode", "/mode/*")
    async def mode(self, call: Call, name: str = "") -> object:
        scope = self._scope(call, name)
        if scope not in (None, GLOBAL) and scope not in self._subjects.modes and not call.flag("defaultToGlobal"):
            raise RegistryError(Code.NO_SUBJECT_MODE, f"Subject '{scope}' does not have subject-level mode configured")
        return {"mode": self._subjects.mode(scope)}

    @_route("PUT", "/mode", "/mode/*")
    async def set_mode(self, call: Call, name: str = "") -> object:
        scope, word = self._scope(call, name), str(call.body(dict[str, Any]).get("mode")).upper()
        mode = next((mode for mode in MODES if mode == word), None)
        if mode is None:
            raise RegistryError(Code.INVALID_MODE, f"Invalid mode. Valid values are {', '.join(MODES)}.")
        await self._changes.set_mode(scope and new_subject(scope), mode, force=call.flag("force"))
        return {"mode": mode}

    @_route("DELETE", "/mode", "/mode/*")
    async def delete_mode(self, call: Call, name: str = "") -> object:
        scope = self._scope(call, name)
        before = self._subjects.modes.get(scope, "READWRITE" if scope in (None, GLOBAL) else None)
        if before is None:
            raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{scope}' not found.")
        await self._changes.set_mode(scope, None)
        return {"mode": before}


def _settings(config: Config) -> dict[str, object]:
    """Confluent's records also have their subject and their place in the topic."""
    return {name: value for name, value in fields_of(config).items() if name not in ("subject", "offset", "ts")}


_NOT_GUARDED = (Api.root, Api.look_up, Api.compatibility, Api.register)
"""The first three only read, and the last asks for itself. Any other call but a GET needs the right to all changes."""
