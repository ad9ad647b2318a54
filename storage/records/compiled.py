"""Loads the optional C extension, record_loops.c. Without it, scan.py and search.py give the same results more slowly.

A checkout has the C file beside the extension. If the file has changed since the build, the extension is not used.
"""

from __future__ import annotations

import sys
import warnings
from contextlib import suppress
from pathlib import Path
from zlib import crc32


def _is_current(built_from: int) -> bool:
    source = Path(__file__).with_name("record_loops.c")
    if source.exists() and crc32(source.read_bytes()) & 0x7FFF_FFFF != built_from:
        warnings.warn(f"{source} has changed and is not used: run `pip install -e .` again", stacklevel=1)
        return False
    return True


IN_USE = False  # only if this is true, `record_loops` may be used
# A free-threaded Python must not load what another Python has built in the same checkout.
if "t" not in getattr(sys, "abiflags", ""):
    with suppress(ImportError):
        from . import record_loops as record_loops

        IN_USE = _is_current(record_loops.SOURCE_CRC)
