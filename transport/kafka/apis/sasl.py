"""SaslHandshake and SaslAuthenticate. The `Login` of the connection does the work."""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ..messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from ..messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from ..request_context import RequestContext
from ..wire import Records


async def sasl_handshake(request: SaslHandshakeRequest, context: RequestContext) -> SaslHandshakeResponse:
    login = context.session.login
    if login is None or not login.mechanisms:
        protocol = "PLAINTEXT" if login is None else "SSL"
        cause = f"{context.view.listener}: the client wants to log in with SASL, expected security.protocol={protocol}"
        context.listener.access_refusals.report("login", "", context.session.host, cause)
        return SaslHandshakeResponse(ErrorCode.ILLEGAL_SASL_STATE)
    return SaslHandshakeResponse(login.handshake(request.mechanism, context.version), list(login.mechanisms))


async def sasl_authenticate(request: SaslAuthenticateRequest, context: RequestContext) -> SaslAuthenticateResponse:
    login = context.session.login
    if login is None or not login.mechanisms:
        return SaslAuthenticateResponse(ErrorCode.ILLEGAL_SASL_STATE, "This listener has no SASL.")
    return await login.authenticate(bytes(request.auth_bytes), context)


async def bare_token(token: bytes, context: RequestContext) -> list[Records]:
    """Answer a token after SaslHandshake 0. There is no place for an error: the connection only closes."""
    response = await sasl_authenticate(SaslAuthenticateRequest(token), context)
    return [] if response.error_code else [len(response.auth_bytes).to_bytes(4) + response.auth_bytes]
