"""The options of `access`."""

from ..common.arguments import ACCESS, Commands, add_cluster
from . import on_demand


def register(commands: Commands) -> None:
    verbs = commands.add_group("access", help="write or revoke the access files of a secure cluster")
    export = verbs.add_parser(
        "export",
        help="write a file with which native clients and commands act as a user",
        examples="""
            barnabas access export admin                     writes admin.access
            barnabas access export alice --out shop.access
        """,
        notes="Each file has a new key, and is as secret as a password. Clients take it as access=, commands as\n"
        f"--access, and both read the variable {ACCESS}.",
    )
    export.add_argument("--out", metavar="FILE", help="the new file (default: NAME.access)")
    export.set_defaults(run=on_demand("access", "run_export"))
    revoke = verbs.add_parser(
        "revoke",
        help="make all access files of a user invalid",
        examples="""
            barnabas access revoke alice
        """,
    )
    revoke.set_defaults(run=on_demand("access", "run_revoke"))
    for verb in (export, revoke):
        verb.add_argument("name", metavar="NAME", help="the user")
        add_cluster(verb)
