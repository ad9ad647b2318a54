"""The options of `doctor`, and those that `run` has for it."""

import argparse

from ..common.arguments import Commands, Parser, add_data, add_json
from . import on_demand


def register(commands: Commands) -> None:
    doctor = commands.add_parser(
        "doctor",
        help="report risky behaviour of Kafka clients, and the settings that mend it",
        examples="""
            barnabas doctor                        all clients in the request log
            barnabas doctor --client 'billing-*'   these clients are the application
            barnabas doctor --skip weak-acks       without this rule
        """,
        notes='The cluster needs --chaos, or `faults = "allowed"` in [cluster].\n'
        "The exit code is 1 if there is a finding. Hints do not change it.",
    )
    _add_choices(doctor, "--")
    add_json(doctor)
    add_data(doctor)
    doctor.set_defaults(run=on_demand("doctor", "run_doctor"))


def add_doctor_options(run: Parser) -> None:
    run.add_argument("--doctor", action="store_true", help="report risky behaviour of the command's Kafka clients")
    _add_choices(run, "--doctor-")
    run.add_argument("--doctor-json", metavar="FILE", help="also write the doctor's report to this file, as JSON")


def _add_choices(parser: Parser, prefix: str) -> None:
    for name, kind, metavar, text in (
        ("skip", _rule, "RULE", "turn this rule of the doctor off"),
        ("client", str, "PATTERN", "examine only these client ids, which are the application"),
    ):
        parser.add_argument(
            prefix + name,
            dest=f"doctor_{name}",
            action="append",
            default=[],
            type=kind,
            metavar=metavar,
            help=f"{text}; may be repeated",
        )


def _rule(name: str) -> str:
    from ...cluster.doctor.report import Report

    try:
        Report([name])
    except ValueError as wrong:
        raise argparse.ArgumentTypeError(str(wrong)) from None
    return name
