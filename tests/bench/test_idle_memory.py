"""`bench idle` measures memory on systems without PSS too."""

import psutil

from barnabas.bench.start import memory_of


def test_macos_is_not_asked_for_what_it_lacks(monkeypatch):
    monkeypatch.setattr(psutil, "LINUX", False)
    monkeypatch.setattr(psutil.Process, "memory_full_info", psutil.Process.memory_info)
    assert memory_of(psutil.Process()) > 1 << 20
