"""Reads the messages that clients send in SASL, which Kafka calls tokens. No error repeats a part of a token."""

from __future__ import annotations

import binascii
import re
from typing import NamedTuple

_NAME = r"(?:[^\0=,]|=2C|=3D)++"
_HEADER = rf"(?P<header>[ny],(?:a=(?P<acting>{_NAME}))?,)"  # RFC 5801, section 4; no channel binding
_EXTENSIONS = r"(?P<extensions>(?:,(?!p=)[A-Za-z]++=[^\0,]*+)*+)"
_FIRST = re.compile(rf"{_HEADER}(?P<bare>n=(?P<user>{_NAME}),r=(?P<nonce>[!-+\--~]++){_EXTENSIONS})")
_FINAL = re.compile(rf"(?P<signed>c=(?P<binding>[^,]*+),r=(?P<nonce>[^,]*+){_EXTENSIONS}),p=(?P<proof>[^,]*+)")
_BEARER = re.compile(rf"{_HEADER}\x01(?P<pairs>(?:[A-Za-z]++=[^\x01]*+\x01)*+)\x01")


class LoginFailed(Exception):
    """`cause` is for the operator, and `told` for the client. `user` is the name that the client has given."""

    def __init__(self, cause: str, user: str = "", told: str = "") -> None:
        super().__init__(cause)
        self.cause, self.user, self.told = cause, user, told or cause


def wrong_credentials(cause: str, user: str) -> LoginFailed:
    """The client must not learn whether the user exists."""
    return LoginFailed(cause, user, "Invalid username or password")


def read_plain(token: bytes) -> tuple[str, bytes]:
    """Return the user and the password (RFC 4616)."""
    parts = _text(token).split("\0", 3)
    if len(parts) != 3 or not all(parts[1:]):
        raise LoginFailed("the message of PLAIN is not valid, expected a user name and a password")
    acting, user, password = parts
    check_acting(acting, user)
    return user, password.encode()


class ClientFirst(NamedTuple):
    """The first message of SCRAM (RFC 5802, section 7)."""

    header: str
    bare: str
    user: str
    nonce: str


class ClientFinal(NamedTuple):
    """The second one."""

    signed: str  # all but the proof
    binding: bytes
    nonce: str
    proof: bytes


def read_client_first(token: bytes) -> ClientFirst:
    found = _FIRST.fullmatch(_text(token))
    if found is None:
        raise LoginFailed("the first message of SCRAM is not valid, or it asks for channel binding")
    user = _unescaped(found["user"])
    check_acting(_unescaped(found["acting"] or ""), user)
    if "tokenauth=true" in found["extensions"].lower().split(","):
        raise LoginFailed("there are no delegation tokens")
    return ClientFirst(found["header"], found["bare"], user, found["nonce"])


def read_client_final(token: bytes) -> ClientFinal:
    found = _FINAL.fullmatch(_text(token))
    try:
        if found is not None:
            binding, proof = (binascii.a2b_base64(found[part], strict_mode=True) for part in ("binding", "proof"))
            return ClientFinal(found["signed"], binding, found["nonce"], proof)
    except ValueError:
        pass
    raise LoginFailed("the final message of SCRAM is not valid")


def read_bearer(token: bytes) -> tuple[str, str]:
    """Return the user that the client wants to act as, or an empty text, and its access token (RFC 7628)."""
    found = _BEARER.fullmatch(_text(token))
    pairs = dict(pair.partition("=")[::2] for pair in found["pairs"].split("\x01")) if found else {}
    scheme, _, credential = pairs.get("auth", "").partition(" ")
    if found is None or scheme.lower() != "bearer":
        raise LoginFailed("the message of OAUTHBEARER is not valid, expected auth=Bearer with a token")
    return _unescaped(found["acting"] or ""), credential.strip()


def check_acting(acting: str, user: str) -> None:
    if acting and acting != user:
        raise LoginFailed("the client wants to act as another user: leave out the authorization id", user)


def _text(token: bytes) -> str:
    try:
        return token.decode()
    except UnicodeDecodeError:
        raise LoginFailed("the message is not text in UTF-8") from None


def _unescaped(name: str) -> str:
    return name.replace("=2C", ",").replace("=3D", "=")
