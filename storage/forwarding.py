"""Properties that forward to an attribute of another object."""

from operator import attrgetter
from typing import Any


def forwarded(path: str) -> Any:  # noqa: ANN401
    """Return a read-only property for a dotted attribute. Unlike `@property`, it costs no Python call."""
    return property(attrgetter(path))
