"""The options of `run`."""

import argparse

from ..common.arguments import ACCESS, BOOTSTRAP, DATA_VARIABLE, Commands, positive, seconds
from ..common.cluster_options import add_cluster_options
from ..common.registry_options import REGISTRY
from . import on_demand
from .doctor import add_doctor_options

SERVERS = "KAFKA_BOOTSTRAP_SERVERS"


def register(commands: Commands) -> None:
    run = commands.add_parser(
        "run",
        help="run a command with a temporary cluster, and return its exit code",
        examples="""
            barnabas run -- npm test                                three brokers on free ports
            barnabas run --brokers 1 --kafka 9092 -- go test ./...  one broker at 127.0.0.1:9092
            barnabas run --shake -- npm test                        again for each fault that fits
        """,
        notes=f"The command finds the cluster in the variable {SERVERS}, and its registry in {REGISTRY}.\n"
        f"`barnabas` commands and the clients of Barnabas find it in {BOOTSTRAP} and {DATA_VARIABLE}.\n"
        f"With --secure, {ACCESS} names an access file of the first user, and Kafka clients find their\n"
        "settings in KAFKA_SECURITY_PROTOCOL, KAFKA_SSL_CA_LOCATION, KAFKA_SASL_MECHANISM,\n"
        "KAFKA_SASL_USERNAME and KAFKA_SASL_PASSWORD_FILE.",
    )
    run.add_argument("--config", metavar="CONFIG", help="a cluster file, or the name of one that comes with Barnabas")
    add_cluster_options(run)
    add_doctor_options(run)
    option = run.add_argument
    option("--shake", action="store_true", help="run the command again for each fault that fits; a finding gives 1")
    option("--shake-fault", metavar="FAULT", help="shake with this fault only, and show the output of a finding")
    option("--shake-without", action="append", metavar="FAULT", help="leave this fault out; may be repeated")
    option("--shake-repeats", action="store_true", help="the application may handle a record twice")
    option("--shake-spare", action="append", metavar="PATTERN", help="the client ids of the test (default: a guess)")
    option("--shake-limit", type=positive, metavar="N", help="the most faults (default: 6)")
    option("--shake-patience", type=seconds, metavar="SECONDS", help="a stall is this long (default: 10)")
    run.add_argument("words", nargs=argparse.REMAINDER, metavar="-- COMMAND", help="the command and its arguments")
    run.set_defaults(run=on_demand("run", "run_command"))
