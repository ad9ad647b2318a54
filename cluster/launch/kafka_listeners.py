"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.kafka_listeners import PLAINTEXT, PROTOCOLS, inter_broker_name, read_listeners

__all__ = ["PLAINTEXT", "PROTOCOLS", "inter_broker_name", "read_listeners"]
