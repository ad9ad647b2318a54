"""UpdateFeatures (KIP-584). Only the cluster level can be changed, and it never falls."""

from __future__ import annotations

from functools import partial

from ....actors.clients.commands import AlterCluster
from ....actors.errors import ErrorCode
from ....actors.messages.admin import RaiseLevel
from ..gateway import SEEN_MS, forward
from ..messages.update_features import UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse
from ..request_context import RequestContext
from .topics import kafka_error

LEVEL_FEATURE = "barnabas.level"
UPGRADE_TYPES = (1, 2, 3)  # upgrade, safe downgrade, unsafe downgrade; the last two also permit an upgrade


async def update_features(request: UpdateFeaturesRequest, context: RequestContext) -> UpdateFeaturesResponse:
    """Make all updates or none, as Kafka 4 does: an error is that of the whole request."""
    failed = _invalid(request, context.version) or await _raise_level(request, context)
    if failed is not None:
        return UpdateFeaturesResponse(error_code=failed[0], error_message=failed[1])
    results = [UpdatableFeatureResult(update.feature, error_message=None) for update in request.feature_updates]
    return UpdateFeaturesResponse(error_message=None, results=results)


def _invalid(request: UpdateFeaturesRequest, version: int) -> tuple[ErrorCode, str] | None:
    for update in request.feature_updates:
        if update.feature != LEVEL_FEATURE:
            reason = f"The feature {update.feature[:100]!r} cannot be changed, only {LEVEL_FEATURE}."
            return ErrorCode.INVALID_UPDATE_VERSION, reason
        if version >= 1 and update.upgrade_type not in UPGRADE_TYPES:
            return ErrorCode.INVALID_UPDATE_VERSION, f"There is no upgrade type {update.upgrade_type}."
    if len(request.feature_updates) > 1:
        return ErrorCode.INVALID_REQUEST, f"{LEVEL_FEATURE} is named twice in the request."
    return None


async def _raise_level(request: UpdateFeaturesRequest, context: RequestContext) -> tuple[ErrorCode, str] | None:
    """Ask the controller, and wait until this broker has the new level too. Return the error, or None."""
    if not request.feature_updates:
        return None
    level = request.feature_updates[0].max_version_level
    wanted = partial(RaiseLevel, level=level, validate_only=request.validate_only)
    timeout_ms = max(request.timeout_ms, 0)
    [outcome] = await forward(context, [lambda token: AlterCluster(token, LEVEL_FEATURE, wanted, timeout_ms)])
    if outcome.failure is not None:
        error, sentence = kafka_error(outcome.failure)
        # Kafka's clients take UNSUPPORTED_VERSION for the version of the request.
        return ErrorCode.INVALID_UPDATE_VERSION if error is ErrorCode.UNSUPPORTED_VERSION else error, sentence
    if not request.validate_only:
        await context.until(lambda: context.view.image.level >= level, SEEN_MS)
    return None
