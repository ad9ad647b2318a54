"""`run`: run a command with a temporary cluster, for test suites in any language."""

import argparse
import os
import signal
import subprocess
from typing import TYPE_CHECKING

from ..cluster.config.settings import FIRST_USER
from ..cluster.launch.fork_server import ENDING, default_signals
from .common import kafka_ports
from .common.arguments import ACCESS, BOOTSTRAP, DATA_VARIABLE, WrongUsage
from .common.cluster_options import named_config, with_options
from .common.ending_signals import interrupt_on_ending_signals
from .common.output import say
from .common.registry_options import REGISTRY
from .parsers.run import SERVERS

if TYPE_CHECKING:
    from ..cluster.cluster import Cluster

NOT_EXECUTABLE, NOT_FOUND, SIGNALLED = 126, 127, 128  # the exit codes of shells


def run_command(arguments: argparse.Namespace) -> int:
    words = arguments.words[1:] if arguments.words[:1] == ["--"] else arguments.words
    if not words:
        raise WrongUsage("there is no command to run, expected for example `barnabas run -- npm test`")
    config = with_options(named_config(arguments), arguments)
    from ..cluster.cluster import Cluster
    from ..cluster.config.overrides import in_one_directory, with_request_log

    given = {name.partition("_")[0] for name, value in vars(arguments).items() if value}
    shaking, examining = "shake" in given, "doctor" in given  # each of their options turns them on
    if shaking:
        from . import shake

        shake.options_of(arguments)  # refuses wrong ones before the first run
    config = in_one_directory(with_request_log(config) if examining or shaking else config)
    default_signals()
    interrupt_on_ending_signals()
    with Cluster(config=config) as cluster:
        code = _call(words, _environment(cluster))
        clean = shake.clean_run(cluster, code) if shaking else None
        if examining:
            from .doctor import after_command

            code = after_command(cluster.formatted, arguments, code)
    found = clean is not None and shake.shake_command(arguments, words, config, _environment, clean)
    return code or int(found)


def _environment(cluster: "Cluster") -> dict[str, str]:
    config = cluster.formatted.config
    places = {SERVERS: cluster.kafka, BOOTSTRAP: cluster.bootstrap, DATA_VARIABLE: str(cluster.directory)}
    places = kafka_ports.variables(cluster.formatted) | places
    if config.registry is not None:
        places[REGISTRY] = cluster.registry
    if config.cluster.secure:
        from ..cluster.access_files import export_access

        path = cluster.directory / f"{FIRST_USER}.access"
        export_access(cluster.access, FIRST_USER, path)
        places[ACCESS] = str(path)
    inherited = {name: value for name, value in os.environ.items() if name != ACCESS}  # it is of another cluster
    return inherited | places


def _call(words: list[str], environment: dict[str, str]) -> int:
    """Run the command to its end. It gets our signals, and keeps its cluster while it cleans up."""
    early: list[int] = []  # signals that arrive while the command starts
    command: subprocess.Popen[bytes] | None = None

    def forward(number: int, frame: object) -> None:
        if command is None:
            early.append(number)
        elif number != signal.SIGINT or not _in_foreground():  # a terminal sends Ctrl-C to the command too
            command.send_signal(number)

    for ending in ENDING:
        if signal.getsignal(ending) is not signal.SIG_IGN:
            signal.signal(ending, forward)
    try:
        command = subprocess.Popen(words, env=environment, close_fds=False)  # `make`, for one, passes descriptors on
    except OSError as error:
        say(f"cannot run `{words[0]}`: {(error.strerror or str(error)).lower()}")
        return NOT_FOUND if isinstance(error, FileNotFoundError) else NOT_EXECUTABLE
    for number in early:
        command.send_signal(number)
    code = command.wait()
    return code if code >= 0 else SIGNALLED - code


def _in_foreground() -> bool:
    try:
        with open(os.ctermid(), "rb", buffering=0) as terminal:
            return os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:  # this process has no terminal
        return False
