"""Shared parts of the command lines: options that find a cluster, and types of numbers.

Add a command with `commands.add_parser(name, help=..., examples=...)`. The help is the line of the command in the list
of commands. Each example is a line `command    what it does`; a test runs all of them through the parser.
"""

import argparse
import os
import socket
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from ...client.user_text import expand_home
from ...transport.endpoints import host_and_port, is_address

if TYPE_CHECKING:
    from ...client import Admin
    from ...client.access import Access
    from ...cluster.directory.layout import FormattedCluster

BOOTSTRAP = "BARNABAS_BOOTSTRAP"
ACCESS = "BARNABAS_ACCESS"
DATA_VARIABLE = "BARNABAS_DATA"
DATA = "barnabas-data"
PATHS = ("CONFIG", "DIR", "FILE", "PLACE", "PLAN", "SCENARIO")  # the metavars of arguments that may be paths
_OTHER_WORDS = {"start": "up", "stop": "down", "status": "ps", "version": "--version", "help": "--help", "ls": "list"}
"""The words of other programs for our commands."""


class WrongUsage(Exception):
    """Raised for options that contradict each other. The message is one sentence."""


# Keeps the lines of examples, and prints the help of an option beside it.
_FORMATTER = partial(argparse.RawDescriptionHelpFormatter, max_help_position=28)


class Parser(argparse.ArgumentParser):
    """Reports a wrong argument in one sentence that names the help. It accepts no abbreviated options."""

    def __init__(self, *, examples: str = "", notes: str = "", **options: Any) -> None:  # noqa: ANN401  argparse's own
        self.after_stray_word = ""  # advice for a word that is neither an option nor an argument
        self.examples = examples.strip().splitlines()
        self.notes = notes
        paragraphs = ["examples:\n" + "\n".join(f"  {line.strip()}" for line in self.examples)] if examples else []
        super().__init__(
            epilog="\n\n".join([*paragraphs, notes]) if examples or notes else None,
            formatter_class=partial(_FORMATTER, width=80),
            allow_abbrev=False,
            **options,
        )
        self.register("action", "parsers", Commands)

    def format_help(self) -> str:
        """Only the help needs the terminal's width. argparse would ask for it at each option, with slow imports."""
        self.formatter_class = _FORMATTER
        return super().format_help()

    def list_under(self, commands: "Commands", headings: Mapping[str, Sequence[str]]) -> None:
        """Let the help list the commands under headings, in the given order."""
        lines = {line.dest: line for line in commands._choices_actions}
        for group in self._action_groups:
            group._group_actions = [action for action in group._group_actions if action is not commands]
        for heading, names in headings.items():
            self.add_argument_group(heading)._group_actions = [lines.pop(name) for name in names]
        assert not lines, f"no heading for {sorted(lines)}"

    def error(self, message: str) -> NoReturn:
        text = message[:1].lower() + message[1:]
        self.exit(2, f"{self.prog}: {text.rstrip('.')}; see `{self.prog} --help`.\n")

    def parse_known_args(self, args=None, namespace=None):  # type: ignore[no-untyped-def]  # noqa: ANN001, ANN201
        """Let each command refuse unknown options itself: the outermost parser does not know the options of
        commands.
        """
        found, unknown = super().parse_known_args(args, namespace)
        if unknown:
            options = [word for action in self._actions for word in action.option_strings]
            stray = self.after_stray_word and not unknown[0].startswith("-")
            hint = f"; {self.after_stray_word}" if stray else _suggestion(unknown[0], options)
            self.error(f"unrecognized arguments: {' '.join(unknown)}{hint}")
        return found, unknown

    def _get_value(self, action: argparse.Action, arg_string: str) -> object:
        """Expand `~` in paths. A shell does not do that in `--data=~/data`, or within quotes."""
        return super()._get_value(action, expand_home(arg_string) if action.metavar in PATHS else arg_string)

    def _check_value(self, action: argparse.Action, value: object) -> None:
        choices = action.choices
        if choices is not None and value not in choices:
            known = [str(choice) for choice in choices]
            ours = _OTHER_WORDS.get(str(value))
            same = ours in known or ours in self._option_string_actions
            hint = f"; did you mean {ours}?" if same else _suggestion(str(value), known)
            problem = f"{str(value)!r} is not one of {', '.join(known)}{hint}"
            raise argparse.ArgumentError(action, problem)


class Commands(argparse._SubParsersAction):  # type: ignore[type-arg]
    """The subcommands of a parser: commands, and groups of commands."""

    def add_parser(  # type: ignore[override]
        self,
        name: str,
        *,
        help: str,  # noqa: A002  argparse's own word
        examples: str = "",
        notes: str = "",
        description: str = "",
    ) -> Parser:
        """Add a command. `help` is its line in the list of commands, `examples` are lines of `command    what it
        does`.
        """
        text = description or f"{help[:1].upper()}{help[1:]}."
        made = super().add_parser(name, help=help, examples=examples, notes=notes, description=text)
        assert isinstance(made, Parser), "argparse returns our subclass"
        return made

    def add_group(self, name: str, *, help: str) -> "Commands":  # noqa: A002
        """Add a group of commands, such as `topic` in `topic create`."""
        found = self.add_parser(name, help=help).add_subparsers(metavar="COMMAND", required=True, title="commands")
        assert isinstance(found, Commands), "argparse returns the subclass that was registered"
        return found


def _suggestion(word: str, known: Iterable[str]) -> str:
    from difflib import get_close_matches

    close = get_close_matches(word.partition("=")[0], list(known), n=1)
    return f"; did you mean {close[0]}?" if close else ""


def add_cluster(parser: Parser) -> None:
    """Add the options that find the cluster."""
    parser.add_argument("--bootstrap", metavar="HOST:PORT,...", help=f"brokers of the cluster (default: ${BOOTSTRAP})")
    parser.add_argument("--access", metavar="FILE", help=f"the access file for a secure cluster (default: ${ACCESS})")
    add_data(parser)


def add_data(parser: Parser) -> None:
    """Add the option for the data directory."""
    parser.add_argument("--data", metavar="DIR", help=f"the cluster's data directory (default: {DATA})")


def add_json(parser: Parser) -> None:
    parser.add_argument("--json", action="store_true", help="print JSON instead of a table")


def elsewhere(arguments: argparse.Namespace) -> bool:
    """Return whether the arguments name a cluster by its address, and not by a data directory on this machine."""
    if arguments.bootstrap is not None or arguments.access is not None:
        return True
    if arguments.data is not None or not os.environ.get(BOOTSTRAP):
        return arguments.data is None and bool(os.environ.get(ACCESS))
    from ...cluster.directory.layout import read_formatted

    here = read_formatted(data_of(arguments)) if given_data(arguments) else None  # `barnabas run` sets both variables
    return here is None or here.bootstrap != os.environ[BOOTSTRAP]


def access_of(arguments: argparse.Namespace) -> "Access":
    """Return the addresses and keys of the cluster: from --bootstrap, --data and --access, else from the environment,
    else those of the cluster that runs in the default directory. A data directory gives the cluster's own key.
    """
    from dataclasses import replace

    from ...client.access import Access

    given: str | None = arguments.bootstrap
    file: str | None = arguments.access
    if given is None and arguments.data is None and file is None:
        given = os.environ.get(BOOTSTRAP) or None
    if file is None and (arguments.data is None or given is not None):
        file = os.environ.get(ACCESS) or None
    if file is None and (given is None or not elsewhere(arguments)):
        from ...cluster.directory.own_secrets import own_access

        return replace(own_access(running(arguments)), impatient=True)
    if given is None and arguments.data is not None:
        given = running(arguments).bootstrap
    access = Access("") if file is None else Access.read(file)
    given = access.bootstrap if given is None else given
    for place in given.split(","):
        if not is_address(place.strip()):
            raise WrongUsage(f"`{place.strip()}` is not an address, expected HOST:PORT, or several with commas between")
    _knock(given)
    return replace(access, bootstrap=given, impatient=True)


def _knock(bootstrap: str) -> None:
    """Refuse at once if no process listens at any of the addresses. A client would try again for a long time."""
    for place in bootstrap.split(","):
        try:
            socket.create_connection(host_and_port(place.strip()), timeout=2.0).close()
        except OSError:
            continue
        return
    from ...cluster.directory.layout import ClusterRefused

    raise ClusterRefused(
        f"no broker answers at {bootstrap}: start the cluster with `barnabas up`, or correct --bootstrap or "
        f"{BOOTSTRAP}."
    )


def watching_access_of(arguments: argparse.Namespace) -> "Access":
    """Return `access_of` for an observer, which would show a user without the right an idle cluster. Raises
    NotAuthorized for such a user.
    """
    from ...client import Admin
    from ...client.errors import NoBrokers, OperationTimeout

    access = access_of(arguments)
    if access.keys is not None and access.keys.public != access.keys.cluster:
        with Admin(access) as admin, suppress(NoBrokers, OperationTimeout):  # an observer waits for the nodes
            admin.list_users(timeout=5.0)  # it needs the same right as events and metrics
    return access


def admin_of(arguments: argparse.Namespace) -> "Admin":
    """Return an admin client for the cluster. The caller closes it."""
    access = access_of(arguments)
    from ...client import Admin

    return Admin(access)


def given_data(arguments: argparse.Namespace) -> str | None:
    """Return the data directory in --data or in the environment, or None if neither has one."""
    return arguments.data or expand_home(os.environ.get(DATA_VARIABLE, "")) or None


def data_of(arguments: argparse.Namespace) -> Path:
    """Return the data directory that the arguments name."""
    return Path(given_data(arguments) or DATA)


def running(arguments: argparse.Namespace) -> "FormattedCluster":
    """Return the cluster that runs from the data directory. Raises ClusterRefused if none runs."""
    from ...cluster.directory.discovery import find

    return find(data_of(arguments))


def whole(text: str) -> int:
    """Parse a whole number that is not negative."""
    if not (text.isascii() and text.isdecimal()):
        raise argparse.ArgumentTypeError(f"{text!r} is not a whole number")
    return int(text)


def positive(text: str) -> int:
    """Parse a whole number above zero."""
    number = whole(text)
    if number == 0:
        raise argparse.ArgumentTypeError("0 is not a number above zero")
    return number


def seconds(text: str) -> float:
    """Parse a time in seconds above zero."""
    try:
        number = float(text)
    except ValueError:
        number = -1.0
    if not 0 < number < 1e9:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of seconds")
    return number
