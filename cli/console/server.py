"""Decides who gets an answer from the console: only a request with the token, a local host name and no foreign origin.

The token is the first part of every path, and all links are relative. So there is no cookie, which a browser would also
send to every other port of this machine.
"""

import asyncio
import re
import secrets
import sys
from collections.abc import Callable
from urllib.parse import parse_qsl

from ...transport.http_server import HttpConnection, HttpServer, Request, Response
from .forms import Form

MAX_BODY = 16 << 20  # of a form: a record of the usual 1 MiB with each byte escaped, and room for larger ones

_LOCAL_HOST = re.compile(rb"(?:localhost|127\.0\.0\.1|\[::1\])(?::[0-9]+)?")  # a tunnel may have another port
_HEADERS = {
    "Content-Security-Policy": "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'",
    "X-Content-Type-Options": "nosniff",
    "Referrer-Policy": "same-origin",
    "Cache-Control": "no-store",
}


def as_text(status: int, sentence: str) -> Response:
    return Response(status, sentence.encode(errors="replace"), "text/plain; charset=utf-8")


class ConsoleServer(HttpServer):
    """Calls `answer(method, page, form)` in a thread. The form has the query and the body."""

    def __init__(self, answer: Callable[[str, str, Form], Response]) -> None:
        super().__init__(self._admitted, as_text, MAX_BODY, self._log)
        self._answer = answer
        self._token = secrets.token_hex(16)

    @property
    def url(self) -> str:
        return f"http://{self.address}/{self._token}/"

    def _log(self, text: str) -> None:
        """People paste a traceback into a report while the console runs."""
        print(text.replace(self._token, "SECRET"), file=sys.stderr)

    async def _admitted(self, request: Request) -> Response:
        path, _, query = request.target.partition("?")
        token, slash, page = path.removeprefix("/").partition("/")
        if not secrets.compare_digest(token.encode(), self._token.encode()):
            return as_text(403, "Open the whole URL that `barnabas console` has printed. It changes at each start.")
        if not slash:
            return Response(303, b"", "text/plain", (("Location", f"/{token}/"),))
        form = Form(parse_qsl(f"{query}&{request.body.decode(errors='replace')}"))
        return await asyncio.to_thread(self._answer, request.method, page, form)

    def _connection(self) -> HttpConnection:
        return _Connection(self)


class _Connection(HttpConnection):
    def _is_foreign(self, method: bytes, headers: dict[bytes, bytes]) -> bool:
        return not _LOCAL_HOST.fullmatch(headers.get(b"host", b"").lower()) or super()._is_foreign(method, headers)

    def _respond(self, response: Response, *, last: bool) -> None:
        super()._respond(response._replace(headers=tuple((_HEADERS | dict(response.headers)).items())), last=last)
