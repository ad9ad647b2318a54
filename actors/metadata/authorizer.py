"""Decides whether a client may do something, by the rules of Kafka's StandardAuthorizer.

    1. A super user may do everything.
    2. An ACL that denies wins over every ACL that allows.
    3. READ, WRITE, DELETE and ALTER allow DESCRIBE too, and ALTER_CONFIGS allows DESCRIBE_CONFIGS. A denial implies
       nothing.
    4. If no ACL of any principal applies to the resource, `allow.everyone.if.no.acl.found` decides.

`decide` is the only function that knows these rules. The gates of Kafka requests and of native messages both ask the
`Authorizer` of their node's metadata image, which remembers decisions until an ACL changes.
"""

from __future__ import annotations

from collections.abc import Mapping
from ipaddress import ip_address, ip_network
from typing import NamedTuple

from ..messages.acls import (
    EVERY_USER,
    WILDCARD,
    Acl,
    Operation,
    Pattern,
    Permission,
    ResourceType,
    resource_in_words,
)
from .acl_index import AclIndex

AUTHORIZER = "authorizer.class.name"
SUPER_USERS = "super.users"
ALLOW_EVERYONE = "allow.everyone.if.no.acl.found"
STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

NO_AUTHORIZER = f"The cluster has no authorizer, so every client may do everything: set {AUTHORIZER}, or secure = true."

ANONYMOUS = "User:ANONYMOUS"  # the principal of a client that has neither logged in nor shown a certificate

REMEMBERED = 50_000  # decisions; then all are forgotten
_REMEMBERED_CHARS = 255  # of a name: clients choose the names, and long ones would fill the memory

_IMPLIED_BY = {
    Operation.DESCRIBE: (Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER),
    Operation.DESCRIBE_CONFIGS: (Operation.ALTER_CONFIGS,),
}


class Identity(NamedTuple):
    """A client as ACLs see it: its principal, and the IP address that it connects from."""

    principal: str
    host: str


class Policy(NamedTuple):
    """The broker configs of the authorizer."""

    super_users: frozenset[str] = frozenset()
    allow_everyone: bool = False


class Decision(NamedTuple):
    allowed: bool
    acl: Acl | None = None  # the ACL that has decided; None: the policy has, or the lack of an ACL


def policy_of(configs: Mapping[str, str]) -> Policy | None:
    """Return the policy in these broker configs, or None if they have no authorizer."""
    if not configs.get(AUTHORIZER):
        return None
    super_users = frozenset(filter(None, map(str.strip, configs.get(SUPER_USERS, "").split(";"))))
    return Policy(super_users, configs.get(ALLOW_EVERYONE) == "true")


def decide(
    acls: AclIndex, policy: Policy, client: Identity, operation: Operation, kind: ResourceType, name: str
) -> Decision:
    """Decide whether the client may do this operation on this resource."""
    if client.principal in policy.super_users:
        return Decision(True)
    places = acls.of_resource(kind, name)
    if not places:
        return Decision(policy.allow_everyone)
    own = (acl for place in places for principal in (client.principal, EVERY_USER) for acl in place.get(principal, ()))
    deciding = [acl for acl in own if _covers(acl, operation) and _is_at(acl, client.host)]
    first = min(deciding, key=lambda acl: (acl.permission, acl), default=None)  # DENY is the lower number
    return Decision(first is not None and first.permission is Permission.ALLOW, first)


def _covers(acl: Acl, operation: Operation) -> bool:
    implied = acl.permission is Permission.ALLOW and acl.operation in _IMPLIED_BY.get(operation, ())
    return implied or acl.operation in (operation, Operation.ALL)


def _is_at(acl: Acl, host: str) -> bool:
    if acl.host in (WILDCARD, host):
        return True
    try:  # the ACL may have a network, and Java writes 0:0:0:0:0:0:0:1 for ::1
        return (":" in host or "/" in acl.host) and ip_address(host) in ip_network(acl.host, strict=False)
    except ValueError:
        return False


class Authorizer:
    """Answers the questions of the gates about the ACLs of one image."""

    def __init__(self, acls: AclIndex, policy: Policy) -> None:
        self.policy = policy
        self._acls = acls
        self._changes = acls.changes
        self._decided: dict[tuple[Identity, Operation, ResourceType, str], bool] = {}

    def allows(self, client: Identity, operation: Operation, kind: ResourceType, name: str) -> bool:
        """Whether the client may do this operation on this resource. The cluster has the name `CLUSTER`."""
        if self._changes != self._acls.changes or len(self._decided) >= REMEMBERED:
            self._changes, self._decided = self._acls.changes, {}
        question = (client, operation, kind, name)
        allowed = self._decided.get(question)
        if allowed is None:
            allowed = decide(self._acls, self.policy, *question).allowed
            if len(name) <= _REMEMBERED_CHARS:
                self._decided[question] = allowed
        return allowed

    def allows_some(self, client: Identity, operation: Operation, kind: ResourceType) -> bool:
        """Whether the client may do this on at least one resource of this type, as a producer needs for its id."""
        unused = "\0"  # no ACL has this character in its name, so only wildcards and shorter prefixes apply
        allowing = (
            acl.name + unused if acl.pattern is Pattern.PREFIXED else acl.name
            for acl in self._acls.of_principal(client.principal)
            if acl.resource_type is kind and acl.permission is Permission.ALLOW
        )
        return self.allows(client, operation, kind, unused) or any(
            self.allows(client, operation, kind, name) for name in allowing if name != WILDCARD
        )

    def explain(self, client: Identity, operation: Operation, kind: ResourceType, name: str) -> str:
        """Return the decision and its reason in one sentence, without a full stop. It may name ACLs, so it is for
        administrators, and not for the client.
        """
        allowed, acl = decide(self._acls, self.policy, client, operation, kind, name)
        if acl is not None:
            why = f'the ACL "{acl}" says so'
        elif client.principal in self.policy.super_users:
            why = "it is a super user"
        elif allowed:
            why = f"the resource has no ACL, and {ALLOW_EVERYONE} is true"
        else:
            why = f"no ACL allows it{self._nearest(client, operation, kind, name)}"
        action = f"{operation.name} {resource_in_words(kind, name)}"
        return f"{client.principal} at {client.host} {'may' if allowed else 'may not'} {action}: {why}"

    def _nearest(self, client: Identity, operation: Operation, kind: ResourceType, name: str) -> str:
        """Name an ACL of this principal and resource that nearly allows the operation."""
        places = self._acls.of_resource(kind, name)
        own = (acl for place in places for acl in place.get(client.principal, ()))
        allowing = [acl for acl in own if acl.permission is Permission.ALLOW]
        nearest = min(allowing, key=lambda acl: (not _covers(acl, operation), acl), default=None)
        return "" if nearest is None else f'; the nearest is "{nearest}"'
