"""The options of the doctor."""

from ..common.arguments import Parser


def add_doctor_options(run: Parser) -> None:
    run.add_argument("--doctor", action="store_true", help="report risky behaviour of the command's Kafka clients")
