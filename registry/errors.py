"""The errors of Confluent's REST API. Clients match their codes, and some match phrases such as "not found"."""

from __future__ import annotations

from enum import IntEnum


class Code(IntEnum):
    """An `error_code`. Its first three digits are the HTTP status."""

    BAD_REQUEST = 400
    NO_SUCH_PATH = 404
    WRONG_METHOD = 405
    INCOMPATIBLE = 409
    UNAVAILABLE = 503
    UNAUTHORIZED = 40101
    FORBIDDEN = 40301
    SUBJECT_NOT_FOUND = 40401
    VERSION_NOT_FOUND = 40402
    SCHEMA_NOT_FOUND = 40403
    SUBJECT_SOFT_DELETED = 40404
    SUBJECT_NOT_SOFT_DELETED = 40405
    VERSION_SOFT_DELETED = 40406
    VERSION_NOT_SOFT_DELETED = 40407
    NO_SUBJECT_CONFIG = 40408
    NO_SUBJECT_MODE = 40409
    INCOMPATIBLE_SCHEMA = 40901
    INVALID_SCHEMA = 42201
    INVALID_VERSION = 42202
    INVALID_LEVEL = 42203
    INVALID_MODE = 42204
    NOT_PERMITTED = 42205
    STILL_REFERENCED = 42206
    INVALID_SUBJECT = 42208
    INVALID_RULES = 42210
    CONTEXT_NOT_EMPTY = 42211
    STORE_FAILED = 50001
    TIMEOUT = 50002


class RegistryError(Exception):
    """A refused request."""

    def __init__(self, code: Code, sentence: str) -> None:
        super().__init__(sentence)
        self.code = code

    @property
    def status(self) -> int:
        return int(str(self.code.value)[:3])
