"""Log files stay bounded, and the newest lines are always where people look."""

import subprocess
import sys
from pathlib import Path

from barnabas.cluster.directory.formatting import never_used
from barnabas.cluster.directory.layout import LOG_FILE
from barnabas.cluster.directory.rotating_log import OLD_FILES, OLD_LOG_FILES, RotatingLog


def test_a_log_file_keeps_its_newest_lines_and_a_few_old_files(tmp_path: Path) -> None:
    log = RotatingLog(tmp_path / LOG_FILE, limit=1_000)
    for number in range(1_000):
        log.write(f"line {number}\n")
    log.close()
    paths = [tmp_path / name for name in (*OLD_LOG_FILES, LOG_FILE)]
    assert sorted(tmp_path.iterdir()) == sorted(paths)
    assert len(paths) == OLD_FILES + 1
    assert all(path.stat().st_size <= 1_000 for path in paths)
    lines = "".join(path.read_text() for path in paths).splitlines()
    assert lines == [f"line {number}" for number in range(1_000 - len(lines), 1_000)]
    assert (tmp_path / LOG_FILE).read_text().endswith("line 999\n")
    assert never_used(tmp_path)


def test_a_log_that_was_begun_is_continued(tmp_path: Path) -> None:
    for text in ("one\n", "two: 100 %s\n"):
        log = RotatingLog(tmp_path / LOG_FILE)
        log.write(text)
        log.close()
    assert (tmp_path / LOG_FILE).read_text() == "one\ntwo: 100 %s\n"


def test_standard_output_and_error_follow_the_log_to_its_next_file(tmp_path: Path) -> None:
    program = f"""
import os
from pathlib import Path
from barnabas.cluster.directory.rotating_log import RotatingLog
log = RotatingLog(Path({str(tmp_path / LOG_FILE)!r}), standard_streams=True, limit=100)
os.write(2, b"a traceback\\n")
log.write("x" * 90 + "\\n")
os.write(1, b"a word\\n")
os.write(2, b"another traceback\\n")
"""
    ran = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    assert (ran.stdout, ran.stderr) == ("", "")
    assert (tmp_path / f"{LOG_FILE}.1").read_text() == "a traceback\n"
    assert (tmp_path / LOG_FILE).read_text() == "x" * 90 + "\na word\nanother traceback\n"


def test_a_full_disk_costs_lines_and_nothing_else(tmp_path: Path) -> None:
    (tmp_path / LOG_FILE).symlink_to("/dev/full")
    log = RotatingLog(tmp_path / LOG_FILE)
    log.write("lost\n")
    log.write("lost, too\n")
    log.close()
