"""`quota set|list|remove`."""

import argparse

from ...actors.events.security import QuotaAltered
from ...client import QuotaEntity
from ..common.arguments import WrongUsage, admin_of
from ..common.output import as_json, table
from ..parsers.quotas import _LIMITS


def _alter(arguments: argparse.Namespace, changes: dict[str, float | None]) -> int:
    if arguments.user is None and arguments.client_id is None:
        raise WrongUsage("a quota needs --user, --default-user, --client-id or --default-client-id")
    entity = QuotaEntity(arguments.user, arguments.client_id)
    with admin_of(arguments) as admin:
        admin.alter_quota(changes, user=entity.user, client_id=entity.client)
        limits = next((quota.limits for quota in admin.list_quotas() if quota.entity == entity), {})
    print(QuotaAltered(str(entity), limits, cause="").sentence())
    return 0


def run_set(arguments: argparse.Namespace) -> int:
    changes = {name: getattr(arguments, name) for name in _LIMITS if getattr(arguments, name) is not None}
    if not changes:
        raise WrongUsage("name a limit: --producer-byte-rate, --consumer-byte-rate or --request-percentage")
    for part, name in (("user", arguments.user), ("client-id", arguments.client_id)):
        if name == "*":
            raise WrongUsage(f"a quota has no wildcard: give --default-{part} in place of --{part} '*'")
    return _alter(arguments, changes)


def run_remove(arguments: argparse.Namespace) -> int:
    return _alter(arguments, dict.fromkeys([name for name in _LIMITS if getattr(arguments, name)] or _LIMITS))


def run_list(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        quotas = admin.list_quotas()
    if arguments.json:
        as_json([{"user": each.entity.user, "client_id": each.entity.client, **each.limits} for each in quotas])
    elif quotas:
        rows = [
            (q.entity, *(f"{q.limits[name]:.15g}" if name in q.limits else "-" for name in _LIMITS)) for q in quotas
        ]
        table(("of", *_LIMITS), rows)
    else:
        print("there are no quotas")
    return 0
