"""Runs a module of Barnabas in a new Python process, which takes nothing from the user's surroundings.

    subprocess.Popen(**python_module("cli.main", "ps"), stdout=subprocess.PIPE)

`python -m` would prefer a `queue.py` or a `barnabas` in the working directory, run `sitecustomize`, and obey variables
such as PYTHONWARNINGS that the user has set for the application. Here the standard library comes first, Barnabas is the
copy that has this file, and its dependencies are found where the parent process finds them.

The child runs this file as a script, so it imports nothing of Barnabas at its top.
"""

import os
import sys
from importlib.util import module_from_spec, spec_from_file_location
from runpy import run_module
from typing import TypedDict

PARENT_PATH = "BARNABAS_PARENT_PATH"

_KEPT = {  # these say where Python is, where it may write, and how it encodes the names of files
    *("PYTHONHOME", "PYTHONPLATLIBDIR"),
    *("PYTHONDONTWRITEBYTECODE", "PYTHONPYCACHEPREFIX"),
    *("PYTHONUTF8", "PYTHONCOERCECLOCALE"),
}
_SCRIPT = os.path.realpath(__file__)


class Command(TypedDict):
    """Keyword arguments for `subprocess.Popen` and `subprocess.run`."""

    args: list[str]
    env: dict[str, str]


def python_module(module: str, *words: str) -> Command:
    """Return the command that runs `barnabas.MODULE` with these arguments."""
    environment = {name: value for name, value in os.environ.items() if name in _KEPT or not name.startswith("PYTHON")}
    environment[PARENT_PATH] = os.pathsep.join(map(str, sys.path))
    return Command(args=[sys.executable, "-P", "-S", _SCRIPT, module, *words], env=environment)


def _main() -> None:
    sys.path += [entry for entry in os.environ.pop(PARENT_PATH).split(os.pathsep) if entry not in sys.path]
    root = os.path.dirname(os.path.dirname(os.path.dirname(_SCRIPT)))
    spec = spec_from_file_location("barnabas", os.path.join(root, "__init__.py"))
    assert spec is not None and spec.loader is not None, "the package is a folder"
    sys.modules["barnabas"] = package = module_from_spec(spec)
    spec.loader.exec_module(package)
    run_module(f"barnabas.{sys.argv.pop(1)}", run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    _main()
