"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.registry_environment import PREFIX, SERVERS, RegistrySettings, read_registry

__all__ = ["PREFIX", "SERVERS", "RegistrySettings", "read_registry"]
