"""The modules of `AsyncAdmin` follow from those of `Admin`."""

import ast
import runpy
from pathlib import Path

TOOL = Path(__file__).resolve().parents[2] / "tools" / "asyncio_admin.py"


def classes(source):
    return [ast.dump(node) for node in ast.parse(source).body if isinstance(node, ast.ClassDef)]


def test_the_asyncio_admin_is_current():
    modules = runpy.run_path(str(TOOL))["modules"]()
    assert len(modules) >= 4
    for path, source in modules.items():
        assert classes(path.read_text("utf-8")) == classes(source), "run python tools/asyncio_admin.py"
