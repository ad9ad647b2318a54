"""Tells before a record is written whether the retention of its topic has passed already."""

from collections.abc import Mapping

from ..transport.clock import wall_ns


def is_expired(timestamp: int, configs: Mapping[str, str]) -> bool:
    """`configs` has the effective configs of the topic. It is empty if the user may not see them."""
    deletes = "delete" in configs.get("cleanup.policy", "") and configs.get("message.timestamp.type") == "CreateTime"
    return deletes and 0 <= int(configs["retention.ms"]) < wall_ns() // 1_000_000 - timestamp
