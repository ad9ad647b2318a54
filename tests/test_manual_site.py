"""The site of the manual has the files that its pages link to, and its build fails at a broken link."""

import runpy
from importlib.util import find_spec
from pathlib import Path

import pytest

TOOL = runpy.run_path(str(Path(__file__).resolve().parent.parent / "tools" / "manual_site.py"))


def repository(root: Path, text: str) -> Path:
    (root / "docs" / "guides").mkdir(parents=True)
    (root / "docs" / "index.md").write_text("# Manual\n\n## Guides\n\n| [Logs](guides/logs.md) | Where? |\n")
    (root / "docs" / "guides" / "logs.md").write_text(f"# Logs\n\n{text}\n")
    (root / "storage").mkdir()
    (root / "storage" / "log.py").write_text("MOST = 5\n")
    return root


def test_a_linked_file_becomes_a_text_file_and_a_linked_folder_plain_text(tmp_path):
    kept = "[index](../index.md#guides)\n\n```text\n[code](../../storage/log.py)\n```"
    root = repository(tmp_path, f'[five\nlogs](../../storage/log.py "MOST") in [storage](../../storage), {kept}')
    TOOL["copy_pages"](root, tmp_path / "copy")
    page = (tmp_path / "copy" / "guides" / "logs.md").read_text()
    assert page == f'# Logs\n\n[five\nlogs](../source/storage/log.py.txt "MOST") in storage, {kept}\n'
    assert (tmp_path / "copy" / "source" / "storage" / "log.py.txt").read_text() == "MOST = 5\n"


@pytest.mark.parametrize("path", ["../../storage/gone.py", "../../../beside.txt"])
def test_a_link_to_a_file_that_the_repository_lacks_is_refused(tmp_path, path):
    (tmp_path / "beside.txt").touch()
    with pytest.raises(SystemExit, match="which the repository lacks"):
        TOOL["copy_pages"](repository(tmp_path / "root", f"[it]({path})"), tmp_path / "copy")


@pytest.mark.long
@pytest.mark.skipif(find_spec("zensical") is None, reason="the extra `docs` is not installed")
@pytest.mark.parametrize(("link", "builds"), [("../index.md#guides", True), ("../index.md#x", False), ("x.md", False)])
def test_only_a_manual_without_a_broken_link_is_built(tmp_path, link, builds):
    code = TOOL["build"](repository(tmp_path, f"[it]({link})"), tmp_path / "site")
    assert (code == 0, (tmp_path / "site" / "search.json").exists()) == (builds, builds)
