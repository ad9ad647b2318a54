"""Compares the transactions of Barnabas with those of Apache Kafka, with the clusters and turns of `versus`.

The columns differ only in the topics of the records. Barnabas always flushes the decisions of its coordinator, and
Apache Kafka never does.
"""

import argparse
import time
from contextlib import ExitStack

from .versus import SETTLE_S, Comparison, VersusReport, show
from .versus_program import Program

TRANSACTION_S = 0.1


def measure(rounds: int, seconds: float, warm_up_s: float | None) -> VersusReport:
    """Measure both systems, or Barnabas alone where Apache Kafka cannot run."""
    with ExitStack() as running:
        comparison = Comparison(running, warm_up_s, lambda program: _figures(program, seconds))
        for programs in comparison.turns(rounds):
            for column, program in programs.items():
                time.sleep(min(SETTLE_S, seconds))
                comparison.note(column, _figures(program, seconds))
    return comparison.report(seconds)


def _figures(program: Program, seconds: float) -> dict[str, float]:
    commits, transactions = program.small_transactions(seconds)
    plain = program.produce(100, seconds).records_per_s
    transactional = program.long_transactions(100, TRANSACTION_S, seconds).records_per_s
    return {
        **{f"commit of a small transaction, p{share}, ms": commits.at(share / 100) for share in (50, 99)},
        **{f"whole small transaction, p{share}, ms": transactions.at(share / 100) for share in (50, 99)},
        "plain records of 100 B, records/s": plain,
        "in transactions of 100 ms, records/s": transactional,
        "transactions divided by plain records": transactional / plain,
    }


def run(arguments: argparse.Namespace) -> int:
    """Run `barnabas bench transaction`. Returns the exit code."""
    show(measure(arguments.rounds, arguments.seconds, arguments.warm_up), as_json=arguments.json)
    return 0
