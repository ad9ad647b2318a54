"""Holds all ACLs, so that those of one resource and principal are found without a search."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator

from ..messages.acls import EVERY_USER, WILDCARD, Acl, AclFilter, Pattern, ResourceType

ByPrincipal = dict[str, dict[Acl, None]]


class AclIndex:
    """A set of ACLs. `changes` rises with each change, for those who remember decisions."""

    def __init__(self) -> None:
        self.changes = 0
        self._count = 0
        self._resources: dict[tuple[ResourceType, Pattern, str], ByPrincipal] = {}
        self._principals: ByPrincipal = {}
        self._prefix_lengths: Counter[int] = Counter()

    def __len__(self) -> int:
        return self._count

    def __iter__(self) -> Iterator[Acl]:
        return (acl for acls in self._principals.values() for acl in acls)

    def __contains__(self, acl: object) -> bool:
        return isinstance(acl, Acl) and acl in self._principals.get(acl.principal, ())

    def add(self, acl: Acl) -> None:
        """Add an ACL that is not in the set."""
        of_resource = self._resources.setdefault((acl.resource_type, acl.pattern, acl.name), {})
        for index in (of_resource, self._principals):
            index.setdefault(acl.principal, {})[acl] = None
        self._counted(acl, 1)

    def remove(self, acl: Acl) -> None:
        """Remove an ACL that is in the set."""
        resource = (acl.resource_type, acl.pattern, acl.name)
        for index in (self._resources[resource], self._principals):
            del index[acl.principal][acl]
            if not index[acl.principal]:
                del index[acl.principal]
        if not self._resources[resource]:
            del self._resources[resource]
        self._counted(acl, -1)

    def of_resource(self, kind: ResourceType, name: str) -> list[ByPrincipal]:
        """Return the ACLs of each pattern that applies to this resource."""
        patterns = [(kind, Pattern.LITERAL, name), (kind, Pattern.LITERAL, WILDCARD)]
        patterns += [(kind, Pattern.PREFIXED, name[:size]) for size in self._prefix_lengths if size <= len(name)]
        return [self._resources[pattern] for pattern in patterns if pattern in self._resources]

    def of_principal(self, principal: str) -> list[Acl]:
        """Return the ACLs that apply to this principal."""
        return [*self._principals.get(principal, ()), *self._principals.get(EVERY_USER, ())]

    def matching(self, wanted: AclFilter) -> list[Acl]:
        """Return the ACLs that a filter selects, sorted."""
        return sorted({acl for acls in self._candidates(wanted) for acl in acls if wanted.matches(acl)})

    def searched_for(self, wanted: AclFilter) -> int:
        """Return the number of ACLs that `matching` compares with this filter."""
        return sum(map(len, self._candidates(wanted)))

    def _candidates(self, wanted: AclFilter) -> list[Collection[Acl]]:
        places = [self._principals]
        if wanted.name is not None and wanted.resource_type is not ResourceType.ANY:
            places = self.of_resource(wanted.resource_type, wanted.name)
        elif wanted.principal is None:
            return [self]
        if wanted.principal is not None:
            return [place.get(wanted.principal, ()) for place in places]
        return [acls for place in places for acls in place.values()]

    def _counted(self, acl: Acl, change: int) -> None:
        self.changes += 1
        self._count += change
        if acl.pattern is Pattern.PREFIXED:
            self._prefix_lengths[len(acl.name)] += change
            if not self._prefix_lengths[len(acl.name)]:
                del self._prefix_lengths[len(acl.name)]
