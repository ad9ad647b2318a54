"""Recorded transcripts show every command, and the exact sentences of refusals.

`REWRITE=1 pytest tests/cli/test_transcripts.py` records them again in some minutes: see `support/transcripts.py`.
Without it, the tests run `without_a_cluster.txt`, `topics.txt`, and the wrong arguments in the others.
"""

import os
import re
import shlex
from pathlib import Path

import pytest

from barnabas import Cluster
from barnabas.cli import main
from barnabas.cli.common.arguments import BOOTSTRAP
from support.commands import COMMANDS, PARSER
from support.real_clusters import eventually
from support.transcripts import TRANSCRIPTS, Home, Turn, record, turns

FILES = sorted(TRANSCRIPTS.glob("*.txt"))
AGAIN = "if that is right, record it: REWRITE=1 pytest tests/cli/test_transcripts.py"
# Commands without a transcript: they take minutes, differ from a recorded command only in the fault that they
# inject, or start their own cluster and have their own tests.
NOT_PLAYED = {
    *(f"barnabas backup {verb}" for verb in ("create", "list", "prune", "restore", "verify")),
    "barnabas bench consume",
    "barnabas bench group",
    "barnabas bench growth",
    "barnabas bench idle",
    "barnabas bench kafka",
    "barnabas bench metrics",
    "barnabas bench moves",
    "barnabas bench registry",
    "barnabas bench scale",
    "barnabas bench secure",
    "barnabas bench speed",
    "barnabas bench transaction",
    "barnabas bench versus",
    "barnabas chaos clock",
    "barnabas chaos continue",
    "barnabas chaos corrupt",
    "barnabas chaos delay",
    "barnabas chaos disconnect",
    "barnabas chaos error",
    "barnabas chaos fail-disk",
    "barnabas chaos fill-disk",
    "barnabas chaos hang-disk",
    "barnabas chaos isolate",
    "barnabas chaos requests",  # needs a Kafka client: tests/cluster/faults/test_protocol_faults.py runs it
    "barnabas chaos reset",
    "barnabas chaos restart",
    "barnabas chaos slow",
    "barnabas chaos slow-disk",
    "barnabas chaos wipe",
    "barnabas console",
    "barnabas container",
    "barnabas run",
}


def commands_in(line: str) -> list[str]:
    """Return our commands in a line of shell."""
    return re.findall(r"barnabas(?= )(?:[^|<>&;']|'[^']*')+", line)


@pytest.mark.long
@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_a_refusal_has_the_words_that_were_recorded(
    path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    text = path.read_text("utf-8")
    if os.environ.get("REWRITE"):
        path.write_text(record(text), "utf-8")
        return
    monkeypatch.delenv(BOOTSTRAP, raising=False)
    monkeypatch.setenv("COLUMNS", "110")
    with Home() as home:
        monkeypatch.chdir(home.path)
        for turn in turns(text):
            if plain(turn) and (path.stem == "without_a_cluster" or "; see `barnabas" in turn.output):
                assert played(turn, home, capsys) == recorded(turn), AGAIN
            elif path.stem == "without_a_cluster":
                assert home.shell(turn.line) == recorded(turn), AGAIN


def test_commands_about_topics_print_what_was_recorded(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The leader of a partition is random, so all broker ids count as equal."""

    def blurred(text: str) -> str:
        return re.sub(r"(?<![\w.])[1-3](?![\w.])", "N", text)

    with Cluster(brokers=3, isolation="thread") as cluster, Home() as home:
        monkeypatch.setenv(BOOTSTRAP, cluster.bootstrap)
        monkeypatch.setenv("COLUMNS", "110")
        for turn in turns((TRANSCRIPTS / "topics.txt").read_text("utf-8")):
            if not plain(turn) or turn.terminal:
                continue
            if re.search(
                r" (list|describe|configs)\b", turn.line
            ):  # the broker that answers may not know the change yet
                eventually(lambda turn=turn: blurred(played(turn, home, capsys)) == blurred(recorded(turn)), timeout=5)
            assert blurred(played(turn, home, capsys)) == blurred(recorded(turn)), AGAIN


def played(turn: Turn, home: Home, capsys: pytest.CaptureFixture[str]) -> str:
    """Run the command in this process. Return it in the form of a transcript."""
    capsys.readouterr()
    code = main.main(shlex.split(turn.line)[1:])
    said = capsys.readouterr()
    return home.written(turn.line, said.err + said.out, code)


def recorded(turn: Turn) -> str:
    return f"$ {turn.line}\n{turn.output}".rstrip()


def plain(turn: Turn) -> bool:
    """Return whether the line is a single command of ours, which this process can run."""
    return commands_in(turn.line) == [turn.line]


def test_every_command_is_shown_at_work() -> None:
    shown = [
        f"{found.strip()} "
        for path in FILES
        for turn in turns(path.read_text("utf-8"))
        for found in commands_in(turn.line)
    ]
    missing = {command.prog for command in COMMANDS if not any(line.startswith(f"{command.prog} ") for line in shown)}
    assert missing == NOT_PLAYED


@pytest.mark.parametrize("path", FILES, ids=lambda path: path.stem)
def test_what_is_shown_to_work_is_a_command_line(path: Path) -> None:
    for turn in turns(path.read_text("utf-8")):
        wrong = "; see `barnabas" in turn.output and "(exit code 2)" in turn.output
        for found in commands_in(turn.line):
            if not wrong and found != "barnabas --version":  # this option ends the parser
                PARSER.parse_args(shlex.split(found)[1:])


def test_no_transcript_has_a_traceback_or_a_path_of_this_machine() -> None:
    for path in FILES:
        text = path.read_text("utf-8")
        assert text.startswith("# ")
        assert "Traceback" not in text
        assert main.A_BUG not in text
        assert str(Path.home()) not in text.replace("/home/me", "")
        assert "/tmp/barnabas-" not in text
