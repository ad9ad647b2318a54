"""A wheel can be built from any copy of the repository, also from a zip file in which links became text."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from check_wheel import can_compile, complaints

ROOT = Path(__file__).resolve().parent.parent
BUILD = "import sys; from setuptools import build_meta; build_meta.build_wheel(sys.argv[1])"


@pytest.fixture
def copy(tmp_path: Path) -> Path:
    """Copy the files for a build into a folder whose name is no module name. Text files replace the links."""
    made = tmp_path / "barnabas-main"
    made.mkdir()
    for path in ROOT.iterdir():
        if path.is_file() and not path.name.startswith("."):
            shutil.copy(path, made)
        elif (path / "__init__.py").is_file() or path.name in {"configs", "src"}:
            ignored = shutil.ignore_patterns("__pycache__", "*.egg-info")
            shutil.copytree(path, made / path.name, symlinks=True, ignore=ignored)
    for link in (made / "src" / "barnabas").iterdir():
        if link.is_symlink():
            target = os.readlink(link)
            link.unlink()
            link.write_text(target)
    return made


def built(copy: Path, **variables: str) -> Path:
    command = [sys.executable, "-c", BUILD, copy.parent]
    done = subprocess.run(command, cwd=copy, env=os.environ | variables, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    [wheel] = copy.parent.glob("*.whl")
    return wheel


@pytest.mark.long
def test_a_copy_without_links_builds_a_complete_wheel_also_if_the_compiler_fails(copy: Path) -> None:
    (copy / "orders.py").write_text("a script of somebody who tries Barnabas")
    assert complaints(built(copy), compiled=can_compile()) == []

    [package] = copy.glob("build/lib*/barnabas")
    (package / "storage" / "deleted.py").write_text("left by the earlier build, like its extension")
    assert complaints(built(copy, CC="false"), compiled=False) == []
