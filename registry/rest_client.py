"""A small blocking client of the REST API, for commands. It uses no proxy and follows no redirection."""

from __future__ import annotations

import http.client
import ssl
import time
from base64 import b64encode
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from typing import TypeVar
from urllib.parse import quote, urlencode, urlsplit
from uuid import UUID

import msgspec

from ..client.errors import BarnabasError
from .records import Kind, Reference

Answer = TypeVar("Answer")

TIMEOUT = 30.0  # seconds; longer than the registry waits for its topic
RESTART_PATIENCE = 10.0  # seconds that a registry gets to start, or to come back


class Refused(BarnabasError):
    """The registry has answered with an error."""

    def __init__(self, sentence: str, status: int, error_code: int) -> None:
        super().__init__(sentence)
        self.status, self.error_code = status, error_code


class StoredSchema(msgspec.Struct, rename="camel", kw_only=True):
    schema_type: Kind = "AVRO"
    references: tuple[Reference, ...] = ()
    schema: str
    subject: str = ""  # one that has it, in the context of its references


class StoredVersion(StoredSchema, kw_only=True):
    version: int
    id: int


class _Place(msgspec.Struct):
    context: str
    id: int


class _Use(msgspec.Struct):
    subject: str
    version: int


class Verdict(msgspec.Struct):
    is_compatible: bool
    messages: tuple[str, ...] = ()


class _Error(msgspec.Struct):
    error_code: int
    message: str


class RestClient:
    def __init__(self, url: str) -> None:
        """Raises ValueError unless this is a URL of HTTP or HTTPS."""
        self.url = url
        self._parts = parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0 or "@" in parts.netloc:
            raise ValueError(url)
        self._has_answered = False
        self._headers = {"Content-Type": "application/vnd.schemaregistry.v1+json"}
        self.has_tls = parts.scheme == "https"
        self.trust: ssl.SSLContext | None = None  # None: the authorities of the system

    def log_in(self, login: bytes) -> None:
        """Send USER:PASSWORD with each call."""
        assert self.has_tls, "no password is sent without encryption"
        self._headers["Authorization"] = f"Basic {b64encode(login).decode()}"

    def call(
        self, method: str, path: list[object], answer: type[Answer], body: object = None, **flags: bool | str
    ) -> Answer:
        """Raises Refused for an error of the registry, and BarnabasError if no registry answers."""
        target = "/".join([self._parts.path.rstrip("/"), *(quote(str(part), safe="") for part in path)])
        query = urlencode({name: "true" if value is True else value for name, value in flags.items() if value})
        status, data = self._patiently(method, f"{target}?{query}".rstrip("?"), body)
        if status == 401:
            problem = "refuses this user or password" if "Authorization" in self._headers else "needs a login"
            raise BarnabasError(f"{self.url} {problem}: give --registry-login a file with USER:PASSWORD")
        with suppress(msgspec.MsgspecError, UnicodeDecodeError, RecursionError):
            if status == 200:
                return msgspec.json.decode(data, type=answer)
            error = msgspec.json.decode(data, type=_Error)
            raise Refused(error.message, status, error.error_code)
        raise BarnabasError(f"{self.url} does not answer like a schema registry (HTTP status {status})")

    def version(self, subject: str, number: int | None, *, deleted: bool = False) -> StoredVersion:
        """Return a version of a subject. None means the latest."""
        return self.call("GET", ["subjects", subject, "versions", number or "latest"], StoredVersion, deleted=deleted)

    def versions(self, subject: str) -> list[int]:
        return self.call("GET", ["subjects", subject, "versions"], list[int])

    def with_id(self, number: int, subject: str = "") -> StoredSchema:
        """Each context has its own ids. The registry takes the context from the subject."""
        return self.call("GET", ["schemas", "ids", number], StoredSchema, subject=subject)

    def uses(self, number: int, subject: str) -> list[tuple[str, int]]:
        """Return each subject and version with the schema of `with_id`, also deleted ones."""
        found = self.call("GET", ["schemas", "ids", number, "versions"], list[_Use], subject=subject, deleted=True)
        return [(use.subject, use.version) for use in found]

    def id_of(self, guid: UUID) -> tuple[int, str] | None:
        """Return an id of this schema with its context, or None if the registry lacks the schema."""
        places = self.call("GET", ["schemas", "guids", guid, "ids"], list[_Place])
        return (places[0].id, f":{places[0].context}:") if places else None

    def _patiently(self, method: str, target: str, body: object) -> tuple[int, bytes]:
        deadline = time.monotonic() + RESTART_PATIENCE
        while True:
            late = time.monotonic() > deadline
            try:
                status, data = self._exchange(method, target, body)
            except ssl.SSLCertVerificationError as error:
                raise BarnabasError(
                    f"the certificate of {self.url} is not trusted ({error.verify_message.rstrip('.')}): correct the "
                    "host, or give the cluster's ca.pem with --registry-ca"
                ) from None
            except (OSError, http.client.HTTPException, UnicodeError) as error:
                if late or method != "GET" or not self._has_answered:
                    reason = getattr(error, "strerror", None) or type(error).__name__
                    if isinstance(error, ConnectionResetError) and not (self.has_tls or self._has_answered):
                        reason = "it has closed the connection; the registry of a secure cluster needs https://"
                    raise BarnabasError(f"no schema registry answers at {self.url}: {reason.lower()}") from None
            else:
                self._has_answered = True
                if late or status != 503:
                    return status, data
            time.sleep(0.1)

    def _exchange(self, method: str, target: str, body: object) -> tuple[int, bytes]:
        secure = partial(http.client.HTTPSConnection, context=self.trust)
        connect: Callable[..., http.client.HTTPConnection] = secure if self.has_tls else http.client.HTTPConnection
        with closing(connect(self._parts.netloc, timeout=TIMEOUT)) as connection:
            data = None if body is None else msgspec.json.encode(body)
            connection.request(method, target, data, self._headers)
            response = connection.getresponse()
            return response.status, response.read()
