"""ApiVersions: returns the supported APIs and their versions. Every client sends this request first.

The features in the response are the cluster level, `kraft.version` and `transaction.version`. Java's producer follows
KIP-890 because of the last one alone, so it appears together with the versions of the requests that KIP-890 needs.
"""

from __future__ import annotations

import re

from ....actors.errors import ErrorCode
from ....actors.levels import HIGHEST_LEVEL
from ..api_keys import API_VERSIONS, APIS
from ..codec import Header, UnknownApi, write_response
from ..messages.api_versions import (
    ApiVersion,
    ApiVersionsRequest,
    ApiVersionsResponse,
    FinalizedFeatureKey,
    SupportedFeatureKey,
)
from ..request_context import RequestContext
from ..supported_apis import TRANSACTIONS_LEVEL, VOTERS_LEVEL, shown
from ..wire import Records
from .features import LEVEL_FEATURE

TRANSACTIONS_FEATURE = "transaction.version"
VOTERS_FEATURE = "kraft.version"  # 1: the voters can change (KIP-853)

SOFTWARE_FROM = 3
"""The first version in which a client names its software."""

_SOFTWARE = re.compile(r"[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?")


async def api_versions(request: ApiVersionsRequest, context: RequestContext) -> ApiVersionsResponse:
    software = (request.client_software_name, request.client_software_version)
    if (
        context.view.image.like_kafka
        and context.version >= SOFTWARE_FROM
        and not all(map(_SOFTWARE.fullmatch, software))
    ):
        return ApiVersionsResponse(error_code=ErrorCode.INVALID_REQUEST)
    level = context.view.image.level
    response = ApiVersionsResponse(
        api_keys=_keys(level),
        supported_features=[SupportedFeatureKey(LEVEL_FEATURE, 1, HIGHEST_LEVEL)],
        finalized_features_epoch=level,  # the epoch must rise with each change, as the level does
        finalized_features=[FinalizedFeatureKey(LEVEL_FEATURE, level, level)],
    )
    if level >= TRANSACTIONS_LEVEL:
        response.supported_features.append(SupportedFeatureKey(TRANSACTIONS_FEATURE, 2, 2))
        response.finalized_features.append(FinalizedFeatureKey(TRANSACTIONS_FEATURE, 2, 2))
    if level >= VOTERS_LEVEL:
        response.supported_features.append(SupportedFeatureKey(VOTERS_FEATURE, 1, 1))
        response.finalized_features.append(FinalizedFeatureKey(VOTERS_FEATURE, 1, 1))
    return response


def unsupported_version(unknown: UnknownApi, level: int) -> list[Records]:
    """Return the response for an unknown version of ApiVersions. It has version 0, which every client can read, and
    lists the supported versions, so the client can ask again.
    """
    response = ApiVersionsResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, api_keys=_keys(level))
    return write_response(Header(APIS[API_VERSIONS], 0, unknown.correlation, None), response)


def _keys(level: int) -> list[ApiVersion]:
    return [ApiVersion(api_key=line.key, min_version=line.least, max_version=line.newest) for line in shown(level)]
