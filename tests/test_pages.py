"""Every relative link in Markdown files leads to an existing file and heading, and the reference is current."""

import re
import shutil
import subprocess
import sys
from argparse import SUPPRESS
from pathlib import Path

import pytest

from barnabas import Admin, Cluster, Consumer, Producer
from support.commands import COMMANDS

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


def test_every_page_that_a_message_or_a_file_names_exists() -> None:
    files = [path for folder in (ROOT / "src" / "barnabas").glob("*") for path in (ROOT / folder.name).rglob("*")]
    texts = [path.read_text("utf-8") for path in files if path.suffix in (".py", ".toml", ".yml", ".yaml", ".service")]
    named = {page for text in texts for page in re.findall(r"(?<![\w/])docs/[\w/-]+\.md", text)}
    assert "docs/guides/troubleshooting.md" in named
    assert [page for page in sorted(named) if not (ROOT / page).exists()] == []


def test_a_broken_link_would_be_found(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text("# One title\n\n## Two: `it`, again\n\n## One title\n\n```sh\n# no title\n```\n")
    assert anchors(page) == {"one-title", "two-it-again", "one-title-1"}
    assert LINK.findall("[a](b.md#c) [d](#e) [f](https://g.org) ![h](i.svg)") == [
        ("b.md", "c"),
        ("", "e"),
        ("i.svg", ""),
    ]


@pytest.mark.long
def test_one_command_finds_and_renews_a_page_that_is_out_of_date(tmp_path: Path) -> None:
    """It also shows that all other generated pages are current."""
    docs = shutil.copytree(ROOT / "docs", tmp_path / "docs")
    (docs / "reference" / "events.md").write_text("# Events\n")
    tool = [sys.executable, str(ROOT / "tools" / "reference.py"), "--docs", str(docs)]
    checked = subprocess.run([*tool, "--check"], capture_output=True, text=True, timeout=100, check=False)
    assert checked.stdout == "reference/events.md is out of date: run python tools/reference.py\n", checked.stderr
    assert checked.returncode == 1
    subprocess.run(tool, capture_output=True, timeout=100, check=True)
    assert (docs / "reference" / "events.md").read_text("utf-8") == reference("events.md"), "run tools/reference.py"


def reference(name: str) -> str:
    return (ROOT / "docs" / "reference" / name).read_text("utf-8")


def test_the_reference_has_every_public_member() -> None:
    kinds = (Producer, Consumer, Admin, Cluster)
    members = {f"{kind.__name__}.{name}" for kind in kinds for name in dir(kind) if name[0] != "_"}
    assert set(re.findall(r"^### (.+)$", reference("python-api.md"), re.MULTILINE)) == members


def test_the_reference_has_every_command_with_its_options() -> None:
    _, *parts = re.split(r"^##+ (barnabas .+)$", reference("commands.md"), flags=re.MULTILINE)
    sections = dict(zip(parts[::2], parts[1::2], strict=True))
    for command in COMMANDS:
        shown = re.findall(r"[` ](--?[\w-]+)", FENCED.sub("", sections[command.prog]))
        options = {one for action in command._actions if action.help != SUPPRESS for one in action.option_strings}
        assert options - set(shown) <= {"-h", "--help"}, command.prog


def test_the_reference_has_every_key_of_the_example_of_a_cluster_file() -> None:
    key = re.compile(r"^(?:# +)?([a-z_.]+) = ", re.MULTILINE)
    example = (ROOT / "configs" / "three-brokers.toml").read_text("utf-8")
    assert set(key.findall(reference("cluster-file.md"))) == set(key.findall(example))
