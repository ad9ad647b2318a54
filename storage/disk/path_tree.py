"""A set of paths, ordered by directory. It finds the paths below a directory without a search through all others.

A broker has thousands of directories, and creates and deletes thousands at once.
"""

from __future__ import annotations

from collections.abc import Iterable


def parent(path: str) -> str:
    """Return the directory that contains the path. "" is the data directory."""
    return path.rpartition("/")[0]


class PathTree:
    """A set of paths. It also contains the directories above each path."""

    def __init__(self, paths: Iterable[str] = ()) -> None:
        self._inside: dict[str, dict[str, None]] = {}  # the paths in each directory, in the order of their addition
        for path in paths:
            self.add(path)

    def add(self, path: str) -> None:
        """Add a path and the directories above it."""
        if path:
            directory = parent(path)
            if directory not in self._inside:  # otherwise it is in the set, with all above it
                self._inside[directory] = {}
                self.add(directory)
            self._inside[directory][path] = None

    def discard(self, path: str) -> None:
        """Remove a path that has nothing below it. The directories above it stay."""
        self._inside.get(parent(path), {}).pop(path, None)

    def inside(self, directory: str) -> Iterable[str]:
        """Return the paths directly in a directory."""
        return self._inside.get(directory, ())

    def below(self, path: str) -> list[str]:
        """Return the path and all paths below it. The path itself need not be in the set."""
        found, directories = [path], [path]
        while directories:
            for known in self._inside.get(directories.pop(), ()):
                found.append(known)
                if known in self._inside:
                    directories.append(known)
        return found

    def pop(self, path: str) -> list[str]:
        """Remove the path and all paths below it. Returns them as `below` does."""
        found = self.below(path)
        for known in found:
            self._inside.pop(known, None)
        self.discard(path)
        return found
