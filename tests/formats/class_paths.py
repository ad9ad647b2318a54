"""Prints the import paths of the public classes of the Barnabas that runs, for `released_paths.json`.

A class is public if a package for users exports it, or if a public class takes, returns or has it. A module is a path
of the class if it defines or exports it. So is each package that has it.
"""

import inspect
import json
from importlib import import_module
from pathlib import Path
from typing import ClassVar, get_args, get_origin

from public_names import MODULES, exports, hints


def collect(hint, found):
    """Add the classes of Barnabas that an annotation names, and those of their public fields."""
    if get_origin(hint) is ClassVar:
        return
    for inner in hint if isinstance(hint, list) else get_args(hint):
        collect(inner, found)
    if isinstance(hint, type) and hint.__module__.startswith("barnabas") and hint not in found:
        found.add(hint)
        collect([inner for name, inner in hints(hint).items() if not name.startswith("_")], found)


def public_classes(modules):
    found = set()
    for module in {*MODULES, "barnabas.testing"} & modules.keys():
        for value in (getattr(modules[module], name) for name in exports(module)):
            collect(value, found)
            for name, method in inspect.getmembers(value, inspect.isfunction) if isinstance(value, type) else ():
                if not name.startswith("_"):
                    collect(list(hints(method).values()), found)
    return found


def class_paths():
    root, modules = Path(import_module("barnabas").__file__).parent, {}
    for file in sorted(root.rglob("*.py")):
        parts = file.relative_to(root).with_suffix("").parts
        if parts[0] not in ("tests", "tools", "src", "setup", "docs", "configs") and parts[-1] != "__main__":
            name = ".".join(("barnabas", *parts)).removesuffix(".__init__")
            modules[name] = import_module(name)
    public, paths = public_classes(modules), {}
    for path, module in modules.items():
        names = set(exports(path))
        if hasattr(module, "__path__") or path == "barnabas.actors.messages" or path in MODULES:
            names |= vars(module).keys()
        values = {name: getattr(module, name, None) for name in sorted(names) if not name.startswith("_")}
        if found := [name for name, value in values.items() if isinstance(value, type) and value in public]:
            paths[path] = " ".join(found)
    return paths


if __name__ == "__main__":
    print(json.dumps(class_paths()))
