"""The part of the metadata image that has users, ACLs and quotas."""

from __future__ import annotations

from ..messages.security import QuotaEntity
from .acl_index import AclIndex
from .records import AclsChanged, QuotaChanged, SecurityRecord, UserChanged, UserDeleted


class SecurityImage:
    """All code may read it, but only `apply` changes it."""

    def __init__(self) -> None:
        self.users: dict[str, UserChanged] = {}  # the last record of each user
        self.keys: dict[str, str] = {}  # the name of a user, by each of its public CURVE keys
        self.acls = AclIndex()
        self.quotas: dict[QuotaEntity, dict[str, float]] = {}

    def apply(self, record: SecurityRecord) -> None:
        """Apply a record. Each record fits each state."""
        match record:
            case UserChanged(name=name, keys=keys):
                self._forget(name)
                self.users[name] = record
                self.keys.update(dict.fromkeys(keys, name))
            case UserDeleted(name=name):
                self._forget(name)
            case AclsChanged(added=added, removed=removed):
                for acl in removed:
                    if acl in self.acls:
                        self.acls.remove(acl)
                for acl in added:
                    if acl not in self.acls:
                        self.acls.add(acl)
            case QuotaChanged(entity=entity, limits=limits) if limits:
                self.quotas[entity] = limits
            case QuotaChanged(entity=entity):
                self.quotas.pop(entity, None)

    def as_records(self) -> list[SecurityRecord]:
        """Return records that give this state, in a fixed order, for a snapshot."""
        entities = sorted(self.quotas, key=lambda entity: entity.order)
        return [
            *(self.users[name] for name in sorted(self.users)),
            *([AclsChanged(sorted(self.acls))] if self.acls else []),
            *(QuotaChanged(entity, self.quotas[entity]) for entity in entities),
        ]

    def _forget(self, name: str) -> None:
        user = self.users.pop(name, None)
        for key in () if user is None else user.keys:
            del self.keys[key]
