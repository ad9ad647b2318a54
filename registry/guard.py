"""Decides who may use the registry of a secure cluster: HTTP Basic with the cluster's users, and ACLs for changes.

The registry has no metadata, so it asks a broker for the user's SCRAM keys, and checks the password itself. It
remembers a password that has fitted. After a second it asks again, but derives the keys only if they have changed. So a
client that has logged in never waits behind wrong passwords. This holds only for the host that has logged in, so that
other hosts cannot test guesses without the slow check.
"""

from __future__ import annotations

import asyncio
import hmac
import secrets
from base64 import b64decode
from collections.abc import Awaitable
from contextlib import closing
from functools import partial
from typing import NamedTuple, TypeVar

from ..actors.access_refusals import AccessRefusals
from ..actors.messages.security import CredentialFetched, FetchCredential, ScramCredential
from ..client import AsyncAdmin
from ..client.access import Access
from ..client.errors import BarnabasError
from ..transport.clock import monotonic
from ..transport.http_server import MAX_CONNECTIONS, Request
from ..transport.passwords import PasswordChecks
from .calls import Permit
from .contexts import split
from .errors import Code, RegistryError
from .own_login import own_login
from .schema_log import TOPIC

T = TypeVar("T")

MAX_CHECKS = MAX_CONNECTIONS // 2  # that wait at once; each holds a connection, and other clients need some too
REMEMBERED = 10_000  # pairs of a user and a host; then all are forgotten
FRESH_S = 1.0
PATIENCE_S = 5.0  # for the answer of a broker


class _Proof(NamedTuple):
    """A password, as a keyed hash, that has fitted this credential."""

    digest: bytes
    credential: ScramCredential
    fresh_until: float


class _Brokers(AsyncAdmin):
    async def credential(self, name: str) -> CredentialFetched:
        return await self._bridge.answer(self._query(FetchCredential(0, name), PATIENCE_S, lambda found: found))


class Guard:
    """Create it on the node's event loop. `access` has the cluster's key."""

    def __init__(self, access: Access, refusals: AccessRefusals, port: str = "schema registry") -> None:
        self._port = port
        self._brokers, self._refusals = _Brokers(access), refusals
        self._own = own_login(access)
        self._key = secrets.token_bytes(32)
        self._passwords = PasswordChecks()
        self._checks = 0
        self._proofs: dict[tuple[str, str], _Proof] = {}

    async def keep_open(self) -> None:
        """Wait until this task is cancelled, and then close the thread and the connections."""
        with closing(self._passwords):
            async with self._brokers:
                await asyncio.Event().wait()

    async def admit(self, request: Request) -> Permit | None:
        """Return the test for the changes of this client, or None if it may do everything. Raises RegistryError."""
        login = _basic_login(request.authorization)
        if login is None:
            raise self._unauthorized("", request.host, "the request has no user and password for HTTP Basic")
        if hmac.compare_digest(login, self._own):
            return None
        user, _, password = login.partition(b":")
        name = user.decode(errors="replace")
        if not await self._is_remembered(name, password, request.host):
            await self._check(name, password, request.host)
        return partial(self._permit, name, request.host)

    async def admit_observer(self, request: Request) -> None:
        """Raise RegistryError unless the client logs in and may describe the cluster."""
        if await self.admit(request) is not None:
            name = (_basic_login(request.authorization) or b"").partition(b":")[0].decode(errors="replace")
            user, host = f"User:{name}", request.host
            asking = self._brokers.explain_access(user, "describe", host=host, timeout=PATIENCE_S)
            if not (verdict := await _answer(asking)).allowed:
                self._refusals.report("operation", user, host, f"{self._port}: {verdict.sentence.removesuffix('.')}")
                raise RegistryError(Code.FORBIDDEN, "The user needs DESCRIBE on the cluster.")

    async def _is_remembered(self, name: str, password: bytes, host: str) -> bool:
        digest, proof, now = self._digest(password), self._proofs.get((name, host)), monotonic()
        if proof is None or not hmac.compare_digest(digest, proof.digest):
            return False
        if now >= proof.fresh_until:
            if (await _answer(self._brokers.credential(name))).credential != proof.credential:
                self._proofs.pop((name, host), None)
                return False
            self._proofs[name, host] = proof._replace(fresh_until=now + FRESH_S)
        return True

    async def _check(self, name: str, password: bytes, host: str) -> None:
        if self._checks >= MAX_CHECKS:
            self._refusals.report("login", "", host, f"{self._port}: {MAX_CHECKS} passwords wait for their check")
            raise RegistryError(Code.UNAVAILABLE, "The registry has too many logins at once: try again.")
        self._checks += 1
        asked = monotonic()
        try:
            found = await _answer(self._brokers.credential(name))
            assert found.credential is not None, "the client raises the errors of answers"
            fits = await self._passwords.check(found.credential, password)
        finally:
            self._checks -= 1
        if not fits:
            wrong = "the password is wrong" if found.credential.stored_key else "the user has no password"
            raise self._unauthorized(name, host, wrong if found.exists else "there is no such user")
        if len(self._proofs) >= REMEMBERED:
            self._proofs.clear()
        self._proofs[name, host] = _Proof(self._digest(password), found.credential, asked + FRESH_S)

    def _digest(self, password: bytes) -> bytes:
        return hmac.digest(self._key, password, "sha256")

    def _unauthorized(self, name: str, host: str, cause: str) -> RegistryError:
        self._refusals.report("login", name and f"User:{name}", host, f"{self._port}: {cause}")
        return RegistryError(Code.UNAUTHORIZED, "Unauthorized")

    async def _permit(self, name: str, host: str, subject: str | None) -> None:
        topics = [TOPIC] if subject is None else [_topic_of(subject), TOPIC]
        reasons = []
        for topic in topics:
            asking = self._brokers.explain_access(f"User:{name}", "write", topic=topic, host=host, timeout=PATIENCE_S)
            if (verdict := await _answer(asking)).allowed:
                return
            reasons.append(verdict.sentence.removesuffix("."))
        self._refusals.report("operation", f"User:{name}", host, f"{self._port}: {reasons[0]}")
        needed = " or ".join(map(repr, topics))
        raise RegistryError(Code.FORBIDDEN, f"User is denied this change: it needs WRITE on the topic {needed}.")


def _basic_login(authorization: bytes) -> bytes | None:
    """Return USER:PASSWORD from the header (RFC 7617), or None if it has none."""
    scheme, _, encoded = authorization.partition(b" ")
    try:
        login = b64decode(encoded.strip(), validate=True)
    except ValueError:
        return None
    return login if scheme.lower() == b"basic" and b":" in login else None


def _topic_of(subject: str) -> str:
    """Return T for the subjects T-key and T-value, and for any other its own name. The context does not count."""
    name = split(subject)[1] or subject
    topic, _, part = name.rpartition("-")
    return topic if topic and part in ("key", "value") else name


async def _answer(asking: Awaitable[T]) -> T:
    try:
        return await asking
    except BarnabasError:  # its sentence has addresses, and the client may be a stranger
        raise RegistryError(Code.UNAVAILABLE, "The registry cannot check the user: no broker answers.") from None
