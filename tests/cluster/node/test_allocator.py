"""A node reuses the memory of large batches."""

import platform
import subprocess
import sys

import pytest

PROGRAM = """
import resource
from barnabas.cluster.node.allocator import keep_freed_memory
keep_freed_memory()
for _ in range(3):
    before = resource.getrusage(resource.RUSAGE_SELF).ru_minflt
    [bytearray(1 << 20) for _ in range(8)]
print(resource.getrusage(resource.RUSAGE_SELF).ru_minflt - before)
"""


def test_a_python_without_ctypes_keeps_its_allocator():
    assert subprocess.call([sys.executable, "-c", "import sys; sys.modules['ctypes'] = None" + PROGRAM]) == 0


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc's allocator is changed")
def test_later_batches_cause_fewer_page_faults_unless_the_user_decides_otherwise(monkeypatch):
    for name in ("MALLOC_TRIM_THRESHOLD_", "MALLOC_MMAP_THRESHOLD_", "GLIBC_TUNABLES"):
        monkeypatch.delenv(name, raising=False)
    faults = int(subprocess.check_output([sys.executable, "-c", PROGRAM]))
    monkeypatch.setenv("MALLOC_TRIM_THRESHOLD_", "131072")
    assert 4 * faults < int(subprocess.check_output([sys.executable, "-c", PROGRAM]))
