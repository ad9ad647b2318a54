"""Builds ACLs from the words that people use: a user, operations, and a topic or group."""

from __future__ import annotations

from collections.abc import Sequence

from ..actors.messages.acls import CLUSTER, WILDCARD, Acl, Operation, Pattern, Permission, ResourceType
from .arguments import WrongValue, as_text


def acls_for(
    user: str,
    operations: str | Sequence[str],
    *,
    topic: str | None = None,
    group: str | None = None,
    transactional_id: str | None = None,
    cluster: bool = False,
    prefixed: bool = False,
    host: str = WILDCARD,
    deny: bool = False,
) -> list[Acl]:
    """Return one ACL for each of the operations and each of the given resources.

    `user` is a name, or a principal such as "User:CN=billing". Operations have Kafka's names, such as "read" or
    "describe_configs". "*" stands for each user, host, topic or group. With `prefixed`, an ACL applies to all names
    that begin with the given one.
    """
    resources = resources_named(topic, group, transactional_id, cluster)
    wanted = [operation_named(name) for name in ([operations] if isinstance(operations, str) else operations)]
    if not resources or not wanted:
        raise WrongValue("an ACL needs an operation, and a topic, a group, a transactional id or the cluster")
    principal, permission = principal_of(user), Permission.DENY if deny else Permission.ALLOW
    pattern, host = Pattern.PREFIXED if prefixed else Pattern.LITERAL, as_text("host", host)
    return [
        Acl(kind, name, Pattern.LITERAL if kind is ResourceType.CLUSTER else pattern, principal, host, each, permission)
        for kind, name in resources
        for each in wanted
    ]


def resources_named(
    topic: str | None, group: str | None, transactional_id: str | None, cluster: bool
) -> list[tuple[ResourceType, str]]:
    """Return the type and the name of each resource that is given."""
    names = {
        ResourceType.TOPIC: topic,
        ResourceType.GROUP: group,
        ResourceType.TRANSACTIONAL_ID: transactional_id,
        ResourceType.CLUSTER: CLUSTER if cluster else None,
    }
    return [(kind, as_text(kind.name.lower(), name)) for kind, name in names.items() if name is not None]


def principal_of(user: str) -> str:
    """Return the principal of a user. A principal stays as it is."""
    return user if as_text("user", user).startswith("User:") else f"User:{user}"


def operation_named(name: str) -> Operation:
    """Return an operation by its name, in any of Kafka's spellings: DescribeConfigs, DESCRIBE_CONFIGS."""
    known = {each.name.replace("_", ""): each for each in Operation if each is not Operation.ANY}
    operation = known.get(as_text("operation", name).upper().replace("_", "").replace("-", ""))
    if operation is None:
        names = ", ".join(each.name.lower() for each in known.values())
        raise WrongValue(f"there is no operation {name!r:.80}, expected one of: {names}")
    return operation
