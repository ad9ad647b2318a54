"""The options of `quota`."""

import argparse

from ..common.arguments import Commands, add_cluster, add_json, positive
from . import on_demand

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
    change.set_defaults(run=on_demand("security.quotas", "run_set"))
    remove.set_defaults(run=on_demand("security.quotas", "run_remove"))
    listing = verbs.add_parser("list", help="list the quotas", examples="barnabas quota list")
    add_json(listing)
    listing.set_defaults(run=on_demand("security.quotas", "run_list"))
    for verb in (change, remove, listing):
        add_cluster(verb)


def _name(text: str) -> str:
    if not text:  # an empty shell variable must not limit all users
        raise argparse.ArgumentTypeError("the name is empty")
    return text


def _user(text: str) -> str:
    """Take a principal too, as `acl` does. Quotas have only the name."""
    return _name(text.removeprefix("User:"))
