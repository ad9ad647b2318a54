"""`learn`: short lessons on a real cluster. Each lesson says what it will do, does it, and checks the result."""

import argparse

from ..common.arguments import Commands, WrongUsage, add_json


def register(commands: Commands) -> None:
    learn = commands.add_parser(
        "learn",
        help="learn how a cluster works, in short lessons on a real one",
        examples="""
            barnabas learn               list the lessons
            barnabas learn failover      one of them
            barnabas learn all           one after the other, on one cluster
        """,
        notes="A lesson runs in a new cluster and deletes it afterwards. The exit code is 1 if a check fails.",
    )
    learn.add_argument("lesson", nargs="?", metavar="LESSON", help="name of a lesson, or all")
    add_json(learn)
    learn.set_defaults(run=run_learn)


def run_learn(arguments: argparse.Namespace) -> int:
    from .lessons import LESSONS, find

    if arguments.lesson is None:
        return _list(as_json=arguments.json)
    lessons = find(arguments.lesson)
    if not lessons:
        names = ", ".join(lesson.name for lesson in LESSONS)
        raise WrongUsage(f"there is no lesson `{arguments.lesson}`, expected all or one of: {names}")
    import time

    from .stage import LessonStage, lesson_cluster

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
        from ..common.output import as_json

        as_json(told)
    failed = [str(lesson["lesson"]) for lesson in told if not lesson["holds"]]
    if failed and not arguments.json:
        _say("")
        _say(f"These lessons failed: {', '.join(failed)}.")
    return 1 if failed else 0


def _list(*, as_json: bool) -> int:
    from ..common.output import as_json as print_json
    from ..common.output import table
    from .lessons import LESSONS

    if as_json:
        print_json([{"lesson": lesson.name, "title": lesson.title} for lesson in LESSONS])
    else:
        table(("LESSON", "WHAT IT SHOWS"), [(lesson.name, lesson.title) for lesson in LESSONS])
    return 0


def _heading(title: str) -> None:
    import sys

    text = f"{title[:1].upper()}{title[1:]}"
    bold, plain = ("\x1b[1m", "\x1b[0m") if sys.stdout.isatty() else ("", "")
    _say("")
    _say(f"{bold}{text}{plain}")
    _say("─" * len(text))


def _say(line: str) -> None:
    print(line, flush=True)


def _silent(line: str) -> None:
    """Ignore a line: with --json only the result is printed."""
