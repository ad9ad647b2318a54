"""Shows that `barnabas run --shake` finds a released bug of FastStream, and nothing in the release that repairs it.

    python tools/faststream_stall [--by-hand] [--runs 3]

After a failed commit, a consumer of FastStream 0.5.3 reads nothing more (ag2ai/faststream, issue 1414). The script
installs each release with pip into a temporary environment, and runs application.py there. The exit code is 0 if 0.5.3
fails in every run and 0.5.7 in none, and 2 if the application cannot run at all.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import venv
from pathlib import Path

from barnabas import Cluster
from barnabas.cli.common.arguments import positive

APPLICATION = Path(__file__).resolve().parent / "application.py"
STALLS = {"0.5.3": True, "0.5.7": False}
# The releases of May 2024: not all newer ones work with these two.
LIBRARIES = ["aiokafka==0.10.0", "fast-depends==2.4.2", "anyio==4.3.0", "pydantic==2.7.1", "typing-extensions==4.11.0"]
BARNABAS_RUN = [sys.executable, "-m", "barnabas", "run", "--topic", "orders"]


def install(version: str, folder: Path) -> list[str]:
    """Return the command that runs the application with this release."""
    venv.create(folder, with_pip=True)
    python = str(folder / "bin" / "python")
    pip = [python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*pip, f"faststream[kafka]=={version}", *LIBRARIES], check=True)
    return [python, str(APPLICATION)]


def fails_when_shaken(command: list[str]) -> bool:
    return subprocess.run([*BARNABAS_RUN, "--shake", "--", *command], check=False).returncode != 0


def fails_when_removed(command: list[str]) -> bool:
    """Hold the first commit back, and remove the member meanwhile."""
    with Cluster(faults="allowed") as cluster, cluster.admin() as admin:
        cluster.create_topic("orders")
        delay = cluster.faults.delay("OffsetCommit", 60, when="received")
        with subprocess.Popen(command, env={**os.environ, "KAFKA_BOOTSTRAP_SERVERS": cluster.kafka}) as application:
            with delay:
                delay.wait()
                admin.remove_group_members("billing")
            return application.wait() != 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--by-hand", action="store_true", help="cause the one fault with `cluster.faults` instead")
    parser.add_argument("--runs", type=positive, default=1, help="how often each release runs")
    options = parser.parse_args()
    fails = fails_when_removed if options.by_hand else fails_when_shaken
    failures = {}
    for version in STALLS:
        print(f"FastStream {version}", flush=True)
        with tempfile.TemporaryDirectory() as folder:
            command = install(version, Path(folder))
            if subprocess.run([*BARNABAS_RUN, "--", *command], check=False).returncode:
                print("the application fails without a fault", file=sys.stderr)
                return 2
            failures[version] = sum(fails(command) for _ in range(options.runs))
    for version, count in failures.items():
        print(f"FastStream {version} failed in {count} of {options.runs} runs")
    return 0 if all(failures[version] == options.runs * stalls for version, stalls in STALLS.items()) else 1


if __name__ == "__main__":
    sys.exit(main())
