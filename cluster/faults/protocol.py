"""Makes brokers fail, delay or disconnect the requests of Kafka clients: `cluster.faults` and `cluster.requests`.

    cluster.faults.error("Produce", "NOT_ENOUGH_REPLICAS", topic="orders", partition=0, count=2)
    cluster.faults.disconnect("Fetch", client_id="billing")
    cluster.faults.delay("JoinGroup", seconds=3)

This module checks the arguments. `transport.kafka.faults` has the brokers' side.
"""

from __future__ import annotations

import time
from collections.abc import Collection
from difflib import get_close_matches
from math import ceil
from typing import Self, TypedDict, Unpack, cast, get_args

from msgspec.structs import replace

from ...client.arguments import MAX_INT32, WrongValue, as_text, as_timeout, as_whole
from ...transport.clock import monotonic
from ...transport.kafka.api_keys import APIS, Api
from ...transport.kafka.entries.layouts import LEVELS, kinds_of, schema_of
from ...transport.kafka.faults.error_names import ERRORS
from ...transport.kafka.faults.request_log import Request, clear_requests, read_requests
from ...transport.kafka.faults.rules import FaultRule, FaultRules, When
from ...transport.kafka.supported_apis import SERVED
from ..directory.layout import FormattedCluster, known_node
from .disk_and_clock import RULES, control_directory, request_directory

MAX_DELAY_S = 86_400  # longer than any test


class Filters(TypedDict, total=False):
    """Chooses requests. A filter that is missing or None lets every request pass."""

    client_id: str | None
    topic: str | None
    partition: int | None
    group: str | None
    node: int | None


class ProtocolFault:
    """A fault that is in force. A `with` statement removes it at its end."""

    def __init__(self, rules: FaultRules, rule: FaultRule) -> None:
        self._rules = rules
        self._rule = rule
        self._name = rules.add(rule)
        self._hits = 0

    @property
    def hits(self) -> int:
        """The number of requests that got this fault so far."""
        self._hits = max(self._hits, self._rules.hits(self._name, self._rule))
        return self._hits

    def wait(self, timeout: float = 30.0) -> None:
        """Wait until `count` requests got this fault, or one if it has no count. Raises TimeoutError."""
        deadline = monotonic() + as_timeout("timeout", timeout)
        while self.hits < (self._rule.count or 1):
            if monotonic() > deadline:
                raise TimeoutError(f"only {self.hits} requests got this fault within {timeout:g} s: {self}")
            time.sleep(0.005)  # brokers count in a file

    def remove(self) -> None:
        """End the fault. Requests that it delays continue."""
        self._hits = self.hits
        self._rules.remove(self._name)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()

    def __repr__(self) -> str:
        return self._rule.sentence()


class ProtocolFaults:
    """The protocol faults of a cluster on this machine. Raises ClusterRefused if the cluster does not allow faults.

    Each fault applies to the next `count` requests that pass its filters, at all brokers together. With `count=None` it
    applies until it is removed. `skip` such requests pass first. `when` says how far such a request gets.
    """

    def __init__(self, formatted: FormattedCluster) -> None:
        self._formatted = formatted
        self._rules = FaultRules(control_directory(formatted) / RULES)

    def error(
        self,
        api: str,
        error: str | int,
        *,
        count: int | None = 1,
        skip: int = 0,
        when: When = "received",
        **filters: Unpack[Filters],
    ) -> ProtocolFault:
        """Answer with an error, given by Kafka's name or number. With `when="handled"` the request takes effect."""
        if _api(api).name not in LEVELS and not hasattr(schema_of(_api(api), "Response"), "error_code"):
            raise WrongValue(f"{api} cannot be answered with an injected error: use disconnect or delay")
        return self._add(FaultRule("error", api, when, error=_error(error), count=count, skip=skip), filters)

    def disconnect(
        self, api: str, *, count: int | None = 1, skip: int = 0, when: When = "handled", **filters: Unpack[Filters]
    ) -> ProtocolFault:
        """Close the client's connection. By default the request takes effect, and its response is lost."""
        return self._add(FaultRule("disconnect", api, when, count=count, skip=skip), filters)

    def delay(
        self,
        api: str,
        seconds: float,
        *,
        count: int | None = 1,
        skip: int = 0,
        when: When = "handled",
        **filters: Unpack[Filters],
    ) -> ProtocolFault:
        """Hold the response back, or with `when="received"` the request."""
        if not 0 < as_timeout("seconds", seconds) <= MAX_DELAY_S:
            raise WrongValue(f"seconds is {seconds!r}, expected more than 0 and at most {MAX_DELAY_S}")
        return self._add(FaultRule("delay", api, when, delay_ms=ceil(seconds * 1000), count=count, skip=skip), filters)

    def clear(self) -> int:
        """Remove all protocol faults, also those of other programs. Return their number."""
        names = self._rules.read()
        for name in names:
            self._rules.remove(name)
        return len(names)

    def _add(self, rule: FaultRule, filters: Filters) -> ProtocolFault:
        filters = _checked(self._formatted, _api(rule.api), filters)
        _choice("when", rule.when, get_args(When) if rule.action == "disconnect" else ("received", "handled"))
        count = None if rule.count is None else as_whole("count", rule.count, 1, MAX_INT32)
        skip = as_whole("skip", rule.skip, 0, MAX_INT32)
        return ProtocolFault(self._rules, replace(rule, api=_api(rule.api).name, count=count, skip=skip, **filters))


class Requests:
    """The requests that Kafka clients have sent. Raises ClusterRefused if the cluster does not allow faults."""

    def __init__(self, formatted: FormattedCluster) -> None:
        self._formatted = formatted
        self._directory = request_directory(formatted)

    def __call__(self, api: str | None = None, **filters: Unpack[Filters]) -> list[Request]:
        """Return the requests that pass the filters, the oldest first."""
        filters = _checked(self._formatted, None if api is None else _api(api), filters)
        topic, partition = filters.get("topic"), filters.get("partition")
        return [
            request
            for request in read_requests(self._directory)
            if api in (None, request.api)
            and filters.get("client_id") in (None, request.client_id)
            and filters.get("node") in (None, request.node)
            and filters.get("group") in (None, *request.groups)
            and topic in (None, *request.topics)
            and (partition is None or (topic, partition) in request.partitions)
        ]

    def clear(self) -> None:
        """Forget all requests so far."""
        clear_requests(self._directory)


def _checked(formatted: FormattedCluster, api: Api | None, filters: Filters) -> Filters:
    """Return the filters with plain values. Refuse filters that no request could pass."""
    plain: dict[str, str | int] = {}
    for name, value in filters.items():
        if name not in Filters.__annotations__:
            raise TypeError(f"{name!r} is not a filter, expected one of: {', '.join(Filters.__annotations__)}")
        if value is None:
            continue
        if name == "node":
            plain[name] = node = as_whole(name, value, 0, MAX_INT32)
            known_node(formatted, node)
        elif name == "partition":
            plain[name] = as_whole(name, value, 0, MAX_INT32)
        else:
            plain[name] = as_text(name, value)
        if api is not None and name not in ("client_id", "node", *kinds_of(api)):
            raise WrongValue(f"{api.name} requests cannot be chosen by {name}")
    if filters.get("partition") is not None and filters.get("topic") is None:
        raise WrongValue("a partition needs its topic")
    return cast(Filters, plain)


def _api(name: str) -> Api:
    _choice("api", name, SERVED)
    return next(api for api in APIS.values() if api.name == name)


def _error(error: str | int) -> int:
    if isinstance(error, str):
        _choice("error", error, ERRORS)
        return ERRORS[error]
    if not as_whole("error", error, -1, 2**15 - 1):
        raise WrongValue("error is 0, which means success: expected the name or number of an error")
    return int(error)


def _choice(what: str, value: str, known: Collection[str]) -> None:
    if as_text(what, value) not in known:
        names = {name.lower(): name for name in known}
        close = get_close_matches(value[:100].lower(), names, n=1)
        advice = f"did you mean {names[close[0]]!r}?" if close else f"expected one of: {', '.join(sorted(known))}"
        raise WrongValue(f"{what} is {value[:100]!r}, {advice}")
