"""`quota set|list|remove`."""

import argparse

from ..common.arguments import Commands, WrongUsage, add_cluster, add_json, admin_of, positive
from ..common.output import as_json, table

_LIMITS = {
    "producer_byte_rate": "bytes written each second",
    "consumer_byte_rate": "bytes read each second",
    "request_percentage": "percent of the broker's time",
}


def register(commands: Commands) -> None:
    verbs = commands.add_group("quota", help="limit the bytes and requests of users and client ids")
    change = verbs.add_parser(
        "set",
        help="set limits, which apply at each broker",
        examples="""
            barnabas quota set --user alice --producer-byte-rate 1048576
            barnabas quota set --default-user --request-percentage 25     each user without a quota of its own
            barnabas quota set --user bob --client-id export --consumer-byte-rate 500000
        """,
    )
    remove = verbs.add_parser(
        "remove",
        help="remove limits",
        examples="""
            barnabas quota remove --user alice                        all three
            barnabas quota remove --user bob --consumer-byte-rate
        """,
    )
    for verb in (change, remove):
        for part, words in (("user", "user"), ("client-id", "client id")):
            one = verb.add_mutually_exclusive_group()
            one.add_argument(f"--{part}", type=_user if part == "user" else _name, metavar="NAME", help=f"the {words}")
            each = f"each {words} that has no quota of its own"
            one.add_argument(
                f"--default-{part}", dest=part.replace("-", "_"), action="store_const", const="", help=each
            )
    for name, meaning in _LIMITS.items():
        option = f"--{name.replace('_', '-')}"
        change.add_argument(option, type=float if "percent" in name else positive, metavar="N", help=meaning)
        remove.add_argument(option, action="store_true", help="only this limit")
    change.set_defaults(run=run_set)
    remove.set_defaults(run=run_remove)
    listing = verbs.add_parser("list", help="list the quotas", examples="barnabas quota list")
    add_json(listing)
    listing.set_defaults(run=run_list)
    for verb in (change, remove, listing):
        add_cluster(verb)


def _name(text: str) -> str:
    if not text:  # an empty shell variable must not limit all users
        raise argparse.ArgumentTypeError("the name is empty")
    return text


def _user(text: str) -> str:
    """Take a principal too, as `acl` does. Quotas have only the name."""
    return _name(text.removeprefix("User:"))


def _alter(arguments: argparse.Namespace, changes: dict[str, float | None]) -> int:
    from ...actors.events.security import QuotaAltered
    from ...client import QuotaEntity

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
