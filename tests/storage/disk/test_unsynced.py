"""The set of unflushed files: removing one of thousands does not read the others."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from barnabas.storage.disk.unsynced import Unsynced, inside, moved
from support.seeds import examples

STEPS = ("file", "lazy", "forget", "move", "flush")
PATHS = st.builds("/".join, st.lists(st.sampled_from("abc"), min_size=1, max_size=3))


class _NotToBeRead(dict[str, None]):
    def __iter__(self) -> Iterator[str]:
        raise AssertionError("somebody looks at every dirty path")


@pytest.mark.parametrize("change", ["forget", "move", "ask"])
def test_a_change_of_one_directory_does_not_look_at_the_others(change: str) -> None:
    """Opening a log with a thousand segments took most of a second, and deleting one of 10,000 topics a sixth of a
    second.
    """
    unsynced = Unsynced()
    for partition in range(3):
        unsynced.file(f"orders-{partition}/1.index")
        unsynced.file(f"orders-{partition}/2.index", lazy=True)
    dirty = [unsynced.files, unsynced.lazy_files, unsynced.directories, unsynced.lazy_directories]
    unsynced.files, unsynced.lazy_files, unsynced.directories, unsynced.lazy_directories = map(_NotToBeRead, dirty)
    if change == "forget":
        unsynced.forget("orders-1")
        unsynced.forget("orders-2/1.index")
        assert (len(unsynced.files), len(unsynced.lazy_files)) == (1, 2)
    elif change == "move":
        unsynced.move("orders-1", "gone")
        assert "gone/1.index" in unsynced.files and "gone/2.index" in unsynced.lazy_files
        assert (len(unsynced.files), len(unsynced.lazy_files)) == (3, 3)
    else:
        unsynced.ask("orders-1")
        assert (len(unsynced.files), len(unsynced.lazy_files)) == (4, 2)


def can_be_a_file(path: str, stored: set[str]) -> bool:
    """No disk has a name both as a file and as a directory."""
    return not any(inside(path, known) or inside(known, path) for known in stored - {path})


@settings(max_examples=examples(200))
@given(st.lists(st.tuples(st.sampled_from(STEPS), PATHS, PATHS), max_size=25))
def test_what_is_dirty_is_what_was_written_under_the_name_that_it_has_now(steps: list[tuple[str, str, str]]) -> None:
    unsynced, files, stored = Unsynced(), set[str](), set[str]()
    for step, path, other in steps:
        if step in ("file", "lazy"):
            if can_be_a_file(path, stored):
                unsynced.file(path, lazy=step == "lazy")
                files.add(path)
                stored.add(path)
        elif step == "forget":
            unsynced.forget(path)
            stored = {known for known in stored if not inside(known, path)}
            files = {known for known in files if not inside(known, path)}
        elif step == "flush":
            unsynced.ask("")
            unsynced.drain()
            files.clear()
        elif other not in stored and can_be_a_file(other, stored) and not inside(other, path):
            unsynced.move(path, other)
            files, stored = ({moved(known, path, other) for known in each} for each in (files, stored))
        assert {*unsynced.files, *unsynced.lazy_files} == files
    unsynced.forget("a")
    assert not any(inside(known, "a") for known in (*unsynced.files, *unsynced.directories, *unsynced.lazy_directories))


def test_forgetting_a_directory_forgets_all_below_it() -> None:
    unsynced = Unsynced()
    for path in ("orders-0/1.index", "orders-0/2.index", "orders-1/1.index"):
        unsynced.file(path)
    unsynced.forget("orders-0")
    files, directories = unsynced.drain()
    assert files == ["orders-1/1.index"]
    assert directories == ["", "orders-1"]
