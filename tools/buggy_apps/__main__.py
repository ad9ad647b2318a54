"""Shows which bugs of twelve small applications `--kafka-shake` and `--kafka-doctor` find.

    python tools/buggy_apps [--runs 10] [NAME ...]

Each application has one well-known bug, a repaired twin, and one ordinary test that both pass. The exit code is 0 if
every test passes without the flags, at most one bug is missed, and no twin gets a finding. It needs pytest-asyncio.
One test alone: `pytest tools/buggy_apps -k "no_idempotence and twin" --kafka-shake`.
"""

import argparse
import re
import subprocess
import sys
import time
from pathlib import Path

from barnabas.cli.common.arguments import positive

HERE = Path(__file__).resolve().parent
SHAKE, DOCTOR = "--kafka-shake", "--kafka-doctor"
ROW = "{:<16} {:<31} {:<6} {:<14} {:<14} {}"


def fails(test: str, *flags: str, show: bool) -> bool:
    """Run one test in a new pytest. With `show`, print the output of a failure."""
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", test, *flags]
    done = subprocess.run(command, cwd=HERE, capture_output=True, text=True, check=False)
    if done.returncode not in (0, 1):  # pytest itself has failed, for example at an unknown flag
        sys.exit(f"{' '.join(command)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
    if show and done.returncode:
        print(done.stdout + done.stderr, file=sys.stderr)
    return done.returncode == 1


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="a part of the name of a bug or a library")
    parser.add_argument("--runs", type=positive, default=1, help="how often each twin runs")
    parser.add_argument("--findings", action="store_true", help="print the findings for the bugs too")
    options = parser.parse_args()
    tests = [
        (path, name)
        for path in sorted(HERE.glob("test_*.py"))
        for name in re.findall(r"def (test_\w+)", path.read_text("utf-8"))
        if not options.names or any(part in f"{path.name}::{name}" for part in options.names)
    ]
    if not tests:
        parser.error("no bug has such a name")

    found = broken = alarms = 0
    print(ROW.format("library", "bug", "clean", "shake", "doctor", "findings for the twin"), flush=True)
    for path, name in tests:
        test, cells = f"{path.name}::{name}", ["FAILS", "", "", ""]
        if fails(test, show=True):
            broken += 1
        else:
            results = []
            for flag in (SHAKE, DOCTOR):
                start = time.monotonic()
                result = "found" if fails(f"{test}[bug]", flag, show=options.findings) else "-"
                results.append(f"{result} ({time.monotonic() - start:.0f} s)")
            wrong = sum(fails(f"{test}[twin]", SHAKE, DOCTOR, show=True) for _ in range(options.runs))
            found += any(cell.startswith("found") for cell in results)
            alarms += wrong
            cells = ["passes", *results, f"{wrong} of {options.runs} runs"]
        library, bug = path.stem.removeprefix("test_").replace("_", "-"), name.removeprefix("test_")
        print(ROW.format(library, bug, *cells), flush=True)
    print(f"\n{found} of {len(tests)} bugs found, {alarms} findings for twins, {broken} tests fail without the flags")
    return 0 if found >= max(1, len(tests) - 1) and not alarms and not broken else 1


if __name__ == "__main__":
    sys.exit(main())
