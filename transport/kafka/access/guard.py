"""Runs around the handler of a request, and applies the rule of its API."""

from __future__ import annotations

from functools import partial

from msgspec.structs import replace

from ..entries.layouts import levels_of, schema_of
from ..entries.refusals import Path, Refusal, Splitter, merged
from ..messages.fetch import FetchRequest
from ..messages.produce import ProduceRequest
from ..request_context import Handler, Rejected, RequestContext
from ..wire import Schema
from .rules import RULES, Rule


def guard(api: str, run: Handler) -> Handler:
    """Return a handler that gives `run` only what the client may ask for. Raises KeyError if the API has no rule."""
    rule = RULES[api]
    if rule == Rule():
        return run
    return partial(_fetch if api == "Fetch" else _handle, rule, run)


async def _handle(rule: Rule, run: Handler, request: Schema, context: RequestContext) -> Schema | None:
    whole = None if rule.whole is None else rule.whole(request, request, context)
    if whole is not None and rule.answer is not None:
        return await rule.answer(request, whole, context)
    levels = levels_of(context.header.api, context.version)

    def choose(path: Path) -> Refusal | None:
        if len(path) == 1:
            return whole
        check = rule.group if levels[len(path) - 2].kind == "group" else rule.topic
        return None if check is None else check(path[-1], request, context)

    rest, errors = await Splitter(context, choose, emptied=rule.emptied).split(request)
    response = None if rest is None else await run(rest, context)
    if rest is request:
        return response
    if isinstance(request, ProduceRequest) and request.acks == 0:
        raise Rejected("acks=0 and the client may not write")
    if response is None:
        return errors or schema_of(context.header.api, "Response")()
    # An entry that was refused by its id must not be taken for one with the name of that topic.
    return response if errors is None else await merged(response, errors, context, lambda topic_id: None)


async def _fetch(rule: Rule, run: Handler, request: FetchRequest, context: RequestContext) -> Schema | None:
    """A fetch waits for records. If ACLs change meanwhile, drop its response and fetch again without waiting."""

    def state() -> tuple[object, int]:
        acls = context.view.image.security.acls  # a snapshot replaces the object
        return acls, acls.changes

    while True:
        before = state()
        response = await _handle(rule, run, request, context)
        if state() == before:
            return response
        request = replace(request, max_wait_ms=0)
