"""`access export` and `access revoke`: the access files of native clients and commands, for a secure cluster."""

import argparse
import re
from pathlib import Path

from .common.arguments import access_of, admin_of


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
