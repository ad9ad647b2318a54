"""Checks the signed tokens of OAUTHBEARER against the keys in a JWKS file. Only this module needs PyJWT."""

from __future__ import annotations

import json
import math
from contextlib import suppress
from typing import Any, NamedTuple

import jwt

from ...changing_files import Reloaded, UnusableFile
from ...clock import wall_ns
from .tokens import LoginFailed

MIN_RSA_BITS = 2048  # RFC 7518, section 3.3

_ALGORITHMS = {  # by type of key. A token cannot choose one with a shared secret, or none.
    "RSA": ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    "EC": ("ES256", "ES384", "ES512"),
    "OKP": ("EdDSA",),
}


class SigningKey(NamedTuple):
    id: object  # None: the file gives none
    algorithms: tuple[str, ...]
    key: Any


def signing_keys(text: str, path: str) -> list[SigningKey]:
    """Return the public keys for signatures in the text of a JWKS file. Raises UnusableFile."""
    try:
        keys = [key for each in json.loads(text)["keys"] if (key := _signing_key(each))]
    except (ValueError, LookupError, TypeError, RecursionError):
        raise UnusableFile(f'{path} is not a JWKS file, expected JSON with valid "keys"') from None
    if not keys:
        raise UnusableFile(f"{path} has no public key for signatures with RSA from {MIN_RSA_BITS} bits, EC or EdDSA")
    return keys


def _signing_key(given: Any) -> SigningKey | None:  # noqa: ANN401  # any JSON
    """None: the key is for something else, weak or not understood. Such a key is ignored (RFC 7517, section 5)."""
    with suppress(jwt.PyJWTError, ValueError, LookupError, TypeError, AttributeError):
        algorithms = tuple(name for name in _ALGORITHMS[given["kty"]] if given.get("alg", name) == name)
        verifies = given.get("use", "sig") == "sig" and "verify" in given.get("key_ops", ["verify"])
        if algorithms and verifies and "d" not in given:
            key = jwt.PyJWK(given).key
            if given["kty"] != "RSA" or key.key_size >= MIN_RSA_BITS:
                return SigningKey(given.get("kid"), algorithms, key)
    return None


class TokenCheck(NamedTuple):
    """The conditions for a token. Without an audience or an issuer, any is accepted."""

    keys: Reloaded[list[SigningKey]]
    audience: tuple[str, ...]
    issuer: str | None
    skew_s: int
    subject_claim: str

    def user_of(self, token: str) -> tuple[str, float]:
        """Return the user of a valid token, and when it ends, in seconds since 1970. Raises LoginFailed."""
        try:
            claims = self._claims(token)
            if any(type(claims.get(name, 0)) not in (int, float) for name in ("exp", "iat", "nbf")):
                raise LoginFailed("the claims `exp`, `iat` and `nbf` of the token must be numbers")
            ends = float(claims["exp"])
        except jwt.MissingRequiredClaimError as error:
            raise LoginFailed(f"the token has no claim `{error.claim}`") from None
        except (jwt.PyJWTError, ValueError, TypeError, OverflowError, RecursionError) as error:
            causes: dict[type, str] = {
                jwt.ExpiredSignatureError: "the token has expired",
                jwt.ImmatureSignatureError: "the token is not valid yet: compare the clocks",
                jwt.InvalidSignatureError: "the signature of the token is wrong",
                jwt.InvalidAudienceError: f"the token is for another audience than {' or '.join(self.audience)}",
                jwt.InvalidIssuerError: f"the token is from another issuer than {self.issuer}",
            }
            raise LoginFailed(causes.get(type(error), "the token is not a valid JWT")) from None
        user = claims[self.subject_claim]
        if not isinstance(user, str) or not user.strip() or not user.isprintable() or not math.isfinite(ends):
            raise LoginFailed(f"the claim `{self.subject_claim}` or `exp` of the token is not valid")
        return user, ends

    def ms_until(self, ends: float) -> float:
        """Return the time that a token has left, by the clock that judged it. A fault may shift that of the node."""
        return ends * 1000 - wall_ns() / 1e6

    def _claims(self, token: str) -> dict[str, Any]:
        header = jwt.get_unverified_header(token)
        named, algorithm = header.get("kid"), header.get("alg")
        keys = [
            key for key in self.keys.current() if algorithm in key.algorithms and (not named or key.id in (named, None))
        ]
        if not keys:
            unsigned = algorithm == "none"
            raise LoginFailed(
                "the token is not signed" if unsigned else "no key in the JWKS file has the token's `kid` and `alg`"
            )
        for key in keys[:-1]:
            with suppress(jwt.InvalidSignatureError, jwt.InvalidKeyError):
                return self._decoded(token, key)
        return self._decoded(token, keys[-1])

    def _decoded(self, token: str, key: SigningKey) -> dict[str, Any]:
        return jwt.decode(
            token,
            key.key,
            key.algorithms,
            options={"require": ["exp", "iat", self.subject_claim], "verify_aud": bool(self.audience)},
            audience=self.audience or None,
            issuer=self.issuer,
            leeway=self.skew_s,
        )
