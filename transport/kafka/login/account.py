"""The client's side of a login with a password, for the scripts of a container and for the simulator's clients."""

from __future__ import annotations

import hashlib
import hmac
import re
from base64 import b64decode, b64encode
from collections.abc import Generator
from typing import NamedTuple

from ....actors.messages.security import Scram
from ....actors.metadata.scram_keys import ITERATIONS, credential_of_salted
from .tokens import LoginFailed


class Account(NamedTuple):
    """A user, and its way to log in: PLAIN or a mechanism of SCRAM."""

    mechanism: str
    user: str
    password: str

    def __repr__(self) -> str:
        return f"Account({self.mechanism}, {self.user!r})"

    def tokens(self, nonce: str) -> Generator[bytes | None, bytes, None]:
        """Yield each token, and take the broker's answer. None: the login is complete. Raises LoginFailed."""
        if self.mechanism == "PLAIN":
            yield f"\0{self.user}\0{self.password}".encode()
        else:
            yield from self._scram(nonce)
        yield None

    def _scram(self, nonce: str) -> Generator[bytes, bytes, None]:
        """RFC 5802, section 3."""
        [scram] = (each for each in Scram if each.mechanism == self.mechanism)
        first = f"n={self.user.replace('=', '=3D').replace(',', '=2C')},r={nonce}".encode()
        challenge = yield b"n,," + first
        found = re.match(rb"r=([^,]+),s=((?:[\w+/=]{4})+),i=([0-9]{1,5})(,|$)", challenge)
        if found is None or not found[1][:-1].startswith(nonce.encode()) or int(found[3]) not in ITERATIONS:
            raise LoginFailed("The broker's first message of SCRAM is not valid.")
        salt, iterations = b64decode(found[2] + b"==="), int(found[3])
        salted = hashlib.pbkdf2_hmac(scram.digest, self.password.encode(), salt, iterations)
        keys, final = credential_of_salted(scram, salted, salt, iterations), b"c=biws,r=" + found[1]
        message = b",".join((first, challenge, final))
        pair = hmac.digest(salted, b"Client Key", scram.digest), hmac.digest(keys.stored_key, message, scram.digest)
        answer = yield final + b",p=" + b64encode(bytes(a ^ b for a, b in zip(*pair, strict=True)))
        if not hmac.compare_digest(answer, b"v=" + b64encode(hmac.digest(keys.server_key, message, scram.digest))):
            raise LoginFailed("The broker has not proved that it knows the password.")
