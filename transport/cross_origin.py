"""An HTTP server that the web pages of some other origins may call (CORS)."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from fnmatch import fnmatchcase
from typing import NamedTuple

from .http_server import HttpConnection, HttpServer, Request, Response


class CrossOrigin(NamedTuple):
    """The origins, in which `*` stands for any text, and the headers that tell a browser what their pages may do."""

    origins: tuple[str, ...]
    headers: tuple[tuple[str, str], ...]


class CrossOriginServer(HttpServer):
    """Answers OPTIONS itself. The pages of all other origins stay refused."""

    def __init__(
        self,
        handle: Callable[[Request], Awaitable[Response]],
        refusal: Callable[[int, str], Response],
        max_body: int,
        log: Callable[[str], None],
        allowed: CrossOrigin,
    ) -> None:
        async def with_options(request: Request) -> Response:
            return Response(200, b"", "text/plain") if request.method == "OPTIONS" else await handle(request)

        super().__init__(with_options, refusal, max_body, log)
        self.allowed = allowed

    def _connection(self) -> HttpConnection:
        return _Connection(self)


class _Connection(HttpConnection):
    _server: CrossOriginServer

    def _allowed_origin(self) -> str | None:
        origin = b"" if self._head is None else dict(self._head.headers).get(b"origin", b"")
        text, patterns = origin.decode() if origin.isascii() else "", self._server.allowed.origins
        return text if text and any(fnmatchcase(text, pattern) for pattern in patterns) else None

    def _is_foreign(self, method: bytes, headers: dict[bytes, bytes]) -> bool:
        return self._allowed_origin() is None and super()._is_foreign(method, headers)

    def _respond(self, response: Response, *, last: bool) -> None:
        headers = [*response.headers, ("Vary", "Origin")]
        if (origin := self._allowed_origin()) is not None:
            headers += [("Access-Control-Allow-Origin", origin), *self._server.allowed.headers]
        super()._respond(response._replace(headers=tuple(headers)), last=last)
