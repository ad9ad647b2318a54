"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.kafka_environment import FIRST_IDS, SECRETS, Service, read_service

__all__ = ["FIRST_IDS", "SECRETS", "Service", "read_service"]
