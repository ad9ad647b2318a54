"""Keeps names of release 0.1.0 at this path. New code imports them from where they are defined."""

from .messages.group_admin import GroupDescription as GroupPicture
from .messages.group_admin import GroupListing
from .messages.group_admin import MemberDescription as MemberPicture

__all__ = ["GroupListing", "GroupPicture", "MemberPicture"]
