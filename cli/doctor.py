"""`doctor` and `run --doctor`: report risky behaviour of the Kafka clients in a cluster's request log."""

import argparse
import sys
from pathlib import Path

from ..cluster.directory.discovery import existing
from ..cluster.directory.layout import ClusterRefused, FormattedCluster
from ..cluster.doctor.history import History
from ..cluster.doctor.report import Report
from ..cluster.faults.disk_and_clock import allowed, request_directory
from ..transport.kafka.faults.request_log import read_requests
from .common.arguments import data_of
from .common.output import counted, say


def run_doctor(arguments: argparse.Namespace) -> int:
    formatted = existing(data_of(arguments))
    if not allowed(formatted):
        raise ClusterRefused(
            f"the cluster in {formatted.directory} does not log requests: start it with --chaos, or with "
            '`faults = "allowed"` in [cluster]'
        )
    report = _examine(formatted, arguments)
    print(report.json() if arguments.json else "\n".join(report.lines()))
    if findings := report.findings(certain=True):
        say(f"the doctor has {counted(len(findings), 'finding')}")
    return int(bool(findings))


def after_command(formatted: FormattedCluster, arguments: argparse.Namespace, code: int) -> int:
    """Print the report, and return the exit code of `run`, whose command has ended with `code`."""
    report = _examine(formatted, arguments)
    print("\n".join(report.lines()), file=sys.stderr)  # the standard output belongs to the command
    if arguments.doctor_json is not None:
        try:
            report.write_json(Path(arguments.doctor_json))
        except OSError as error:
            say(f"cannot write {arguments.doctor_json}: {error.strerror}")
            return code or 1
    return code or int(bool(report.findings(certain=True)))


def _examine(formatted: FormattedCluster, arguments: argparse.Namespace) -> Report:
    directory, report = request_directory(formatted), Report(arguments.doctor_skip)
    if any(directory.glob("*.1.jsonl")):
        say("the request log was full, so its oldest requests may be gone")
    report.examine(History(read_requests(directory), arguments.doctor_client))
    return report
