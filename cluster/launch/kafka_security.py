"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.kafka_security import BITNAMI_FOLDERS, JAAS_OPTION, SECRETS, Locate, SecuritySettings

__all__ = ["BITNAMI_FOLDERS", "JAAS_OPTION", "SECRETS", "Locate", "SecuritySettings"]
