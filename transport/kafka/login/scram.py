"""The server's side of one exchange of SCRAM (RFC 5802, section 3)."""

from __future__ import annotations

import hashlib
import hmac
from base64 import b64encode

from ....actors.messages.security import ScramCredential
from .tokens import ClientFirst, LoginFailed, read_client_final


class ScramExchange:
    """Send `challenge`, and pass the client's answer to `finish`. `nonce` is the random part of the server."""

    def __init__(self, first: ClientFirst, credential: ScramCredential, nonce: str) -> None:
        self.user, self.credential = first.user, credential
        self._first, self._nonce = first, first.nonce + nonce
        self.challenge = f"r={self._nonce},s={b64encode(credential.salt).decode()},i={credential.iterations}".encode()

    def finish(self, token: bytes) -> bytes | None:
        """Return the server's last message, or None if the proof is wrong. Raises LoginFailed."""
        final, digest = read_client_final(token), self.credential.scram.digest
        # librdkafka before 2.6.1 puts its own nonce in front a second time.
        if not final.nonce.endswith(self._nonce) or final.binding != self._first.header.encode():
            raise LoginFailed("the final message of SCRAM belongs to another exchange", self.user)
        message = b",".join((self._first.bare.encode(), self.challenge, final.signed.encode()))
        signature = hmac.digest(self.credential.stored_key, message, digest)
        if len(final.proof) != len(signature):
            return None
        client_key = bytes(one ^ other for one, other in zip(final.proof, signature, strict=True))
        if not hmac.compare_digest(hashlib.new(digest, client_key).digest(), self.credential.stored_key):
            return None
        return b"v=" + b64encode(hmac.digest(self.credential.server_key, message, digest))
