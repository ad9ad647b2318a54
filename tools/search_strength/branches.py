"""Counts the branches of the servers' actors and of the storage that seeds reach."""

from __future__ import annotations

import json
import subprocess
import sys
from collections import Counter
from pathlib import Path
from tempfile import TemporaryDirectory

from mutations import ROOT

REPORT = Path("build/branches.json")
"""It has each branch that no seed has reached."""

OUTSIDE = ("storage/disk/", "storage/verify.py", "storage/identity.py")
"""The simulator replaces the real disk by one in memory, and runs no command that works on a stopped node."""

SETTINGS = """\
[run]
branch = True
parallel = True
concurrency = multiprocessing
data_file = {directory}/data
source = {root}/actors,{root}/storage
omit = */actors/clients/*
"""


def print_branches(seeds: range, seconds: float, jobs: int) -> None:
    """Run the seeds, and print the share for each folder."""
    simulate = f"simulate --seeds {seeds[0]}:{seeds[-1]} --seconds {seconds} --jobs {jobs} --save {REPORT.parent}"
    REPORT.parent.mkdir(exist_ok=True)
    with TemporaryDirectory() as directory:
        settings = Path(directory, "settings")
        settings.write_text(SETTINGS.format(directory=directory, root=ROOT))
        for command, *rest in (["run", "-m", "barnabas", *simulate.split()], ["combine"], ["json", "-o", str(REPORT)]):
            arguments = [sys.executable, "-m", "coverage", command, f"--rcfile={settings}", *rest]
            if subprocess.run(arguments, check=command != "run").returncode:
                print("Not all seeds have passed, so the shares may be too low.")
    reached, all_of = Counter[str](), Counter[str]()
    for name, file in json.loads(REPORT.read_text())["files"].items():
        path = Path(name).resolve().relative_to(ROOT)
        inside = () if str(path).startswith(OUTSIDE) else ("all that the simulator runs",)
        for part in (str(path.parent), "all", *inside):
            reached[part] += file["summary"]["covered_branches"]
            all_of[part] += file["summary"]["num_branches"]
    for part, count in sorted((+all_of).items()):
        print(f"{part:30} {reached[part]:5} of {count:5} {reached[part] / count:7.1%}")
