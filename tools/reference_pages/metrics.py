"""The tables of the page of metrics, from their families."""

from barnabas.cluster.monitoring.families import SECTIONS
from barnabas.cluster.monitoring.text import Family

from .markdown import table


def tables() -> str:
    parts = []
    for section in SECTIONS:
        families = [one for one in vars(section).values() if isinstance(one, Family)]
        rows = [(f"`{one.name}`", one.kind, one.labels.replace(",", ", "), one.meaning) for one in families]
        parts += [f"## {section.__doc__}", table(("metric", "type", "labels", "meaning"), rows)]
    return "\n\n".join(parts)
