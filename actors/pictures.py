"""Keeps names of release 0.1.0 at this path. New code imports them from where they are defined."""

from .messages.describe_cluster import BrokerDescription as BrokerPicture
from .messages.describe_cluster import Described
from .messages.describe_cluster import PartitionDescription as PartitionPicture
from .messages.describe_cluster import TopicDescription as TopicPicture

__all__ = ["BrokerPicture", "Described", "PartitionPicture", "TopicPicture"]
