"""Builds the response in which the chosen groups, topics or partitions of a request have an error.

A client sends one request for all its partitions at a broker, and a fault or a missing ACL may concern only one of
them. So the request is split: the broker handles the rest as usual, and the errors are merged into its response. An
error stands in the outermost place that has an error code and covers nothing that was not chosen.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cache
from typing import Any, NamedTuple, get_args, get_type_hints

from msgspec.structs import replace

from ....actors.errors import ErrorCode
from ..codec import Header
from ..request_context import RequestContext
from ..wire import ELEMENTS_PER_SLICE, Schema
from .layouts import KEYS, Kind, Levels, Subject, TopicName, key_of, levels_of, narrowed, schema_of

_ERROR_FIELDS = ("error_code", "partition_error_code")
_ECHOED = ("topic_id", "resource_type", "member_id")
_UNKNOWN = (  # -1 beside an error
    *("base_offset", "high_watermark", "low_watermark", "committed_offset"),
    *("node_id", "port", "producer_epoch"),
)
_OF_FETCH_SESSIONS = (ErrorCode.FETCH_SESSION_ID_NOT_FOUND, ErrorCode.INVALID_FETCH_SESSION_EPOCH)


class Refusal(NamedTuple):
    """The error for a request or for one of its entries. `fields` are further fields of the answer."""

    error: int
    message: str
    fields: tuple[tuple[str, object], ...] = ()


class Split(NamedTuple):
    """A request, or an entry of it, after the chosen parts were taken out."""

    rest: Any  # the same object if nothing was chosen; None: everything was chosen
    errors: Schema | None  # the answer to the chosen parts; None: there is no place for an error


Path = tuple[Any, ...]
"""A request, and then one entry of each of its levels down to the entry in question."""


class Splitter:
    """Splits one request in slices, without changing it.

    `choose` is asked about the request and its entries, from the outside in; about partitions only with `partitions`.
    With `emptied`, a request or entry whose inner entries were all chosen stays in the rest.
    """

    def __init__(
        self,
        context: RequestContext,
        choose: Callable[[Path], Refusal | None],
        *,
        partitions: bool = False,
        emptied: bool = False,
    ) -> None:
        self._context = context
        self._choose = choose
        self._partitions = partitions
        self._emptied = emptied
        self._visited = 0

    async def split(self, request: Schema) -> Split:
        header = self._context.header
        refusal = self._choose((request,))
        response, levels = schema_of(header.api, "Response"), levels_of(header.api, header.version)
        if refusal is not None and _fails_whole(header, refusal.error) and _has_error(response):
            return Split(None, refused(_answer(response, request, None), refusal))
        return await self._inside((request,), response, None, levels, refusal)

    async def _inside(
        self, path: Path, answer: type[Schema], kind: Kind | None, levels: Levels, refusal: Refusal | None
    ) -> Split:
        """Split the inner entries of the last one in the path. With a `refusal`, all of them get it."""
        entry = path[-1]
        if not levels or not isinstance(entry, Schema):
            return Split(entry if refusal is None else None, None)
        level = levels[0]
        if refusal is None and level.kind == "partition" and not self._partitions:
            return Split(entry, None)
        inner, untouched = _entry_class(answer, level.answered), refusal is None
        rest, errors = [], []
        for each in getattr(entry, level.asked) or ():
            self._visited += 1
            if not self._visited % ELEMENTS_PER_SLICE:
                await self._context.next_turn()
            own = refusal or self._choose((*path, each))
            if own is not None and _has_error(inner):
                part = Split(None, refused(_answer(inner, each, level.kind), own))
            else:
                part = await self._inside((*path, each), inner, level.kind, levels[1:], own)
            untouched = untouched and part.rest is each
            if part.rest is not None:
                rest.append(part.rest)
            if part.errors is not None:
                errors.append(part.errors)
        if untouched:
            return Split(entry, None)
        stays = rest or (self._emptied and refusal is None)
        return Split(
            replace(entry, **{level.asked: rest}) if stays else None,
            replace(_answer(answer, entry, kind), **{level.answered: errors}) if errors else None,
        )


def refused(answer: Schema, refusal: Refusal) -> Schema:
    """Put the error into this answer, and return the answer."""
    values = {"error_message": refusal.message, **dict.fromkeys(_ERROR_FIELDS, refusal.error)}
    values |= dict.fromkeys(_UNKNOWN, -1)
    _fill(answer, values | dict(refusal.fields))
    return answer


async def merged(response: Schema, errors: Schema, context: RequestContext, topic_name: TopicName) -> Schema:
    """Return the broker's response with the errors. An error replaces the broker's answer to the same entry."""

    def merge(answer: Schema, errors: Schema, levels: Levels) -> Iterator[None]:
        kind, _, answered = levels[0]
        entries = list(getattr(answer, answered))
        if getattr(answer, "error_code", 0) and not entries:
            return
        places: dict[object, list[int]] = {}  # a request may repeat a name; each answer takes the errors of one entry
        for place in reversed(range(len(entries))):
            places.setdefault(_identity(entries[place], kind, topic_name), []).append(place)
            yield
        for entry in getattr(errors, answered):
            found = places.get(_identity(entry, kind, topic_name))
            if not found:
                entries.append(entry)
            elif any(getattr(entry, field, 0) for field in _ERROR_FIELDS):
                entries[found.pop()] = entry
            else:
                yield from merge(entries[found.pop()], entry, levels[1:])
            yield
        setattr(answer, answered, entries)

    if getattr(errors, "error_code", 0):
        return errors
    await context.in_slices(merge(response, errors, levels_of(context.header.api, context.version)))
    return response


def _identity(entry: Schema, kind: Kind, topic_name: TopicName) -> object:
    if kind in ("transaction", "producer"):
        return key_of(entry, kind)
    subject = narrowed(Subject(), entry, kind, topic_name)
    if subject == Subject():  # an unknown topic has only its id
        return getattr(entry, "topic_id", None), getattr(entry, "resource_type", None)
    return subject, getattr(entry, "resource_type", None)


def _fails_whole(header: Header, error: int) -> bool:
    """Whether clients look for this error at the top of the response, if there is a field for it."""
    match header.api.name:
        case "Fetch":
            return header.version >= 7 and error in _OF_FETCH_SESSIONS
        case "OffsetFetch":
            return 2 <= header.version < 8
        case "FindCoordinator":
            return header.version < 4
        case "ElectLeaders":
            return header.version >= 1
        case name:
            return name != "Metadata"


def _answer(schema: type[Schema], entry: object, kind: Kind | None) -> Schema:
    """Return an answer that repeats the names of an entry. Without a `kind`, the entry is the request."""
    answer = schema()
    _fill(answer, {field: getattr(entry, field) for field in _ECHOED if hasattr(entry, field)})
    if kind is not None:
        _fill(answer, dict.fromkeys(KEYS[kind], key_of(entry, kind)))
    return answer


def _fill(answer: Schema, values: dict[str, object]) -> None:
    """Set those of the fields that this answer has."""
    for field in values.keys() & answer.__struct_fields__:
        setattr(answer, field, values[field])


def _has_error(schema: type[Schema]) -> bool:
    return any(field in schema.__struct_fields__ for field in _ERROR_FIELDS)


@cache
def _entry_class(outer: type, field: str) -> type[Schema]:
    found: type[Schema] = get_args(get_type_hints(outer)[field])[0]
    return found
