"""`user create|list|delete|password`. No option takes a password, because other users can read command lines."""

import argparse
import os
import sys
from getpass import getpass
from itertools import chain
from secrets import token_hex

from msgspec.structs import asdict

from ...client.user_text import NotText, expand_home, read_user_lines
from ..common.arguments import WrongUsage, admin_of
from ..common.output import as_json, table

MAX_PASSWORD_CHARS = 4_096  # a longer line is a wrong file


def _password(arguments: argparse.Namespace) -> str:
    if arguments.generate:
        return token_hex(20)
    if arguments.password_file is None and not arguments.password_stdin and os.isatty(0):
        return _asked()
    return _first_line(arguments.password_file)


def _first_line(path: str | None) -> str:
    """Return the password in a file, or on standard input (None)."""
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
