"""The error for bytes that are not a valid record batch."""

from typing import Literal

InvalidCode = Literal[
    "too_short", "bad_length", "bad_magic", "bad_count", "bad_crc", "control", "too_large", "malformed"
]


class InvalidBatch(ValueError):
    """These bytes are not a valid batch. The message says what was expected and what was found."""

    def __init__(self, code: InvalidCode, sentence: str) -> None:
        super().__init__(sentence)
        self.code: InvalidCode = code
