"""Keeps names of release 0.1.0 at this path. New code imports them from where they are defined."""

from .fetch_buffer import ConsumerRecord, TopicPartition

__all__ = ["ConsumerRecord", "TopicPartition"]
