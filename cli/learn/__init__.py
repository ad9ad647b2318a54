"""`learn`: short lessons on a real cluster. Each lesson says what it will do, does it, and checks the result."""

import argparse
import sys
import time

from ..common.arguments import WrongUsage
from ..common.output import as_json, table
from .lessons import LESSONS, find
from .stage import LessonStage, lesson_cluster


def run_learn(arguments: argparse.Namespace) -> int:
    if arguments.lesson is None:
        return _list(arguments)
    lessons = find(arguments.lesson)
    if not lessons:
        names = ", ".join(lesson.name for lesson in LESSONS)
        raise WrongUsage(f"there is no lesson `{arguments.lesson}`, expected all or one of: {names}")
    told: list[dict[str, object]] = []
    with lesson_cluster() as cluster:
        for lesson in lessons:
            stage = LessonStage(cluster, _silent if arguments.json else _say)
            if not arguments.json:
                _heading(lesson.title)
            began = time.monotonic()
            lesson.run(stage)
            told.append(
                {
                    "lesson": lesson.name,
                    "holds": stage.holds,
                    "seconds": round(time.monotonic() - began, 2),
                    "claims": [claim._asdict() for claim in stage.claims],
                }
            )
    if arguments.json:
        as_json(told)
    failed = [str(lesson["lesson"]) for lesson in told if not lesson["holds"]]
    if failed and not arguments.json:
        _say("")
        _say(f"These lessons failed: {', '.join(failed)}.")
    return 1 if failed else 0


def _list(arguments: argparse.Namespace) -> int:
    if arguments.json:
        as_json([{"lesson": lesson.name, "title": lesson.title} for lesson in LESSONS])
    else:
        table(("LESSON", "WHAT IT SHOWS"), [(lesson.name, lesson.title) for lesson in LESSONS])
    return 0


def _heading(title: str) -> None:
    text = f"{title[:1].upper()}{title[1:]}"
    bold, plain = ("\x1b[1m", "\x1b[0m") if sys.stdout.isatty() else ("", "")
    _say("")
    _say(f"{bold}{text}{plain}")
    _say("─" * len(text))


def _say(line: str) -> None:
    print(line, flush=True)


def _silent(line: str) -> None:
    """Ignore a line: with --json only the result is printed."""
