"""The state that handlers keep about the client of one connection, from one request to the next."""

from __future__ import annotations

from typing import TYPE_CHECKING, Protocol

from ...actors.errors import ErrorCode
from ...actors.metadata.authorizer import ANONYMOUS, Identity
from .omitted_partitions import OmittedPartitions

if TYPE_CHECKING:
    from .messages.sasl_authenticate import SaslAuthenticateResponse


class WaitingRequest(Protocol):
    """The part of a `RequestContext` with which a login waits."""

    done: bool

    async def answer(self, kind: type[object]) -> object: ...

    def answered(self, answer: object) -> None: ...


class SessionLogin(Protocol):
    """The part of `login.Login` that connections and handlers use."""

    mechanisms: tuple[str, ...]
    valid_until: float

    @property
    def bare(self) -> bool: ...

    def admits(self, frame: memoryview) -> bool: ...

    def refuses_frame(self, length: int) -> bool: ...

    def lost(self) -> None: ...

    def handshake(self, mechanism: str, version: int) -> ErrorCode: ...

    async def authenticate(self, token: bytes, context: WaitingRequest) -> SaslAuthenticateResponse: ...


class ClientSession:
    """One client on one connection. Actors answer to `route`. `host` is empty if the client's address is unknown."""

    __slots__ = ("busy_s", "host", "identity", "library", "login", "omitted", "port", "route")

    def __init__(self, route: str, host: str = "", port: int = 0) -> None:
        self.route = route
        self.host = host
        self.port = port
        self.identity = Identity(ANONYMOUS, host)  # a login or a certificate changes it
        self.login: SessionLogin | None = None  # None: the listener has neither TLS nor SASL
        self.library = ""  # known only if the cluster logs requests
        self.busy_s = 0.0  # the time of its steps that no quota has counted yet
        self.omitted = OmittedPartitions()
