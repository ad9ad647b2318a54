"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.kafka_variables import (
    BITNAMI,
    CLUSTER_IDS,
    CREATE_TOPICS,
    SEPARATOR,
    Setting,
    Settings,
    config_name,
    dotted,
    items,
    read_settings,
    refuse_security,
    whole,
)

__all__ = [
    "BITNAMI",
    "CLUSTER_IDS",
    "CREATE_TOPICS",
    "SEPARATOR",
    "Setting",
    "Settings",
    "config_name",
    "dotted",
    "items",
    "read_settings",
    "refuse_security",
    "whole",
]
