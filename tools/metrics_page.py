"""Writes the tables at the end of docs/guides/monitoring.md from the families of metrics: `python
tools/metrics_page.py`."""

from pathlib import Path

from barnabas.cluster.monitoring.families import SECTIONS
from barnabas.cluster.monitoring.text import Family

PAGE = Path(__file__).resolve().parent.parent / "docs" / "guides" / "monitoring.md"
MARK = "<!-- The rest is generated: python tools/metrics_page.py -->\n"


def page() -> str:
    lines = [PAGE.read_text("utf-8").partition(MARK)[0] + MARK]
    for section in SECTIONS:
        lines += [f"### {section.__doc__}\n", "| metric | type | labels | meaning |", "| --- | --- | --- | --- |"]
        for family in vars(section).values():
            if isinstance(family, Family):
                lines.append(
                    f"| `{family.name}` | {family.kind} | {family.labels.replace(',', ', ')} | {family.meaning} |"
                )
        lines.append("")
    return "\n".join(lines)


if __name__ == "__main__":
    PAGE.write_text(page(), "utf-8")
