"""Checks passwords against the SCRAM keys of users, without telling by answers or by time which users exist."""

from __future__ import annotations

import asyncio
import hashlib
import hmac
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from operator import attrgetter

from ..actors.messages.security import Scram, ScramCredential
from ..actors.metadata.records import UserChanged
from ..actors.metadata.scram_keys import ITERATIONS, credential_of_password


def credential_of(user: UserChanged | None, scram: Scram | None = None) -> ScramCredential | None:
    """Return the user's credential for this mechanism, or without one for any. None: there is no such credential."""
    return next((each for each in (user.credentials if user else ()) if scram in (None, each.scram)), None)


def false_credential(name: str, scram: Scram, users: Mapping[str, UserChanged], seed: str) -> ScramCredential:
    """Return a credential that no password fits, and that looks like those of `users`. `seed` must be the same on all
    nodes. The salt also depends on a key of the oldest user, so that no other user can compute it.
    """
    oldest_first = sorted(users.values(), key=attrgetter("created"))
    model = next(filter(None, (credential_of(user, scram) for user in oldest_first)), None)
    iterations, size = (ITERATIONS[0], 24) if model is None else (model.iterations, len(model.salt))
    secret = b"" if model is None else model.server_key
    salt = hashlib.shake_256(secret + f"{seed}\0{scram}\0{name}".encode()).digest(size)
    return ScramCredential(scram, iterations, salt, b"", b"")


class PasswordChecks:
    """A check takes milliseconds, so it runs in a thread. With only one, guessing takes at most one processor."""

    def __init__(self) -> None:
        self._thread = ThreadPoolExecutor(1, thread_name_prefix="password")

    def check(self, credential: ScramCredential, password: bytes) -> asyncio.Future[bool]:
        """Return whether the password fits. Call this on an event loop, and cancel the result if the client leaves."""
        return asyncio.wrap_future(self._thread.submit(password_fits, credential, password))

    def close(self) -> None:
        self._thread.shutdown(wait=False, cancel_futures=True)


def password_fits(credential: ScramCredential, password: bytes) -> bool:
    """Do the work of a check."""
    derived = credential_of_password(credential.scram, password, credential.salt, credential.iterations)
    return hmac.compare_digest(derived.stored_key, credential.stored_key)
