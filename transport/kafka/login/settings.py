"""The settings of a listener with TLS or SASL, and the limits for clients that are not known yet."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING

import msgspec

from ..limits import MIB

if TYPE_CHECKING:
    from ssl import SSLContext

    from ...changing_files import Reloaded
    from .bearer import TokenCheck
    from .principal_rules import PrincipalRules

STRANGERS_BYTES = 32 * MIB
"""Replaces `queued_max_request_bytes` for the clients of a listener that have not logged in. They have a budget of
their own, so that they cannot make other clients wait for memory.
"""


class LoginSettings(msgspec.Struct, frozen=True):
    """A listener has TLS if it has `contexts`, and SASL if it has `mechanisms`."""

    contexts: Reloaded[SSLContext] | None = None
    principal_rules: PrincipalRules | None = None  # None: the subject of a certificate is the name of its user
    mechanisms: tuple[str, ...] = ()
    users: Mapping[str, str] = {}  # passwords for PLAIN; they hide users of the metadata with the same names
    tokens: TokenCheck | None = None  # None unless OAUTHBEARER is among the mechanisms
    reauth_ms: int = 0  # 0: a login lasts until its token expires, or for ever
    failure_delay_ms: int = 100

    login_ms: int = 10_000
    """The time from the start of a connection to the end of its handshake and its login."""

    request_bytes: int = 512 << 10
    """The largest request before the login: Kafka's `sasl.server.max.receive.size`."""

    def __repr__(self) -> str:
        return f"LoginSettings({self.protocol})"  # without the passwords

    @property
    def protocol(self) -> str:
        return ("SASL_" if self.mechanisms else "") + ("PLAINTEXT" if self.contexts is None else "SSL")

    @property
    def expected(self) -> str:
        """The end of a sentence about a client with the wrong protocol."""
        mechanisms = f" with {' or '.join(self.mechanisms)}" if self.mechanisms else ""
        return f"expected security.protocol={self.protocol}{mechanisms}"
