"""SaslHandshake and SaslAuthenticate."""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ..messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from ..messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from ..request_context import RequestContext


async def sasl_handshake(request: SaslHandshakeRequest, context: RequestContext) -> SaslHandshakeResponse:
    return SaslHandshakeResponse(ErrorCode.ILLEGAL_SASL_STATE)


async def sasl_authenticate(request: SaslAuthenticateRequest, context: RequestContext) -> SaslAuthenticateResponse:
    return SaslAuthenticateResponse(ErrorCode.ILLEGAL_SASL_STATE, "Barnabas has no SASL: use the protocol PLAINTEXT.")
