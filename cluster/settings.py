"""Keeps names of releases 0.1.0 and 0.2.0 at this path. New code imports them from where they are defined."""

from .config.settings import BrokerSettings, ClusterConfig, ClusterOptions, NodeConfig, Timing, TopicDefaults, Workload

__all__ = ["BrokerSettings", "ClusterConfig", "ClusterOptions", "NodeConfig", "Timing", "TopicDefaults", "Workload"]
