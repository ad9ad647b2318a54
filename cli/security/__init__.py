"""The commands `user`, `acl` and `quota`."""

from ..common.arguments import Commands
from . import acls, quotas, users


def register(commands: Commands) -> None:
    for family in (users, acls, quotas):
        family.register(commands)
