"""The verbs of `bench` that need confluent-kafka. They check for it before they import it.

Each benchmark stops its processes and deletes its data.
"""

import argparse
from importlib.util import find_spec

from ..client.errors import BarnabasError
from .common.ending_signals import interrupt_on_ending_signals
from .parsers.bench import OPERATIONS as OPERATIONS
from .parsers.bench import WRITERS as WRITERS


def run_kafka(arguments: argparse.Namespace) -> int:
    need_confluent_kafka()
    from ..bench.kafka_clients import run

    return run(arguments)


def run_versus(arguments: argparse.Namespace) -> int:
    need_confluent_kafka()
    from ..bench.versus import run

    interrupt_on_ending_signals()  # otherwise Kafka's nodes would outlive this process
    return run(arguments)


def run_transaction(arguments: argparse.Namespace) -> int:
    need_confluent_kafka()
    from ..bench.transactions import run

    interrupt_on_ending_signals()
    return run(arguments)


def run_secure(arguments: argparse.Namespace) -> int:
    need_confluent_kafka()
    from ..bench.secure import run

    return run(arguments)


def need_confluent_kafka() -> None:
    if find_spec("confluent_kafka") is None:
        raise BarnabasError("confluent-kafka is not installed: pip install confluent-kafka")
