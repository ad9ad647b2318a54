"""`access export` and `access revoke`: the access files of native clients and commands, for a secure cluster."""

import argparse
import re
from pathlib import Path

from .common.arguments import ACCESS, Commands, access_of, add_cluster, admin_of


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
    export.set_defaults(run=run_export)
    revoke = verbs.add_parser(
        "revoke",
        help="make all access files of a user invalid",
        examples="""
            barnabas access revoke alice
        """,
    )
    revoke.set_defaults(run=run_revoke)
    for verb in (export, revoke):
        verb.add_argument("name", metavar="NAME", help="the user")
        add_cluster(verb)


def run_export(arguments: argparse.Namespace) -> int:
    from ..cluster.access_files import export_access

    path = Path(arguments.out or re.sub(r"[^\w@+-]", "_", arguments.name) + ".access")
    export_access(access_of(arguments), arguments.name, path)
    print(f"wrote {path}: clients with this file act as the user {arguments.name!r}")
    return 0


def run_revoke(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        admin.revoke_user_keys(arguments.name)
    print(f"the access files of the user {arguments.name!r} are invalid now")
    return 0
