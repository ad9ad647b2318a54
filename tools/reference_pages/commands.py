"""The page of commands, from their parsers. It does not use argparse's help, which differs between Pythons."""

import argparse
import re
from collections.abc import Iterator

from barnabas.cli.common.arguments import Commands, Parser, add_cluster, add_json
from barnabas.cli.main import parser

from .markdown import escaped, table

INSTALLATION = re.compile(r"(?<= )/.*(?=/configs\b)")  # the help names folders of this machine
INTRODUCTION = """# Commands

Every command with its options and examples, as `barnabas COMMAND --help` shows them.
[The command line](command-line.md) says how a command finds its cluster, and has the exit codes and the variables.

<!-- Generated from the parsers by tools/reference.py. -->"""


def children(command: Parser) -> list[Parser]:
    return [child for action in command._actions if isinstance(action, Commands) for child in action.choices.values()]


def rows(command: Parser) -> list[tuple[str, str]]:
    """Return how to write each argument and option, and its help."""
    found = []
    for action in command._actions:
        if not isinstance(action, argparse._HelpAction | Commands) and action.help != argparse.SUPPRESS:
            written = f"{', '.join(action.option_strings)} {value(action)}".strip()
            found.append((f"`{written}`", escaped((action.help or "") % vars(action))))
    return found


def value(action: argparse.Action) -> str:
    """Return the words that stand for the value of an argument or option."""
    if action.nargs == 0:
        return ""
    choices = action.choices and f"{{{','.join(map(str, action.choices))}}}"
    name = " ".join(action.metavar) if isinstance(action.metavar, tuple) else action.metavar
    name = (name or choices or action.dest.upper()).replace("|", " or ")
    forms = {"?": "[{}]", "*": "[{} ...]", "+": "{} ...", "...": "{} ..."}
    return forms.get(str(action.nargs), "{}").format(name)


def section(command: Parser, common: list[tuple[str, str]]) -> Iterator[str]:
    """Return the paragraphs about a command, or about a group and its commands."""
    yield f"{'#' * len(command.prog.split())} {command.prog}"
    yield escaped(command.description or "")
    options = rows(command)
    if own := [row for row in options if row not in common]:
        yield table(("argument", "meaning"), own)
    if shared := [row[0].strip("`").split()[0] for row in options if row in common]:
        yield f"[Common options](#common-options): {', '.join(f'`{name}`' for name in shared)}."
    if command.examples:
        yield "\n".join(["```text", *(line.strip() for line in command.examples), "```"])
    if notes := INSTALLATION.sub(".../barnabas", command.notes.strip()):
        # Indented lines are a list or a table for the terminal.
        yield f"```text\n{notes}\n```" if "  " in notes else escaped(notes)
    for child in children(command):
        yield from section(child, common)


def page() -> str:
    shared = Parser()
    add_cluster(shared)
    add_json(shared)
    common, commands = rows(shared), children(parser())
    overview = [
        (f"[`{one.prog}`](#{one.prog.replace(' ', '-')})", escaped((one.description or "").partition(". ")[0]))
        for one in commands
    ]
    parts = [INTRODUCTION, table(("command", "what it does"), overview)]
    parts += ["## Common options", table(("option", "meaning"), common)]
    return "\n\n".join([*parts, *(part for command in commands for part in section(command, common))]) + "\n"
