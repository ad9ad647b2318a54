"""DescribeConfigs, AlterConfigs and IncrementalAlterConfigs: the configs of topics and brokers.

`actors/controller/configs.py` has the names, types, sources and rules of the configs, which are Kafka's.
"""

from __future__ import annotations

from collections import Counter
from functools import partial
from itertools import accumulate

from ....actors.controller.configs import describe_configs as describe
from ....actors.controller.configs import fixed_at_start
from ....actors.controller.topics import name_problem
from ....actors.errors import ErrorCode
from ....actors.messages.admin import (
    AlterConfigs,
    ConfigChange,
    ConfigEntry,
    ConfigKind,
    ConfigOperation,
    ConfigResource,
    ConfigSource,
    DescribeConfigs,
)
from ....actors.metadata.broker_config_table import TABLE
from ..gateway import Change, CommandOutcome, apply_changes
from ..messages import alter_configs as old
from ..messages import incremental_alter_configs as new
from ..messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from ..messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
    DescribeConfigsSynonym,
)
from ..messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from ..request_context import RequestContext
from .topics import for_kafka_clients, kafka_result

MAX_DESCRIBED_BROKERS = 1_000  # each has hundreds of configs, so a small request could fill the memory

KINDS: dict[int, ConfigKind] = {2: "topic", 4: "broker"}
TYPES = {"boolean": 1, "string": 2, "int": 3, "short": 4, "long": 5, "double": 6, "list": 7, "class": 8, "password": 9}
OPERATIONS: tuple[ConfigOperation, ...] = ("set", "delete", "append", "subtract")
TYPES_FROM = 3  # the first version of DescribeConfigs that returns types and documentation


async def describe_configs(request: DescribeConfigsRequest, context: RequestContext) -> DescribeConfigsResponse:
    brokers = accumulate(KINDS.get(wanted.resource_type) == "broker" for wanted in request.resources)
    results = await context.in_slices(
        _described(wanted, count, request, context) for wanted, count in zip(request.resources, brokers, strict=True)
    )
    return DescribeConfigsResponse(results=results)


def _described(
    wanted: DescribeConfigsResource, brokers: int, request: DescribeConfigsRequest, context: RequestContext
) -> DescribeConfigsResult:
    """`brokers` counts the brokers in the request up to this resource."""
    result = DescribeConfigsResult(0, None, wanted.resource_type, wanted.resource_name)
    kind = KINDS.get(wanted.resource_type)
    if kind is None:
        result.error_code, result.error_message = (
            ErrorCode.INVALID_REQUEST,
            _unknown_resource_type(wanted.resource_type),
        )
        return result
    if kind == "topic" and (problem := name_problem(wanted.resource_name)) is not None:
        result.error_code, result.error_message = ErrorCode.INVALID_TOPIC_EXCEPTION, problem
        return result
    if kind == "broker" and brokers > MAX_DESCRIBED_BROKERS:
        result.error_code = ErrorCode.INVALID_REQUEST
        result.error_message = f"A request describes at most {MAX_DESCRIBED_BROKERS} brokers."
        return result
    keys = wanted.configuration_keys or None  # an empty list asks for all, too
    asked = DescribeConfigs(context.number, [ConfigResource(kind, wanted.resource_name, keys)])
    [description] = describe(context.view.image, asked).resources
    if description.error is not ErrorCode.NONE:
        result.error_code, result.error_message = description.error, description.reason
        return result
    entries = for_kafka_clients(list(description.entries), context.view)
    if kind == "broker" and not wanted.resource_name:  # the resource of all brokers has only what was set on it
        entries = [entry for entry in entries if entry.source == ConfigSource.CLUSTER]
    result.configs = [_config(entry, request, context.version) for entry in sorted(entries, key=lambda e: e.name)]
    return result


def _config(entry: ConfigEntry, request: DescribeConfigsRequest, version: int) -> DescribeConfigsResourceResult:
    result = DescribeConfigsResourceResult(entry.name, entry.value, entry.read_only, entry.source)
    if (
        not entry.value
        and entry.name in TABLE
        and TABLE[entry.name].kafka_default is None
        and not TABLE[entry.name].default
    ):
        result.value = None
    result.is_sensitive = entry.type == "password"
    if request.include_synonyms:
        result.synonyms = [DescribeConfigsSynonym(s.name, s.value, s.source) for s in entry.synonyms]
    if version >= TYPES_FROM:
        result.config_type = TYPES.get(entry.type, 0)
        result.documentation = entry.doc if request.include_documentation else None
    return result


# --- Changes ---


async def alter_configs(request: AlterConfigsRequest, context: RequestContext) -> AlterConfigsResponse:
    """Replace all configs of a resource. This is Kafka's older request: a config that it does not name is reset to its
    default.
    """
    changes = [
        _ResourceChanges(wanted.resource_type, wanted.resource_name, [_set(config) for config in wanted.configs])
        for wanted in request.resources
    ]
    outcomes = await _alter(changes, request.validate_only, context, replace=True)
    return AlterConfigsResponse(
        responses=[
            old.AlterConfigsResourceResponse(error, sentence, altered.kind, altered.name)
            for altered, (error, sentence) in zip(changes, outcomes, strict=True)
        ]
    )


async def incremental_alter_configs(
    request: IncrementalAlterConfigsRequest, context: RequestContext
) -> IncrementalAlterConfigsResponse:
    changes = [
        _ResourceChanges(wanted.resource_type, wanted.resource_name, [_change(config) for config in wanted.configs])
        for wanted in request.resources
    ]
    outcomes = await _alter(changes, request.validate_only, context, replace=False)
    return IncrementalAlterConfigsResponse(
        responses=[
            new.AlterConfigsResourceResponse(error, sentence, altered.kind, altered.name)
            for altered, (error, sentence) in zip(changes, outcomes, strict=True)
        ]
    )


class _ResourceChanges:
    """The requested changes of one resource. A change that is None is not possible."""

    def __init__(self, kind: int, name: str, changes: list[ConfigChange | None]) -> None:
        self.kind = kind
        self.name = name
        self.changes = [change for change in changes if change is not None]
        self.impossible = len(self.changes) < len(changes)  # whether any requested change is not possible
        self.repeated = False  # whether the request names this resource more than once

    @property
    def refusal(self) -> tuple[ErrorCode, str] | None:
        if self.repeated:
            return ErrorCode.INVALID_REQUEST, "The resource is named twice in the request."
        if self.kind not in KINDS:
            return ErrorCode.INVALID_REQUEST, _unknown_resource_type(self.kind)
        if KINDS[self.kind] == "topic" and (problem := name_problem(self.name)):
            return (ErrorCode.INVALID_TOPIC_EXCEPTION if self.name else ErrorCode.INVALID_REQUEST), problem
        if self.impossible:
            return ErrorCode.INVALID_REQUEST, "A config is set to a value, or deleted, appended to or subtracted from."
        fixed = fixed_at_start(self.changes) if KINDS[self.kind] == "broker" else None
        return None if fixed is None else (ErrorCode.INVALID_REQUEST, fixed)


def _set(config: old.AlterableConfig) -> ConfigChange | None:
    return None if config.value is None else ConfigChange(config.name, "set", config.value)


def _change(config: new.AlterableConfig) -> ConfigChange | None:
    if not 0 <= config.config_operation < len(OPERATIONS):
        return None
    operation = OPERATIONS[config.config_operation]
    if config.value is None and operation != "delete":
        return None
    return ConfigChange(config.name, operation, config.value or "")


async def _alter(
    changes: list[_ResourceChanges], validate_only: bool, context: RequestContext, *, replace: bool
) -> list[tuple[ErrorCode, str | None]]:
    times = Counter((altered.kind, altered.name) for altered in changes)
    for altered in changes:
        altered.repeated = times[altered.kind, altered.name] > 1
    asked = [altered for altered in changes if altered.refusal is None]
    outcomes = await apply_changes(context, [_command(altered, validate_only, replace) for altered in asked])
    outcome_by_resource = dict(zip(map(id, asked), outcomes, strict=True))
    return [altered.refusal or _outcome(altered, outcome_by_resource[id(altered)]) for altered in changes]


def _command(altered: _ResourceChanges, validate_only: bool, replace: bool) -> Change:
    request = partial(
        AlterConfigs,
        kind=KINDS[altered.kind],
        name=altered.name,
        changes=altered.changes,
        replace=replace,
        validate_only=validate_only,
    )
    return Change(f"{KINDS[altered.kind]} {altered.name}", request)


def _outcome(altered: _ResourceChanges, outcome: CommandOutcome) -> tuple[ErrorCode, str | None]:
    error, sentence = kafka_result(outcome)
    of_broker = KINDS[altered.kind] == "broker" and error is ErrorCode.INVALID_CONFIG
    return (ErrorCode.INVALID_REQUEST if of_broker else error), sentence  # Kafka has INVALID_CONFIG only for topics


def _unknown_resource_type(kind: int) -> str:
    return f"Only topics (2) and brokers (4) have configs here, not resources of type {kind}."
