"""A cluster of release 0.2.0 is upgraded under load and taken back: runs `tools/rolling_upgrade.py`."""

import shutil
import subprocess
from pathlib import Path

import pytest

from support.real_clusters import home

ROOT = Path(__file__).resolve().parents[2]
COMMIT = "81654e7"


def git_has_the_release() -> bool:
    words = ["git", "-C", ROOT, "cat-file", "-e", f"{COMMIT}^{{commit}}"]
    return shutil.which("git") is not None and subprocess.run(words, capture_output=True, check=False).returncode == 0


@pytest.mark.long
def test_no_write_fails_and_groups_keep_their_members(tmp_path: Path) -> None:
    if not git_has_the_release():
        pytest.skip(f"git does not have commit {COMMIT}, which is release 0.2.0")
    with home(tmp_path) as place:
        tool = place.begin([str(ROOT / "tools" / "rolling_upgrade.py"), "--commit", COMMIT])
        out, err = tool.communicate()
        assert tool.returncode == 0, out + err
