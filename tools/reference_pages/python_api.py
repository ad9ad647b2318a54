"""The page of the Python classes, from their signatures and docstrings.

Signatures come from the source text, so that the page is the same with every version of Python.
"""

import ast
import inspect
import re
from collections.abc import Iterator

from barnabas import Admin, Cluster, Consumer, Producer

CLASSES = (Producer, Consumer, Admin, Cluster)
WIDTH = 100
INTRODUCTION = """# Python classes

The methods of [`Producer`](#producer), [`Consumer`](#consumer), [`Admin`](#admin) and [`Cluster`](#cluster); import
them from `barnabas`. [Options and errors](python-options.md) has what the clients take and raise. The guides to
[Python](../guides/python.md) and to [tests](../guides/testing.md) have examples.

<!-- Generated from the docstrings by tools/reference.py. -->"""


def functions(kind: type) -> Iterator[ast.FunctionDef]:
    """Return the definitions of a class's methods in the order of the source, then those of its base classes."""
    for base in (base for base in kind.__mro__ if base.__module__.startswith("barnabas.")):
        [definition] = ast.parse(inspect.getsource(base)).body
        assert isinstance(definition, ast.ClassDef)
        yield from (node for node in definition.body if isinstance(node, ast.FunctionDef))


def source(node: ast.expr) -> str:
    """Return an expression as text, with the project's quotation marks."""
    return ast.unparse(node).replace("'", '"')


def annotation(node: ast.expr | None) -> str:
    """Return a type as text, also if the source has it in quotation marks."""
    assert node is not None, "public methods have type annotations"
    return source(node).strip('"')


def parameters(kind: type, arguments: ast.arguments) -> list[str]:
    """Return the parameters of a method, without `self` or `cls`."""

    def one(argument: ast.arg, default: ast.expr | None = None) -> str:
        if isinstance(default, ast.Name):  # a constant in the module of the class or of a base class: show its value
            modules = (vars(inspect.getmodule(base)) for base in kind.__mro__)
            default = ast.Constant(next(names[default.id] for names in modules if default.id in names))
        return f"{argument.arg}: {annotation(argument.annotation)}" + (f" = {source(default)}" if default else "")

    positional = arguments.args[1:]
    defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults
    found = [*map(one, positional, defaults)]
    if arguments.vararg or arguments.kwonlyargs:
        found.append("*" + (one(arguments.vararg) if arguments.vararg else ""))
    found += map(one, arguments.kwonlyargs, arguments.kw_defaults)
    return [*found, f"**{one(arguments.kwarg)}"] if arguments.kwarg else found


def signature(kind: type, function: ast.FunctionDef) -> str:
    """Return a code block that shows how to call a method or constructor, or how to read a property."""
    decorators = [source(decorator) for decorator in function.decorator_list]
    name = f"{kind.__name__ if 'classmethod' in decorators else kind.__name__.lower()}.{function.name}"
    result = f" -> {annotation(function.returns)}"
    if function.name == "__init__":
        name, result = kind.__name__, ""
    listed = parameters(kind, function.args)
    text = f"{name}({', '.join(listed)}){result}"
    if "property" in decorators:
        text = f"{name}: {annotation(function.returns)}"
    elif len(text) > WIDTH:
        text = "\n".join([f"{name}(", *(f"    {parameter}," for parameter in listed), f"){result}"])
    return f"```text\n{text}\n```"


def section(kind: type) -> Iterator[str]:
    """Return the paragraphs about one class."""
    methods: dict[str, ast.FunctionDef] = {}
    for function in functions(kind):
        methods.setdefault(function.name, function)
    constructor = methods["__init__"]
    yield from (f"## {kind.__name__}", signature(kind, constructor))
    # The docstring of a client sends readers of the source to its base class for the options.
    options = f"[A table](python-options.md#{kind.__name__.lower()}-options) describes"
    yield re.sub(r"`\w+Core`\sdescribes", options, inspect.getdoc(kind) or "")
    yield from filter(None, [ast.get_docstring(constructor)])
    public = {name: function for name, function in methods.items() if not name.startswith("_")}
    for name, function in public.items():
        docstring = ast.get_docstring(function)
        assert docstring, f"{kind.__name__}.{name} has no docstring"
        yield from (f"### {kind.__name__}.{name}", signature(kind, function), docstring.strip())
        if hasattr(kind, f"{name}_async"):
            yield from (f"### {kind.__name__}.{name}_async", f"`{name}` for asyncio, with the same arguments.")


def page() -> str:
    """Return the whole page."""
    return "\n\n".join([INTRODUCTION, *(part for kind in CLASSES for part in section(kind))]) + "\n"
