"""The command `barnabas`: its parser, and its handling of errors.

Each family of commands has its options in `parsers/`. Its code is imported when one of its commands runs, so that the
first output comes quickly. Exit codes: 1 for a refusal, which is one sentence; 2 for wrong usage; 70 for a
bug in Barnabas; 130 after Ctrl-C; 141 when the reader of the output has gone. Tracebacks appear only with
BARNABAS_TRACEBACK.
"""

import argparse
import atexit
import errno
import gc
import os
import signal
import sys
import traceback
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from importlib import import_module
from typing import TYPE_CHECKING, cast

from .common.output import say

if TYPE_CHECKING:
    from .common.arguments import Parser

DESCRIPTION = "A replicated event log that Kafka's clients and tools can use."
NOTES = """Commands find the cluster by --bootstrap, --data or --access, by the variables BARNABAS_BOOTSTRAP
and BARNABAS_ACCESS, or in ./barnabas-data. `barnabas COMMAND --help` shows options and examples."""
TRACEBACK = "BARNABAS_TRACEBACK"

_FAMILIES = (
    "clusters", "run", "nodes", "container", "topics", "produce", "consume", "groups", "transactions", "schemas",
    "delete_records", "users", "acls", "quotas", "access", "brokers", "controllers", "reassign", "elections", "events",
    "health", "explain", "trace", "dashboard", "console", "chaos", "doctor", "verify", "simulate", "demo", "learn",
    "bench", "backup", "completion",
)  # fmt: skip
_HEADINGS = {
    "start here": ("demo", "up", "run", "down", "learn"),
    "topics and records": ("topic", "produce", "consume", "group", "transaction", "schema", "delete-records"),
    "watch a cluster": ("dashboard", "console", "health", "ps", "events", "explain", "trace"),
    "test with faults": ("kill", "restart", "chaos", "doctor", "simulate", "bench"),
    "operate a cluster": (
        "cluster", "node", "container", "broker", "controller", "reassign", "elect-leaders", "verify", "backup",
    ),
    "security": ("user", "acl", "quota", "access"),
    "your shell": ("completion",),
}  # fmt: skip
# Scripts run these commands many times, so they load only their own family.
_OF_SCRIPTS = {
    "backup": "backup",
    "consume": "consume",
    "group": "groups",
    "health": "health",
    "produce": "produce",
    "schema": "schemas",
    "topic": "topics",
}

# Exceptions with a sentence for users. Only modules that are already imported can have raised one.
_REFUSALS = (
    ("client.arguments", "WrongValue"),
    ("client.errors", "BarnabasError"),
    ("cluster.config.loading", "ConfigError"),
    ("cluster.directory.layout", "ClusterRefused"),
    ("storage.identity", "ForeignDirectory"),
    ("storage.disk.interface", "StorageError"),
    ("transport.errors", "TransportError"),
    ("cli.common.arguments", "WrongUsage"),
)
A_BUG = "this is a bug in Barnabas"
_ADVICE = {
    errno.ENOSPC: "; free some space, or choose another place",
    errno.EDQUOT: "; free some space, or choose another place",
    errno.EACCES: "; ask its owner for access, or choose another place",
    errno.EPERM: "; ask its owner for access, or choose another place",
    errno.EROFS: "; choose another place",
    errno.EMFILE: "; raise the limit of open files (`ulimit -n`)",
    errno.ENOMEM: "; stop other programs first",
}


def main(argv: Sequence[str] | None = None) -> int:
    """Run a command and return its exit code."""
    code = _run(argv)
    if argv is None and sys.flags.inspect:  # with PYTHONINSPECT, Python would drop the exit code and show its prompt
        sys.stderr.flush()
        os._exit(code)
    return code


def _run(argv: Sequence[str] | None) -> int:
    if sys.stdout is None or sys.stderr is None:  # the caller has closed this stream, so its output is dropped
        sys.stdout, sys.stderr = (stream or open(os.devnull, "w") for stream in (sys.stdout, sys.stderr))  # noqa: SIM115
    command = next(iter(sys.argv[1:] if argv is None else argv), "")
    if argv is None and command in _OF_SCRIPTS:
        gc.set_threshold(100_000)  # imports make many objects and no garbage
        atexit.register(gc.freeze)  # nor is there any to look for at the end
    try:
        given = list(sys.argv[1:] if argv is None else argv)
        arguments = parser(command).parse_args(argv)
        arguments.given = given  # for a command that prints how to repeat it
        code = cast("Callable[[argparse.Namespace], int]", arguments.run)(arguments)
    except SystemExit as ended:  # argparse has printed help or an error
        return _flushed(ended.code if isinstance(ended.code, int) else 0)
    except KeyboardInterrupt:
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # from here on Ctrl-C must not interrupt the end of the program
        _drop_output()
        return 130
    except BrokenPipeError:  # the reader of our output has gone
        _drop_output()
        return 141
    except Exception as error:  # noqa: BLE001  the last frame there is: people get a sentence
        return _failed(error)
    return _flushed(code)


def parser(command: str = "") -> "Parser":
    """Return the parser with all commands and options, or one that knows at least `command`."""
    from .. import __version__
    from .common.arguments import Commands, Parser

    top = Parser(prog="barnabas", description=DESCRIPTION, notes=NOTES)
    top.add_argument("--version", action="version", version=f"barnabas {__version__}")
    commands = top.add_subparsers(metavar="COMMAND", required=True, title="commands")
    assert isinstance(commands, Commands), "argparse returns our subclass"
    for family in [_OF_SCRIPTS[command]] if command in _OF_SCRIPTS else _FAMILIES:
        import_module(f".parsers.{family}", __package__).register(commands)
    if command not in _OF_SCRIPTS:
        top.list_under(commands, _HEADINGS)
    return top


def _failed(error: Exception) -> int:
    """Print the reason and return the exit code."""
    if os.environ.get(TRACEBACK):
        traceback.print_exception(error)
    code = 1
    if isinstance(error, tuple(_refusals())):
        sentence = str(error) or type(error).__name__
        code = 2 if type(error).__name__ in ("WrongUsage", "WrongValue") else 1
    elif isinstance(error, OSError):
        what = (error.strerror or str(error) or type(error).__name__).lower()
        where = f"{os.fsdecode(error.filename)}: " if isinstance(error.filename, str | bytes) else ""
        sentence = f"{where}{what}{_ADVICE.get(error.errno or 0, '')}"
    elif isinstance(error, MemoryError):
        sentence = "there is not enough memory; stop other programs first"
    else:
        last = traceback.extract_tb(error.__traceback__)[-1]
        place = f"{os.path.basename(last.filename)}, line {last.lineno}"
        sentence = (
            f"{A_BUG}, not a wrong argument: {type(error).__name__}: {error} ({place}); "
            f"please report it, with what {TRACEBACK}=1 prints before this"
        )
        code = 70
    with suppress(OSError):  # standard error may be closed
        say(sentence)
    _drop_output()
    return code


def _refusals() -> Iterator[type[Exception]]:
    package = __package__.rpartition(".")[0]
    for module, name in _REFUSALS:
        found = sys.modules.get(f"{package}.{module}")
        if found is not None:
            yield getattr(found, name)


def _flushed(code: int) -> int:
    """Flush the output. Return the exit code, or that of a failed write."""
    try:
        sys.stdout.flush()
    except BrokenPipeError:
        _drop_output()
        return 141
    except OSError as error:
        return _failed(error)
    return code


def _drop_output() -> None:
    """Discard the rest of the output. Otherwise the interpreter reports an error when it ends."""
    try:
        sys.stdout.flush()
    except (OSError, ValueError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), 1)


if __name__ == "__main__":
    sys.exit(main())
