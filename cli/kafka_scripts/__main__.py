"""Runs a script: `python -m barnabas.cli.kafka_scripts kafka-topics --list ...`."""

import signal
import sys

from . import api_versions, topics

SCRIPTS = {"kafka-topics": topics.main, "kafka-broker-api-versions": api_versions.main}

if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    sys.exit(SCRIPTS[sys.argv[1]](sys.argv[2:]))
