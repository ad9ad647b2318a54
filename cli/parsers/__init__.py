"""The options and the help of all commands: one file for each family, with a function `register(commands)`.

The help and the completion load all these files, so they import little. The code of a command is loaded when it runs.
"""

import argparse
from collections.abc import Callable
from importlib import import_module


def on_demand(module: str, function: str) -> Callable[[argparse.Namespace], int]:
    """Return a function that imports a module of `cli`, and runs the command in it. With a leading dot, the module
    lies beside `cli`.
    """

    def run(arguments: argparse.Namespace) -> int:
        code: int = getattr(import_module(f"..{module}", __name__), function)(arguments)
        return code

    return run
