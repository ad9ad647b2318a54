"""Every relative link in Markdown files leads to an existing file and heading."""

import re
import runpy
from pathlib import Path

import pytest

from barnabas import Admin, Cluster

ROOT = Path(__file__).resolve().parent.parent
ELSEWHERE = {"src", "build", "dist"}  # links to folders that are checked anyway, and the results of builds
LINK = re.compile(r"\]\((?!https?:|mailto:)([^)#\s]*)(?:#([^)\s]+))?\)")
FENCED = re.compile(r"^```.*?^```$", re.MULTILINE | re.DOTALL)


def pages() -> list[Path]:
    released = ROOT / "tests" / "formats"  # copies of single pages, whose linked pages are missing
    found = (path for path in ROOT.rglob("*.md") if released not in path.parent.parents)
    parts = [(path, path.relative_to(ROOT).parts) for path in found]
    return sorted(
        path for path, names in parts if names[0] not in ELSEWHERE and not any(n.startswith(".") for n in names)
    )


def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub gives to the headings of a page."""
    found: dict[str, int] = {}
    names = set()
    for title in re.findall(r"^#+ (.+)$", FENCED.sub("", page.read_text("utf-8")), re.MULTILINE):
        name = re.sub(r"[^\w\- ]", "", title.strip().lower()).replace(" ", "-")
        before = found.get(name, 0)
        found[name] = before + 1
        names.add(f"{name}-{before}" if before else name)
    return names


@pytest.mark.parametrize("page", pages(), ids=lambda page: page.relative_to(ROOT).as_posix())
def test_links_lead_somewhere(page: Path) -> None:
    broken = []
    for path, anchor in LINK.findall(FENCED.sub("", page.read_text("utf-8"))):
        target = (page.parent / path).resolve() if path else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            broken.append(f"{path}{'#' if anchor else ''}{anchor}")
    assert broken == []


def test_the_index_lists_every_page() -> None:
    docs = ROOT / "docs"
    listed = re.findall(r"^\| \[[^]]+\]\(([^)]+)\) \|", (docs / "index.md").read_text("utf-8"), re.MULTILINE)
    assert sorted(["index.md", *listed]) == sorted(page.relative_to(docs).as_posix() for page in docs.rglob("*.md"))


def test_a_broken_link_would_be_found(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text("# One title\n\n## Two: `it`, again\n\n## One title\n\n```sh\n# no title\n```\n")
    assert anchors(page) == {"one-title", "two-it-again", "one-title-1"}
    assert LINK.findall("[a](b.md#c) [d](#e) [f](https://g.org) ![h](i.svg)") == [
        ("b.md", "c"),
        ("", "e"),
        ("i.svg", ""),
    ]


def test_the_reference_is_current_and_has_every_public_member() -> None:
    page = (ROOT / "docs" / "reference" / "python-api.md").read_text("utf-8")
    assert page == runpy.run_path(str(ROOT / "tools" / "reference.py"))["page"](), "run python tools/reference.py"
    members = {f"{kind.__name__}.{name}" for kind in (Admin, Cluster) for name in dir(kind) if name[0] != "_"}
    assert set(re.findall(r"^### (.+)$", page, re.MULTILINE)) == members
