"""Keeps names of release 0.1.0 at this path. New code imports them from where they are defined."""

from .delivery import FailedRecord, RecordMetadata, SendFuture

__all__ = ["FailedRecord", "RecordMetadata", "SendFuture"]
