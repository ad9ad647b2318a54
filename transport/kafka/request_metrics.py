"""Counts the requests of Kafka clients by API: how long they take, and the errors in their responses."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Coroutine, Iterator
from functools import cache
from typing import get_type_hints

from ...actors.messages.produce import Produced
from ..clock import monotonic
from ..histogram import Histogram
from .request_context import RequestContext
from .short_produce import ShortProduce
from .wire import Schema


class RequestMetrics:
    """All listeners of a node share one. A request takes from its turn until its response is encoded."""

    def __init__(self) -> None:
        self.seconds: defaultdict[str, Histogram] = defaultdict(Histogram)
        self.errors: Counter[tuple[str, int]] = Counter()  # by API and code; one response may have many

    def begin(self, context: RequestContext) -> None:
        """Start to observe a request, before its handler runs."""
        context.began = monotonic()
        if context.coroutine is not None:
            context.coroutine = self._counting_errors(context.header.api.name, context.coroutine)

    def end(self, context: RequestContext, answer: object) -> None:
        """The request is done. `answer` is the last one that it got."""
        name = context.header.api.name
        self.seconds[name].observe(monotonic() - context.began)
        if type(context) is ShortProduce and isinstance(answer, Produced) and (code := answer.batches[0].error):
            self.errors[name, code] += 1

    async def _counting_errors(self, name: str, handler: Coroutine[None, object, object]) -> object:
        response = await handler
        if isinstance(response, Schema):
            self.errors.update((name, code) for code in _errors_in(response))
        return response


def _errors_in(part: Schema) -> Iterator[int]:
    codes, lists = _layout(type(part))
    for name in codes:
        if code := getattr(part, name):
            yield code
    for name in lists:
        items = getattr(part, name)
        if items and isinstance(items[0], Schema):
            for item in items:
                yield from _errors_in(item)


@cache
def _layout(kind: type[Schema]) -> tuple[list[str], list[str]]:
    """Return the fields with an error code, and those with a list."""
    types = {name: str(hint) for name, hint in get_type_hints(kind).items()}
    return [name for name in types if name.endswith("error_code")], [name for name in types if "list[" in types[name]]
