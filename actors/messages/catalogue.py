"""Finds all messages of this package, so that no list of them must be kept."""

from importlib import import_module
from pkgutil import iter_modules

from .. import messages
from ..kernel import Message


def all_messages() -> list[type[Message]]:
    """Return every subclass of `Message` that a module of this package defines, sorted by name."""
    modules = [import_module(f"{messages.__name__}.{found.name}") for found in iter_modules(messages.__path__)]
    kinds = [
        kind
        for module in modules
        for kind in vars(module).values()
        if isinstance(kind, type) and issubclass(kind, Message) and kind.__module__ == module.__name__
    ]
    return sorted(kinds, key=lambda kind: kind.__name__)


def wire_messages() -> list[type[Message]]:
    """Return the messages that may arrive from the network."""
    return [kind for kind in all_messages() if vars(kind).get("sent_by")]
