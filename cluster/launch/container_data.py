"""Keeps names at their earlier path. New code imports them from where they are defined."""

from ..container.container_data import (
    IMAGE_ROOT,
    PROPERTY_FILES,
    REGISTRY,
    VOLUMES,
    container_service,
    install_secrets,
    mounted_properties,
    mounted_volume,
    name_cluster,
    prepare_broker,
    refuse_kafka_data,
)

__all__ = [
    "IMAGE_ROOT",
    "PROPERTY_FILES",
    "REGISTRY",
    "VOLUMES",
    "container_service",
    "install_secrets",
    "mounted_properties",
    "mounted_volume",
    "name_cluster",
    "prepare_broker",
    "refuse_kafka_data",
]
