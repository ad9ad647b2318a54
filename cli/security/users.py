"""`user create|list|delete|password`. No option takes a password, because other users can read command lines."""

import argparse
import os
import sys
from itertools import chain

from ..common.arguments import Commands, Parser, WrongUsage, add_cluster, add_json, admin_of
from ..common.output import as_json, table

MAX_PASSWORD_CHARS = 4_096  # a longer line is a wrong file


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
        verb.set_defaults(run=run_password, new=verb is create)
    listing = verbs.add_parser("list", help="list the users", examples="barnabas user list")
    add_json(listing)
    listing.set_defaults(run=run_list)
    delete = verbs.add_parser(
        "delete", help="delete a user, and end its connections", examples="barnabas user delete alice"
    )
    delete.set_defaults(run=run_delete)
    for verb in (create, password, delete):
        verb.add_argument("user", metavar="NAME", help="name of the user")
    for verb in (create, password, listing, delete):
        add_cluster(verb)


def _add_password(parser: Parser) -> None:
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--password-file", metavar="FILE", help="take the password from the first line of a file")
    source.add_argument("--password-stdin", action="store_true", help="take it from standard input, as in a pipe")
    source.add_argument("--generate", action="store_true", help="make a random password, and print it")


def _password(arguments: argparse.Namespace) -> str:
    if arguments.generate:
        from secrets import token_hex

        return token_hex(20)
    if arguments.password_file is None and not arguments.password_stdin and os.isatty(0):
        return _asked()
    return _first_line(arguments.password_file)


def _first_line(path: str | None) -> str:
    """Return the password in a file, or on standard input (None)."""
    from ...client.user_text import NotText, expand_home, read_user_lines

    source = "standard input" if path is None else path
    with open(0 if path is None else expand_home(path), "rb", closefd=path is not None) as file:
        start = file.read(8 * MAX_PASSWORD_CHARS)  # enough in each encoding
    try:
        password = next(chain.from_iterable(read_user_lines([start])), b"").decode()
    except (NotText, UnicodeDecodeError):
        password = ""
    if not 0 < len(password) <= MAX_PASSWORD_CHARS:
        raise WrongUsage(f"the first line of {source} is no password of 1 to {MAX_PASSWORD_CHARS} characters")
    return password


def _asked() -> str:
    from getpass import getpass

    try:
        password, again = getpass("password: "), getpass("the same again: ")
    except EOFError:
        raise WrongUsage("no password was typed") from None
    if password != again:
        raise WrongUsage("the two passwords differ")
    return password


def run_password(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        password = _password(arguments)
        (admin.create_user if arguments.new else admin.set_password)(arguments.user, password)
    done = f"created user {arguments.user}" if arguments.new else f"changed the password of user {arguments.user}"
    print(done, file=sys.stderr if arguments.generate else sys.stdout)
    if arguments.generate:
        print(password)  # alone on standard output, for `$(...)`
    return 0


def run_list(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        users = admin.list_users()
    if arguments.json:
        from msgspec.structs import asdict

        as_json([asdict(user) for user in users])
    elif users:
        rows = [(u.name, ",".join(u.mechanisms) or "-", u.keys, "yes" if u.super_user else "no") for u in users]
        table(("user", "mechanisms", "access files", "super user"), rows)
    else:
        print("there are no users")
    return 0


def run_delete(arguments: argparse.Namespace) -> int:
    with admin_of(arguments) as admin:
        admin.delete_user(arguments.user)
    print(f"deleted user {arguments.user}; its ACLs and quotas stay, and apply to a new user with this name")
    return 0
