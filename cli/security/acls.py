"""`acl add|list|remove|explain`."""

import argparse
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from ...client import AclFilter, Operation, Pattern, Permission
from ...client.acls import acls_for, operation_named, principal_of, resources_named
from ...client.errors import Refused
from ..common.arguments import WrongUsage, admin_of
from ..common.output import as_json, table

if TYPE_CHECKING:
    from ...client import Acl, AclFilter


def _resources(arguments: argparse.Namespace) -> dict[str, Any]:
    """Return the given resources, as arguments of `acls_for`."""
    given = {kind: getattr(arguments, kind) for kind in ("topic", "group", "transactional_id", "cluster")}
    return {kind: name for kind, name in given.items() if name not in (None, False)}


def _operations(arguments: argparse.Namespace, kind: str) -> list[str]:
    """Return the operations for one kind of resource. The two roles are those of Kafka's kafka-acls.sh."""
    if (arguments.producer or arguments.consumer) and arguments.topic is None:
        raise WrongUsage("--producer and --consumer need --topic")
    producer = {"topic": ["write", "describe", "create"], "transactional_id": ["write", "describe"]}
    consumer = {"topic": ["read", "describe"], "group": ["read"]}
    named = [name.strip() for option in arguments.operation for name in option.split(",")]
    named += producer.get(kind, []) * arguments.producer + consumer.get(kind, []) * arguments.consumer
    if not named and (arguments.producer or arguments.consumer):
        raise WrongUsage(f"--{kind.replace('_', '-')} does not belong to this role: name its --operation")
    return list(dict.fromkeys(named))


def run_add(arguments: argparse.Namespace) -> int:
    if not (arguments.operation or arguments.producer or arguments.consumer) or not _resources(arguments):
        raise WrongUsage(
            "an ACL needs --operation, --producer or --consumer, and --topic, --group, --transactional-id or --cluster"
        )
    if "*" in (arguments.topic or "") and arguments.topic != "*":
        raise WrongUsage("no topic has a * in its name: give the beginning of the names with --prefixed, or * alone")
    host = "*" if arguments.host is None else arguments.host
    options = {"prefixed": arguments.prefixed, "host": host, "deny": arguments.deny}
    acls = [
        acl
        for kind, name in _resources(arguments).items()
        for acl in acls_for(arguments.user, _operations(arguments, kind), **options | {kind: name})
    ]
    with admin_of(arguments) as admin:
        admin.create_acls(acls)
    for acl in acls:
        print(f"added: {acl}")
    return 0


def _filters(arguments: argparse.Namespace) -> "dict[str, AclFilter]":
    """Return a filter with the user and the name for each kind of resource that is given, or else one for all."""
    principal = None if arguments.user is None else principal_of(arguments.user)
    named = resources_named(arguments.topic, arguments.group, arguments.transactional_id, arguments.cluster)
    filters = {kind.name.lower(): AclFilter(kind, name, principal=principal) for kind, name in named}
    return filters or {"": AclFilter(principal=principal)}


def run_remove(arguments: argparse.Namespace) -> int:
    if arguments.user is None and not _resources(arguments):
        raise WrongUsage("name the ACLs to remove with --user, --topic, --group, --transactional-id or --cluster")
    permission = Permission.DENY if arguments.deny else Permission.ALLOW
    filters = []
    for kind, wanted in _filters(arguments).items():
        exact = Pattern.LITERAL if kind else Pattern.ANY
        pattern = Pattern.PREFIXED if arguments.prefixed and kind != "cluster" else exact
        wanted = replace(wanted, pattern=pattern, host=arguments.host, permission=permission)
        operations = [operation_named(name) for name in _operations(arguments, kind)] or [Operation.ANY]
        filters += [replace(wanted, operation=operation) for operation in operations]
    with admin_of(arguments) as admin:
        removed = admin.delete_acls(filters)
    for acl in removed:
        print(f"removed: {acl}")
    if not removed:
        raise Refused("no ACL matches these options, so none was removed: see `barnabas acl list`")
    return 0


def _row(acl: "Acl") -> dict[str, str]:
    return {
        "principal": acl.principal,
        "permission": acl.permission.name.lower(),
        "operation": acl.operation.name.lower(),
        "resource": acl.resource_type.name.lower(),
        "name": acl.name,
        "pattern": acl.pattern.name.lower(),
        "host": acl.host,
    }


def run_list(arguments: argparse.Namespace) -> int:
    filters = [replace(wanted, pattern=Pattern.MATCH) for wanted in _filters(arguments).values()]
    with admin_of(arguments) as admin:
        acls = [acl for wanted in filters for acl in admin.list_acls(wanted)]
    rows = [_row(acl) for acl in sorted(acls, key=lambda acl: acl.principal)]
    if arguments.json:
        as_json(rows)
    elif rows:
        table(list(rows[0]), [list(row.values()) for row in rows])
    else:
        print("there are no such ACLs" if arguments.user or _resources(arguments) else "there are no ACLs")
    return 0


def run_explain(arguments: argparse.Namespace) -> int:
    resources = _resources(arguments)
    if len(resources) != 1:
        raise WrongUsage("name one of --topic, --group, --transactional-id and --cluster")
    resources.pop("cluster", None)
    with admin_of(arguments) as admin:
        answer = admin.explain_access(arguments.user, arguments.operation, host=arguments.host, **resources)
    if arguments.json:
        as_json({"allowed": answer.allowed, "sentence": answer.sentence})
    else:
        print(answer.sentence)
    return 0 if answer.allowed else 1
