"""The options of `user`."""

from ..common.arguments import Commands, Parser, add_cluster, add_json
from . import on_demand


def register(commands: Commands) -> None:
    verbs = commands.add_group("user", help="create, list and delete the users who may log in")
    create = verbs.add_parser(
        "create",
        help="create a user for PLAIN and SCRAM",
        examples="""
            barnabas user create alice                 ask for the password
            barnabas user create billing --generate    print a random password
            barnabas user create billing --password-file secret.txt
        """,
    )
    password = verbs.add_parser(
        "password", help="change the password of a user", examples="barnabas user password alice"
    )
    for verb in (create, password):
        _add_password(verb)
        verb.set_defaults(run=on_demand("security.users", "run_password"), new=verb is create)
    listing = verbs.add_parser("list", help="list the users", examples="barnabas user list")
    add_json(listing)
    listing.set_defaults(run=on_demand("security.users", "run_list"))
    delete = verbs.add_parser(
        "delete", help="delete a user, and end its connections", examples="barnabas user delete alice"
    )
    delete.set_defaults(run=on_demand("security.users", "run_delete"))
    for verb in (create, password, delete):
        verb.add_argument("user", metavar="NAME", help="name of the user")
    for verb in (create, password, listing, delete):
        add_cluster(verb)


def _add_password(parser: Parser) -> None:
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--password-file", metavar="FILE", help="take the password from the first line of a file")
    source.add_argument("--password-stdin", action="store_true", help="take it from standard input, as in a pipe")
    source.add_argument("--generate", action="store_true", help="make a random password, and print it")
