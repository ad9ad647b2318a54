"""Keeps names of release 0.1.0 at this path. New code imports them from where they are defined."""

from .messages.groups import TopicPartitions

__all__ = ["TopicPartitions"]
