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
    """What a build needs, in a folder whose name is not a module's, with text files in place of links."""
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


def test_a_copy_without_links_builds_a_complete_wheel(copy: Path, tmp_path: Path) -> None:
    (copy / "orders.py").write_text("a script of somebody who tries Barnabas")
    outdated = copy / "build" / "lib" / "barnabas" / "storage" / "deleted.py"
    outdated.parent.mkdir(parents=True)
    outdated.write_text("left by an earlier build")

    done = subprocess.run(
        [sys.executable, "-c", BUILD, tmp_path], cwd=copy, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    [wheel] = tmp_path.glob("*.whl")
    assert complaints(wheel, compiled=can_compile()) == []
