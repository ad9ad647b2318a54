"""The options of `acl`."""

from ..common.arguments import Commands, Parser, add_cluster, add_json
from . import on_demand

OPERATIONS = "read, write, create, delete, alter, describe, describe_configs, alter_configs, all"


def register(commands: Commands) -> None:
    verbs = commands.add_group("acl", help="allow and deny operations to users")
    add = verbs.add_parser(
        "add",
        help="add ACLs",
        examples="""
            barnabas acl add --user alice --producer --topic orders
            barnabas acl add --user bob --consumer --topic orders --group billing
            barnabas acl add --user bob --operation read,describe_configs --topic logs. --prefixed
            barnabas acl add --user '*' --operation all --topic salaries --deny
        """,
    )
    remove = verbs.add_parser(
        "remove",
        help="remove the ACLs that match all given options",
        examples="""
            barnabas acl remove --user alice --producer --topic orders
            barnabas acl remove --user bob                 all ACLs that allow bob something
            barnabas acl remove --topic salaries --deny
        """,
        notes="An ACL that denies is removed only with --deny, and a prefix only with --prefixed or without a name.",
    )
    for verb in (add, remove):
        _add_subject(verb, required=verb is add)
        verb.add_argument("--operation", action="append", default=[], metavar="NAME,...", help=OPERATIONS)
        verb.add_argument("--producer", action="store_true", help="write, describe and create the topic")
        verb.add_argument("--consumer", action="store_true", help="read and describe the topic, and read the group")
        verb.add_argument("--prefixed", action="store_true", help="all names that begin with the given one")
        verb.add_argument("--host", metavar="ADDRESS", help="only for clients with this IP address, or in this network")
        verb.add_argument("--deny", action="store_true", help="deny the operations; a denial always wins")
    add.set_defaults(run=on_demand("security.acls", "run_add"))
    remove.set_defaults(run=on_demand("security.acls", "run_remove"))

    listing = verbs.add_parser(
        "list",
        help="list ACLs",
        examples="""
            barnabas acl list
            barnabas acl list --topic orders     all that apply to it: also prefixes and *
        """,
    )
    _add_subject(listing, required=False)
    listing.set_defaults(run=on_demand("security.acls", "run_list"))

    explain = verbs.add_parser(
        "explain",
        help="say why a user may or may not do something",
        examples="barnabas acl explain --user alice --operation write --topic orders",
        notes="The exit code is 0 if the user may do it, and 1 if not.",
    )
    _add_subject(explain, required=True)
    explain.add_argument("--operation", required=True, metavar="NAME", help=OPERATIONS)
    explain.add_argument("--host", default="127.0.0.1", metavar="ADDRESS", help="of the client (default: 127.0.0.1)")
    explain.set_defaults(run=on_demand("security.acls", "run_explain"))
    for verb in (listing, explain):
        add_json(verb)
    for verb in (add, remove, listing, explain):
        add_cluster(verb)


def _add_subject(parser: Parser, *, required: bool) -> None:
    parser.add_argument("--user", required=required, metavar="NAME", help="a user, a principal, or * for all")
    parser.add_argument("--topic", metavar="NAME", help="a topic, or * for all")
    parser.add_argument("--group", metavar="NAME", help="a group, or * for all")
    parser.add_argument("--transactional-id", metavar="NAME", help="a transactional id, or * for all")
    parser.add_argument("--cluster", action="store_true", help="the cluster itself")
