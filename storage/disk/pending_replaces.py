"""The pending replacements of a disk, by path and by directory.

The creation of a topic may start thousands of replacements at once. Meanwhile the broker lists, moves and deletes
single directories. So these operations must not go through all replacements.
"""

from __future__ import annotations

from collections.abc import Iterator

from .flush import Pending
from .path_tree import PathTree
from .unsynced import moved


class PendingReplaces:
    """A dict of `Pending` by path, with a fast search by directory."""

    def __init__(self) -> None:
        self._by_path: dict[str, Pending] = {}
        self._tree = PathTree()

    def __len__(self) -> int:
        return len(self._by_path)

    def __contains__(self, path: str) -> bool:
        return path in self._by_path

    def __iter__(self) -> Iterator[Pending]:
        """Iterate in the order in which the replacements were started or moved."""
        return iter(self._by_path.values())

    def get(self, path: str) -> Pending | None:
        """Return the pending replacement of this path, or None."""
        return self._by_path.get(path)

    def put(self, pending: Pending) -> None:
        """Add a replacement, instead of an older one of the same path."""
        self._by_path[pending.path] = pending
        self._tree.add(pending.path)

    def pop(self, path: str) -> Pending:
        """Remove a replacement that is finished or cancelled."""
        self._tree.discard(path)
        return self._by_path.pop(path)

    def move(self, old: str, new: str) -> None:
        """Note the new name of the path and of everything below it."""
        for path in self._tree.pop(old):
            if pending := self._by_path.pop(path, None):
                pending.path = moved(path, old, new)
                self.put(pending)

    def names(self, directory: str) -> list[str]:
        """Return the names in this directory that have a pending replacement."""
        return [path.rpartition("/")[2] for path in self._tree.inside(directory) if path in self._by_path]

    def inside(self, path: str) -> list[str]:
        """Return the path and the paths below it that have a pending replacement."""
        return [known for known in self._tree.below(path) if known in self._by_path]
