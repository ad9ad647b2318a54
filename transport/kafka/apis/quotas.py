"""DescribeClientQuotas and AlterClientQuotas (KIP-546).

Kafka's protocol has null as the name of a default entity, where the metadata has an empty name.
"""

from __future__ import annotations

from collections import Counter
from functools import partial

from ....actors.errors import ErrorCode
from ....actors.messages.security import DEFAULT_ENTITY, AlterQuota, QuotaEntity
from ..gateway import Change, apply_changes
from ..messages import alter_client_quotas as altered
from ..messages.alter_client_quotas import AlterClientQuotasRequest, AlterClientQuotasResponse
from ..messages.describe_client_quotas import (
    ComponentData,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
    EntityData,
    EntryData,
    ValueData,
)
from ..request_context import RequestContext
from .topics import kafka_result

EXACT, DEFAULT, ANY = range(3)
USER, CLIENT = "user", "client-id"


async def describe_client_quotas(
    request: DescribeClientQuotasRequest, context: RequestContext
) -> DescribeClientQuotasResponse:
    refusal = _refusal(request.components)
    if refusal is not None:
        return DescribeClientQuotasResponse(0, *refusal, entries=None)
    quotas = list(context.view.image.security.quotas.items())
    found = await context.in_slices(_described(entity, limits, request) for entity, limits in quotas)
    return DescribeClientQuotasResponse(error_message=None, entries=[entry for entry in found if entry is not None])


def _described(entity: QuotaEntity, limits: dict[str, float], request: DescribeClientQuotasRequest) -> EntryData | None:
    """Describe a quota, or return None if the filter does not select it."""
    parts = ((USER, entity.user), (CLIENT, entity.client))
    names = {kind: None if name == DEFAULT_ENTITY else name for kind, name in parts if name is not None}
    if request.strict and len(names) != len(request.components):
        return None
    for wanted in request.components:
        if wanted.entity_type not in names or (wanted.match_type != ANY and names[wanted.entity_type] != wanted.match):
            return None
    return EntryData([EntityData(*part) for part in names.items()], [ValueData(*limit) for limit in limits.items()])


def _refusal(components: list[ComponentData]) -> tuple[ErrorCode, str] | None:
    entities = {component.entity_type for component in components}
    if "" in entities or len(entities) < len(components):
        return ErrorCode.INVALID_REQUEST, "Each component of the filter needs an entity type of its own."
    if not entities <= {USER, CLIENT, "ip"}:
        return ErrorCode.UNSUPPORTED_VERSION, "The entity types are user, client-id and ip."
    if "ip" in entities and len(entities) > 1:
        return ErrorCode.INVALID_REQUEST, "The entity type ip cannot be combined with others."
    if any(one.match_type not in ((DEFAULT, ANY) if one.match is None else (EXACT,)) for one in components):
        return ErrorCode.INVALID_REQUEST, "The match type is 0 with a name, and 1 or 2 without a name."
    return None


async def alter_client_quotas(request: AlterClientQuotasRequest, context: RequestContext) -> AlterClientQuotasResponse:
    """The response has each entity once."""
    keys = await context.in_slices(frozenset(_names(entry).items()) for entry in request.entries)
    times, entries = Counter(keys), dict(zip(keys, request.entries, strict=True))
    problems = await context.in_slices(_problem(entry, times[key]) for key, entry in entries.items())
    checked = list(zip(entries.values(), problems, strict=True))
    changes = await context.in_slices(_change(entry, request) for entry, problem in checked if not problem)
    results = map(kafka_result, await apply_changes(context, changes))
    answers = await context.in_slices(
        altered_entry(entry, *((ErrorCode.INVALID_REQUEST, problem) if problem else next(results)))
        for entry, problem in checked
    )
    return AlterClientQuotasResponse(entries=answers)


def altered_entry(entry: altered.EntryData, error: int, sentence: str | None) -> altered.EntryDataResponse:
    """Return the answer to one entry of AlterClientQuotas."""
    entity = [altered.EntityDataResponse(*part) for part in _names(entry).items()]
    return altered.EntryDataResponse(error, sentence, entity)


def _names(entry: altered.EntryData) -> dict[str, str | None]:
    return {part.entity_type: part.entity_name for part in entry.entity}


def _problem(entry: altered.EntryData, times: int) -> str:
    """Return why an entry cannot be sent to the controller, or an empty string."""
    names = _names(entry)
    if times > 1:
        return "The entity is named twice in the request."
    if not names or not names.keys() <= {USER, CLIENT}:
        return f"The entity has the types {list(names)!r:.100}, expected {USER}, {CLIENT}, or both."
    if "" in names.values():
        return "The name of an entity is empty, expected a name, or null for the default."
    if len({change.key for change in entry.ops}) < len(entry.ops):
        return "A quota of the entity is named twice in the request."
    return ""


def _change(entry: altered.EntryData, request: AlterClientQuotasRequest) -> Change:
    names = {kind: name or DEFAULT_ENTITY for kind, name in _names(entry).items()}
    entity = QuotaEntity(names.get(USER), names.get(CLIENT))
    limits = {change.key: None if change.remove else change.value for change in entry.ops}
    wanted = partial(AlterQuota, entity=entity, changes=limits, validate_only=request.validate_only)
    return Change("the quota", wanted)
