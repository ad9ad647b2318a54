"""Check the content of a wheel. `.ci/run` calls `python tests/check_wheel.py WHEEL`.

The wheel must contain every module and data file of the package `barnabas`, as plain files, and nothing else.
It must contain the C extension if this machine can build it.
"""

import os
import shlex
import shutil
import stat
import sys
import sysconfig
import zipfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
EXTENSION = "barnabas/storage/records/record_loops.abi3.so"


def can_compile() -> bool:
    """Whether this Python has the stable ABI, its headers, and a compiler."""
    if sys.implementation.name != "cpython" or sysconfig.get_config_var("Py_GIL_DISABLED"):
        return False
    compiler = shlex.split(os.environ.get("CC") or sysconfig.get_config_var("CC"))[0]
    return bool(shutil.which(compiler)) and Path(sysconfig.get_path("include"), "Python.h").exists()


def expected() -> set[str]:
    files = {ROOT / name for name in ("__init__.py", "__main__.py", "py.typed")}
    for package in ROOT.glob("*/__init__.py"):
        files |= {*package.parent.rglob("*.py"), *package.parent.rglob("*.pyi"), *package.parent.rglob("data/*")}
    files |= {*(ROOT / "configs").rglob("*")}
    files = {file for file in files if file.is_file() and not file.name.startswith(".")}
    return {f"barnabas/{file.relative_to(ROOT).as_posix()}" for file in files}


def complaints(wheel: Path, *, compiled: bool) -> list[str]:
    with zipfile.ZipFile(wheel) as archive:
        entries = archive.infolist()
    found = {entry.filename for entry in entries if ".dist-info/" not in entry.filename}
    wanted = expected() | ({EXTENSION} if compiled else set())
    links = [entry.filename for entry in entries if stat.S_ISLNK(entry.external_attr >> 16)]
    return [
        *(f"{name} is a link" for name in links),
        *(f"{name} is missing" for name in sorted(wanted - found)),
        *(f"{name} does not belong" for name in sorted(found - wanted)),
    ]


if __name__ == "__main__":
    wrong = complaints(Path(sys.argv[1]), compiled=can_compile())
    for line in wrong:
        print(line)
    print(f"{Path(sys.argv[1]).name}: {'not complete' if wrong else 'complete'}")
    sys.exit(bool(wrong))
