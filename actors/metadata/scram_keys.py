"""Derives the keys of SCRAM from a password (RFC 5802, section 3).

The password is not normalised, because Kafka's clients do not normalise it either.
"""

from __future__ import annotations

import hashlib
import hmac

from ..messages.security import Scram, ScramCredential

ITERATIONS = range(4_096, 16_384 + 1)  # the numbers that Kafka accepts


def credential_of_password(scram: Scram, password: bytes, salt: bytes, iterations: int) -> ScramCredential:
    """Return the credential for a password. This takes some milliseconds."""
    salted = hashlib.pbkdf2_hmac(scram.digest, password, salt, iterations)
    return credential_of_salted(scram, salted, salt, iterations)


def credential_of_salted(scram: Scram, salted_password: bytes, salt: bytes, iterations: int) -> ScramCredential:
    """Return the credential for a salted password, which Kafka's admin clients send."""
    client_key = hmac.digest(salted_password, b"Client Key", scram.digest)
    server_key = hmac.digest(salted_password, b"Server Key", scram.digest)
    return ScramCredential(scram, iterations, salt, hashlib.new(scram.digest, client_key).digest(), server_key)
