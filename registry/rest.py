"""Confluent's REST API: the table of calls, and for each the answer as objects for JSON."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from .calls import Call, new_subject, version_number
from .changes import Changes
from .errors import Code, RegistryError
from .formats import FORMATS
from .lookup import Lookup
from .records import LEVELS, MODES, Config, Version
from .schema_log import SchemaLog
from .subjects import LATEST, Subjects

Handler = TypeVar("Handler", bound=Callable[..., Awaitable[object]])

_ROUTES: list[tuple[str, list[str], Callable[..., Awaitable[object]]]] = []


def _route(method: str, *paths: str) -> Callable[[Handler], Handler]:
    """Serve these paths. The handler gets the call, and the part of the path for each `*`."""

    def add(handler: Handler) -> Handler:
        _ROUTES.extend((method, path.split("/")[1:] if path != "/" else [], handler) for path in paths)
        return handler

    return add


class Api:
    """An answer of the type `bytes` is sent as it is."""

    def __init__(self, log: SchemaLog, lookup: Lookup, changes: Changes) -> None:
        self._log, self._lookup, self._changes = log, lookup, changes

    @property
    def _subjects(self) -> Subjects:
        return self._log.subjects

    async def answer(self, method: str, call: Call) -> object:
        """Raises RegistryError."""
        known = False
        for wanted, pattern, handler in _ROUTES:
            if len(pattern) != len(call.path):
                continue
            parts = list(zip(pattern, call.path, strict=True))
            if all(word in ("*", part) for word, part in parts):
                if wanted == method:
                    if call.permit and method != "GET" and handler not in _NOT_GUARDED:
                        await call.permit(None)
                    return await handler(self, call, *(part for word, part in parts if word == "*"))
                known = True
        if known:
            raise RegistryError(Code.WRONG_METHOD, "HTTP 405 Method Not Allowed")
        raise RegistryError(Code.NO_SUCH_PATH, "HTTP 404 Not Found")

    async def _shown(self, call: Call, version: Version) -> Version:
        """Return the version with its schema in the format that the call asks for."""
        if call.query.get("format") != "serialized" or version.schema_type != "PROTOBUF":
            return version
        return replace(version, schema=await self._lookup.parsed.text(self._subjects, version.content, "serialized"))

    # --- Schemas ---

    @_route("GET", "/schemas/ids/*")
    async def schema(self, call: Call, number: str) -> object:
        shown = msgspec.to_builtins(await self._shown(call, self._with_id(number)))
        return {name: shown[name] for name in ("schemaType", "references", "schema") if name in shown}

    @_route("GET", "/schemas/ids/*/schema")
    async def schema_text(self, call: Call, number: str) -> object:
        return (await self._shown(call, self._with_id(number))).schema.encode()

    @_route("GET", "/schemas/ids/*/subjects")
    async def subjects_of_schema(self, call: Call, number: str) -> object:
        return call.page(sorted({version.subject for version in self._uses(call, number)}))

    @_route("GET", "/schemas/ids/*/versions")
    async def versions_of_schema(self, call: Call, number: str) -> object:
        return call.page([{"subject": one.subject, "version": one.version} for one in self._uses(call, number)])

    @_route("GET", "/schemas/types")
    async def types(self, call: Call) -> object:
        return list(FORMATS)

    @_route("GET", "/schemas")
    async def schemas(self, call: Call) -> object:
        newest = slice(-1 if call.flag("latestOnly") else 0, None)
        deleted = call.flag("deleted")
        return call.page(
            [one for name in self._names(call) for one in self._subjects.versions(name, deleted=deleted)[newest]]
        )

    @_route("GET", "/")
    async def root(self, call: Call) -> object:
        return {}

    def _with_id(self, number: str) -> Version:
        digits = number.isascii() and number.isdecimal() and len(number) <= 10
        found = self._subjects.with_id(int(number)) if digits else None
        if found is None:
            raise RegistryError(Code.SCHEMA_NOT_FOUND, f"Schema {number} not found")
        return found

    def _uses(self, call: Call, number: str) -> list[Version]:
        uses = self._subjects.by_id[self._with_id(number).id]
        return [version for _, version in sorted(uses.items()) if call.flag("deleted") or not version.deleted]

    # --- Subjects ---

    @_route("GET", "/subjects")
    async def subjects(self, call: Call) -> object:
        return call.page(self._names(call))

    def _names(self, call: Call) -> list[str]:
        subjects, prefix = self._subjects, call.query.get("subjectPrefix", "").removeprefix(":*:")
        names = sorted(name for name in subjects.by_name if name.startswith(prefix))
        if call.flag("deletedOnly"):
            return [name for name in names if subjects.latest(name) is None]
        return names if call.flag("deleted") else [name for name in names if subjects.latest(name)]

    @_route("GET", "/subjects/*/versions")
    async def versions(self, call: Call, subject: str) -> object:
        only = call.flag("deletedOnly")
        deleted = only or call.flag("deleted")
        self._subjects.require(subject, deleted=deleted)
        versions = self._subjects.versions(subject, deleted=deleted)
        return call.page([version.version for version in versions if version.deleted or not only])

    @_route("GET", "/subjects/*/versions/*")
    async def version(self, call: Call, subject: str, number: str) -> Version:
        found = self._subjects.version(subject, version_number(number), deleted=call.flag("deleted"))
        return await self._shown(call, found)

    @_route("GET", "/subjects/*/versions/*/schema")
    async def version_text(self, call: Call, subject: str, number: str) -> object:
        return (await self.version(call, subject, number)).schema.encode()

    @_route("GET", "/subjects/*/versions/*/referencedby")
    async def referenced_by(self, call: Call, subject: str, number: str) -> object:
        referrers = self._subjects.referrers(self._subjects.version(subject, version_number(number), deleted=True))
        return call.page(sorted({other.id for other in referrers if not other.deleted}))

    @_route("POST", "/subjects/*/versions")
    async def register(self, call: Call, subject: str) -> object:
        subject, (candidate, number, version) = new_subject(subject), call.candidate()
        if call.permit:
            await call.permit(None if number else subject)  # a chosen id concerns all subjects
        return {"id": (await self._changes.register(subject, candidate, number, version)).id}

    @_route("POST", "/subjects/*")
    async def look_up(self, call: Call, subject: str) -> object:
        (candidate, _, _), deleted = call.candidate(), call.flag("deleted")
        self._subjects.require(subject, deleted=deleted)
        found = await self._lookup.find(self._subjects, subject, candidate, deleted=deleted)
        if found is None:
            raise RegistryError(Code.SCHEMA_NOT_FOUND, "Schema not found")
        return await self._shown(call, found)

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
        subjects, lookup = self._subjects, self._lookup
        wanted = version_number(number) if number else None
        first = wanted is None or (wanted == LATEST and subjects.latest(subject) is None)
        earlier = None if wanted is None or first else subjects.version(subject, wanted)
        content = await lookup.content(subjects, subject, call.candidate()[0])
        if earlier is None:
            problems = await lookup.problems(subjects, subject, content)
        else:
            problems = await lookup.parsed.problems(subjects, content, [earlier], subjects.level(subject))
        return {"is_compatible": not problems} | ({"messages": problems} if call.flag("verbose") else {})

    # --- Settings ---

    @_route("GET", "/config", "/config/*")
    async def config(self, call: Call, subject: str | None = None) -> Config:
        configs = self._subjects.configs
        if subject is not None and subject not in configs and not call.flag("defaultToGlobal"):
            sentence = f"Subject '{subject}' does not have subject-level compatibility configured"
            raise RegistryError(Code.NO_SUBJECT_CONFIG, sentence)
        own = configs.get(subject) or configs.get(None, Config())
        return replace(own, compatibility_level=self._subjects.level(subject))

    @_route("PUT", "/config", "/config/*")
    async def set_config(self, call: Call, subject: str | None = None) -> object:
        given = {name: value for name, value in call.body(dict[str, Any]).items() if value is not None}
        word, normalize = given.pop("compatibility", None), given.pop("normalize", None)
        if unknown := [name for name, value in given.items() if value]:
            sentence = f"This registry has no setting {unknown[0]!r}: it has compatibility and normalize."
            raise RegistryError(Code.INVALID_LEVEL, sentence)
        level = next((level for level in LEVELS if level == str(word).upper() and word), None)
        if not isinstance(normalize, bool | None):
            raise RegistryError(Code.BAD_REQUEST, "The setting normalize is neither true nor false.")
        if level is None and (word is not None or normalize is None):
            raise RegistryError(
                Code.INVALID_LEVEL, f"Invalid compatibility level. Valid values are {', '.join(LEVELS)}."
            )
        await self._changes.configure(subject and new_subject(subject), Config(level, normalize))
        return {
            name: value for name, value in (("compatibility", level), ("normalize", normalize)) if value is not None
        }

    @_route("DELETE", "/config", "/config/*")
    async def delete_config(self, call: Call, subject: str | None = None) -> object:
        if subject is not None and subject not in self._subjects.configs:
            raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{subject}' not found.")
        before = await self.config(call, subject)
        await self._changes.configure(subject, None)
        return before

    @_route("GET", "/mode", "/mode/*")
    async def mode(self, call: Call, subject: str | None = None) -> object:
        if subject is not None and subject not in self._subjects.modes and not call.flag("defaultToGlobal"):
            raise RegistryError(
                Code.NO_SUBJECT_MODE, f"Subject '{subject}' does not have subject-level mode configured"
            )
        return {"mode": self._subjects.mode(subject)}

    @_route("PUT", "/mode", "/mode/*")
    async def set_mode(self, call: Call, subject: str | None = None) -> object:
        word = str(call.body(dict[str, Any]).get("mode")).upper()
        mode = next((mode for mode in MODES if mode == word), None)
        if mode is None:
            raise RegistryError(Code.INVALID_MODE, f"Invalid mode. Valid values are {', '.join(MODES)}.")
        await self._changes.set_mode(subject and new_subject(subject), mode, force=call.flag("force"))
        return {"mode": mode}

    @_route("DELETE", "/mode/*")
    async def delete_mode(self, call: Call, subject: str) -> object:
        before = self._subjects.modes.get(subject)
        if before is None:
            raise RegistryError(Code.SUBJECT_NOT_FOUND, f"Subject '{subject}' not found.")
        await self._changes.set_mode(subject, None)
        return {"mode": before}


_NOT_GUARDED = (Api.look_up, Api.compatibility, Api.register)
"""The first two only read, and the third asks for itself. Any other call but a GET needs the right to all changes."""
