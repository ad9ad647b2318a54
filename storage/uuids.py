"""Converts UUIDs to Kafka's text form: 16 bytes as URL-safe base64 without padding, 22 characters."""

from __future__ import annotations

from base64 import urlsafe_b64decode, urlsafe_b64encode

from .disk.interface import Buffer


def format_uuid(raw: Buffer) -> str:
    """Return the text for these 16 bytes."""
    return urlsafe_b64encode(raw).decode().rstrip("=")


def parse_uuid(text: str) -> bytes:
    """Return the 16 bytes of such a text. Raises binascii.Error if it is not base64."""
    return urlsafe_b64decode(f"{text}==")
