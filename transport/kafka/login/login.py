"""The way of one connection from a stranger to a known client: TLS, then SaslHandshake, then the tokens of SASL.

The dispatcher asks `admits` before each request, at the moment when it would begin. Requests that the client has sent
ahead wait behind those of SASL, so the answer depends on the result of the login.

A login does no I/O. It has the clock and the timers of its listener, and `Logins` has the check of passwords and the
nonces, which the simulator replaces (`simulation/world/listeners.py`).
"""

from __future__ import annotations

import hmac
import secrets
from collections.abc import Callable
from enum import Enum, auto
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from ....actors.errors import ErrorCode
from ....actors.events.security import RefusalKind
from ....actors.messages.security import Scram, ScramCredential
from ....actors.metadata.authorizer import ANONYMOUS, Identity
from ...passwords import PasswordChecks, credential_of, false_credential
from ...tls_subject import subject_of
from ..api_keys import API_VERSIONS, APIS
from ..client_session import WaitingRequest
from ..codec import HEADER_LEAST
from ..connection import Connection
from ..listener_state import ListenerState
from ..memory_budget import MemoryBudget
from ..messages import sasl_authenticate, sasl_handshake
from .scram import ScramExchange
from .settings import STRANGERS_BYTES, LoginSettings
from .tokens import LoginFailed, check_acting, read_bearer, read_client_first, read_plain, wrong_credentials

_BEFORE_LOGIN = frozenset({API_VERSIONS, sasl_handshake.KEY, sasl_authenticate.KEY})
_SCRAMS = {scram.mechanism: scram for scram in Scram}
_BAD_TOKEN = b'{"status":"invalid_token"}'
_FOR_EVER = float("inf")
_LONGEST_MS = 2**40  # clients convert the lifetime of a session to nanoseconds in 64 bits


class _BadToken(LoginFailed):
    """The message of OAUTHBEARER is valid, but its token is not."""


class _Proven(NamedTuple):
    """The result of a mechanism."""

    user: str
    answer: bytes = b""
    created: int | None = None  # None: the user is not in the metadata
    lifetime_ms: int = 0  # 0: without an end


class _Stage(Enum):
    """How far a connection has come. It never leaves the last two."""

    TLS = auto()
    STRANGER = auto()
    KNOWN = auto()  # the client has logged in; its session may have expired
    REFUSED = auto()  # a stranger was refused, or has left
    DISMISSED = auto()  # the same for a known client


_KNOWN = (_Stage.KNOWN, _Stage.DISMISSED)
_OVER = (_Stage.REFUSED, _Stage.DISMISSED)


class _Exchange:
    """The tokens from a SaslHandshake to the login. A known client begins another one to renew its session."""

    def __init__(self, *, bare: bool) -> None:
        self.bare = bare  # after SaslHandshake 0, each frame is a token without a header
        self.scram: ScramExchange | None = None  # None unless the second message of SCRAM is next
        self.bad_token = ""  # why a token was refused, while its client has yet to confirm the challenge


class PasswordCheck(Protocol):
    """The part of a future that a login uses. The result is whether the password fits."""

    def add_done_callback(self, callback: Callable[[object], object], /) -> None: ...

    def result(self) -> bool: ...

    def cancel(self) -> object: ...


class Logins:
    """The state that the logins of one listener share. `check` begins to check a password, which takes milliseconds.
    `nonce` returns a text that no client can predict.
    """

    def __init__(
        self,
        settings: LoginSettings,
        state: ListenerState,
        check: Callable[[ScramCredential, bytes], PasswordCheck] | None = None,  # None: that of `passwords`
        nonce: Callable[[], str] = lambda: secrets.token_hex(16),
    ) -> None:
        self.settings, self.state, self.nonce = settings, state, nonce
        self.passwords = PasswordChecks()  # its thread starts with its first check
        self.check = check or self.passwords.check
        self.budget = MemoryBudget(replace(state.limits, queued_max_request_bytes=STRANGERS_BYTES))
        self.of_users: dict[tuple[str, int], dict[Login, None]] = {}  # by name and `created` of a user in the metadata
        self._searched = -1  # the end of the metadata at the last search for deleted users

    def dismiss_deleted_users(self) -> None:
        """End their connections. Call this before the responses of a turn leave, so that they get no more."""
        image = self.state.view.image
        if image.end == self._searched:
            return
        self._searched = image.end
        for (name, created), logins in [*self.of_users.items()]:
            user = image.security.users.get(name)
            for login in [*logins] if user is None or user.created != created else ():
                login.end("login", "the user was deleted, so its connection ends")


class Login:
    """Nothing but ApiVersions and SASL is admitted until the client is known."""

    def __init__(self, logins: Logins, connection: Connection) -> None:
        self._logins, self._connection = logins, connection
        self._settings, self._state = logins.settings, logins.state
        self.mechanisms = self._settings.mechanisms
        self._stage = _Stage.STRANGER if self._settings.contexts is None else _Stage.TLS
        self.valid_until = -_FOR_EVER  # in the scheduler's time
        self._mechanism = ""
        self._exchange: _Exchange | None = None
        self._check: PasswordCheck | None = None  # None unless a password is being checked
        self._user: tuple[str, int] | None = None  # its key in `Logins.of_users`
        self._deadline = self._state.scheduler.call_later(self._settings.login_ms / 1000, self._too_late)
        if self._settings.mechanisms:
            most = min(self._settings.request_bytes, self._state.limits.socket_request_max_bytes)
            connection.limit(logins.budget, 1, most)

    @property
    def bare(self) -> bool:
        """Whether each frame is a token without a header."""
        return self._exchange is not None and self._exchange.bare

    @property
    def _known(self) -> bool:
        return self._stage in _KNOWN

    def _advance(self, stage: _Stage) -> None:
        if self._stage not in _OVER:
            self._stage = stage

    def _admit_no_more(self) -> None:
        self._advance(_Stage.DISMISSED if self._known else _Stage.REFUSED)

    # --- The connection

    def admits(self, frame: memoryview) -> bool:
        """Whether this frame may be handled now. If not, the connection ends."""
        if self._stage in _OVER:
            self._connection.drop_frames()
            return False
        if self._exchange is not None and self._exchange.bare:
            return True
        if len(frame) < HEADER_LEAST:
            self.end("login", f"a frame of {len(frame)} bytes is not a request")
            return False
        if self._state.now < self.valid_until or (key := int.from_bytes(frame[:2])) in _BEFORE_LOGIN:
            return True
        if self._known:
            self.end("login", "the session has expired, and the client has not logged in again")
        else:
            what = APIS[key].name if key in APIS else "an unknown request"
            self.end("login", f"the client has sent {what} without a login, {self._settings.expected}")
        return False

    def refuses_frame(self, length: int) -> bool:
        """End the connection of a stranger whose frame has this impossible length. False: the client is known."""
        if not self._known:
            most = self._settings.request_bytes
            self.end("login", f"a frame of {length} bytes before the login; sasl.server.max.receive.size is {most}")
        return not self._known

    def secured(self, certificate: bytes | None) -> None:
        """Note the end of the TLS handshake. As in Kafka, a certificate gives the principal only without SASL."""
        self._advance(_Stage.STRANGER)
        if self._settings.mechanisms:
            return
        if certificate is None:
            self._admit(ANONYMOUS, _FOR_EVER)
            return
        try:
            subject, rules = subject_of(certificate), self._settings.principal_rules
        except ValueError:
            self.end("handshake", "the subject of the client's certificate is not valid DER")
            return
        if name := subject if rules is None else rules.name_of(subject):
            self._admit(f"User:{name}", _FOR_EVER)
        else:
            self.end("handshake", f"no rule for principals gives a name to the client's certificate, {subject!r}")

    def report(self, kind: RefusalKind, cause: str, user: str = "") -> None:
        """Report the first refusal of this connection, and admit nothing more."""
        if self._stage not in _OVER:
            self._admit_no_more()
            self._state.counters.unauthenticated += 1
            session = self._connection.session
            principal = session.identity.principal if self._known else f"User:{user}" if user else ""
            self._state.access_refusals.report(kind, principal, session.host, f"{self._state.view.listener}: {cause}")

    def end(self, kind: RefusalKind, cause: str) -> None:
        """Refuse the client, and close its connection at once, with all its requests."""
        self.report(kind, cause)
        self._connection.close(abort=True)
        self._connection.give_up()

    def lost(self) -> None:
        """Note the end of the transport. The requests of a known client go on."""
        self._deadline.cancel()
        if self._exchange is not None and self._exchange.bad_token:
            self.report("login", f"{self._mechanism}: {self._exchange.bad_token}")
        self._follow(None)
        if self._check is not None or not self._known:
            self._admit_no_more()
            self._connection.give_up()
        if self._check is not None:
            self._check.cancel()

    def _too_late(self) -> None:
        seconds = f"{self._settings.login_ms / 1000:g} s"
        if self._stage is not _Stage.TLS:
            self.end("login", f"the client has not logged in within {seconds}, {self._settings.expected}")
        else:
            self.end("handshake", f"the TLS handshake was not complete after {seconds}")

    def _admit(self, principal: str, until: float) -> None:
        session = self._connection.session
        session.identity = Identity(principal, session.host)
        self._advance(_Stage.KNOWN)
        self.valid_until = until
        self._deadline.cancel()
        self._connection.limit(self._state.budget, HEADER_LEAST, self._state.limits.socket_request_max_bytes)

    def _follow(self, user: tuple[str, int] | None) -> None:
        """End this connection when this user of the metadata is deleted."""
        of_users = self._logins.of_users
        if self._user is not None:
            del of_users[self._user][self]
            if not of_users[self._user]:
                del of_users[self._user]
        self._user = None if self._connection.lost else user
        if self._user is not None:
            of_users.setdefault(self._user, {})[self] = None

    # --- SASL

    def handshake(self, mechanism: str, version: int) -> ErrorCode:
        """Begin an exchange. After an error the connection closes."""
        if self._exchange is not None or (self._known and version == 0):
            self._refuse("the client has sent a SaslHandshake in the middle of a login or session")
            return ErrorCode.ILLEGAL_SASL_STATE
        if mechanism not in self.mechanisms:
            self._refuse(f"the client asks for the mechanism {mechanism[:20]!r}, {self._settings.expected}")
            return ErrorCode.UNSUPPORTED_SASL_MECHANISM
        if self._known and mechanism != self._mechanism:
            self._refuse(f"the client has logged in with {self._mechanism}, and cannot change to {mechanism}")
            return ErrorCode.ILLEGAL_SASL_STATE
        self._mechanism, self._exchange = mechanism, _Exchange(bare=version == 0)
        return ErrorCode.NONE

    async def authenticate(self, token: bytes, context: WaitingRequest) -> sasl_authenticate.SaslAuthenticateResponse:
        """Answer one token. After an error the connection closes."""
        response = sasl_authenticate.SaslAuthenticateResponse
        if (exchange := self._exchange) is None:
            self._refuse(cause := "the client has sent SaslAuthenticate without a SaslHandshake")
            return response(ErrorCode.ILLEGAL_SASL_STATE, cause)
        try:
            if exchange.bad_token:
                raise LoginFailed(exchange.bad_token)
            if self._mechanism in _SCRAMS and exchange.scram is None:
                first = read_client_first(token)
                credential = self._credential(first.user, _SCRAMS[self._mechanism])
                exchange.scram = ScramExchange(first, credential, self._logins.nonce())
                return response(error_message=None, auth_bytes=exchange.scram.challenge)
            proven = await self._prove(token, exchange.scram, context)
            if self._known and f"User:{proven.user}" != self._connection.session.identity.principal:
                raise LoginFailed("the client cannot log in again as another user")
            if self._known and proven.created != (self._user and self._user[1]):
                raise wrong_credentials("the user was deleted", proven.user)
        except LoginFailed as failure:
            if isinstance(failure, _BadToken):  # RFC 7628, section 3.2.2
                exchange.bad_token = failure.cause
                return response(error_message=None, auth_bytes=_BAD_TOKEN)
            self.report("login", f"{self._mechanism}: {failure.cause}", failure.user)
            self._state.scheduler.call_later(self._settings.failure_delay_ms / 1000, lambda: self._wake(context))
            await context.answer(object)
            self._close_soon()
            return response(ErrorCode.SASL_AUTHENTICATION_FAILED, f"Authentication failed: {failure.told}")
        lifetime_ms = min(_LONGEST_MS, min(filter(None, (proven.lifetime_ms, self._settings.reauth_ms)), default=0))
        self._exchange = None
        self._follow(None if proven.created is None else (proven.user, proven.created))
        self._admit(f"User:{proven.user}", self._state.now + lifetime_ms / 1000 if lifetime_ms else _FOR_EVER)
        return response(error_message=None, auth_bytes=proven.answer, session_lifetime_ms=lifetime_ms)

    async def _prove(self, token: bytes, scram: ScramExchange | None, context: WaitingRequest) -> _Proven:
        if scram is not None:
            return self._user_with(scram.user, scram.credential, scram.finish(token))
        if self._mechanism == "PLAIN":
            return await self._plain(*read_plain(token), context)
        assert self._settings.tokens is not None, "a listener with OAUTHBEARER has keys"
        acting, bearer = read_bearer(token)
        try:
            user, ends = self._settings.tokens.user_of(bearer)
        except LoginFailed as failure:
            raise _BadToken(failure.cause) from None
        check_acting(acting, user)
        return _Proven(user, lifetime_ms=max(1, int(min(_LONGEST_MS, self._settings.tokens.ms_until(ends)))))

    async def _plain(self, name: str, password: bytes, context: WaitingRequest) -> _Proven:
        static = self._settings.users.get(name)
        if static is not None and hmac.compare_digest(static.encode(), password):
            return _Proven(name)
        credential = self._credential(name, None)  # also for a static user, so that each failure takes the same time
        self._check = check = self._logins.check(credential, password)
        check.add_done_callback(lambda _: self._wake(context))
        await context.answer(object)
        self._check = None
        if static is not None:
            raise wrong_credentials("the password of this static user is wrong", name)
        return self._user_with(name, credential, b"" if check.result() else None)

    def _credential(self, name: str, scram: Scram | None) -> ScramCredential:
        view = self._state.view
        users = view.image.security.users
        false = false_credential(name, scram or Scram.SHA_256, users, view.cluster_id)
        return credential_of(users.get(name), scram) or false

    def _user_with(self, name: str, credential: ScramCredential, answer: bytes | None) -> _Proven:
        """Finish the login of a user of the metadata, which may have changed meanwhile. None: the proof was wrong."""
        user = self._state.view.image.security.users.get(name)
        if user is None:
            static = name in self._settings.users
            raise wrong_credentials("a static user can use only PLAIN" if static else "there is no such user", name)
        if not credential.stored_key:
            raise wrong_credentials("the user has no password for this mechanism", name)
        if answer is None or credential not in user.credentials:
            raise wrong_credentials("the password is wrong", name)
        return _Proven(name, answer, user.created)

    def _wake(self, context: WaitingRequest) -> None:
        if not context.done:
            context.answered(None)
            self._state.wake()

    def _refuse(self, cause: str) -> None:
        self.report("login", cause)
        self._close_soon()

    def _close_soon(self) -> None:
        """Close the connection after the response that the running handler returns."""
        self._state.scheduler.call_soon(self._connection.close)
