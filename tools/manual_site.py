"""Builds the manual as a site with search. A broken link fails the build. It needs the extra `docs`.

python tools/manual_site.py [DIRECTORY]      # by default build/site
python -m http.server -b 127.0.0.1 -d build/site

The pages are written for the repository, so Zensical gets a copy of them. The menu comes from docs/index.md. A file
outside docs/ that a page links to becomes a text file of the site, and a link to a folder becomes its plain text.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
FENCED_OR_LINK = re.compile(
    r'^```.*?^```$|\[(?P<text>[^\[\]]*)\]\((?P<path>\.\./[^)#\s]*)(?:#[^)\s]*)?(?P<title> "[^"]*")?\)',
    re.MULTILINE | re.DOTALL,
)
SETTINGS = {
    "site_name": "Barnabas",
    "theme": {
        "font": False,  # otherwise each page loads fonts from another host
        "features": ["content.code.copy", "navigation.footer", "navigation.sections", "search.highlight"],
    },
    # Only what GitHub's Markdown has too, with the same anchors.
    "markdown_extensions": [
        "pymdownx.highlight",
        "pymdownx.superfences",
        {"toc": {"permalink": True, "slugify": {"object": "pymdownx.slugs.slugify", "kwds": {"case": "lower"}}}},
    ],
}


def menu(index: str) -> list[dict[str, object]]:
    """Return the parts of the index with their pages, as Zensical's `nav`."""
    found: list[dict[str, object]] = [{"Contents": "index.md"}]
    for part in index.split("\n## ")[1:]:
        pages = re.findall(r"^\| \[(.+?)\]\((.+?)\) \|", part, re.MULTILINE)
        found.append({part.partition("\n")[0]: [{title: path} for title, path in pages]})
    return found


def copy_pages(root: Path, target: Path) -> None:
    """Copy the folder `docs` of a repository, and the files outside it that its pages link to."""
    docs = root / "docs"
    shutil.copytree(docs, target)
    for page in docs.rglob("*.md"):
        copy = target / page.relative_to(docs)

        def relinked(link: re.Match[str], page: Path = page, copy: Path = copy) -> str:
            if link["path"] is None:
                return link[0]
            linked = Path(os.path.normpath(page.parent / link["path"]))
            if linked.is_relative_to(docs):
                return link[0]
            if not linked.is_relative_to(root) or not linked.exists():
                raise SystemExit(f"{page.relative_to(root)} links to {link['path']}, which the repository lacks")
            if linked.is_dir():
                return link["text"]
            text_file = target / "source" / f"{linked.relative_to(root)}.txt"
            text_file.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(linked, text_file)
            return f"[{link['text']}]({os.path.relpath(text_file, copy.parent)}{link['title'] or ''})"

        copy.write_text(FENCED_OR_LINK.sub(relinked, page.read_text("utf-8")), "utf-8")


def build(root: Path, site: Path) -> int:
    """Build the site of a repository, and return Zensical's exit code."""
    with tempfile.TemporaryDirectory() as work:
        copy_pages(root, Path(work, "docs"))
        settings = Path(work, "mkdocs.yml")  # JSON is YAML too
        settings.write_text(json.dumps({**SETTINGS, "nav": menu((root / "docs" / "index.md").read_text("utf-8"))}))
        command = [sys.executable, "-m", "zensical", "build", "--strict", "--config-file", str(settings)]
        code = subprocess.run(command, cwd=work, check=False).returncode
        if code == 0:
            shutil.copytree(Path(work, "site"), site, dirs_exist_ok=True)
        return code


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", nargs="?", type=Path, default=ROOT / "build" / "site")
    sys.exit(build(ROOT, parser.parse_args().directory))
