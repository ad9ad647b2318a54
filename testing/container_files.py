"""Stands in for the file system of a container: it finds mounted and copied files on this machine."""

import tempfile
from collections.abc import Sequence
from pathlib import Path, PurePosixPath
from typing import NamedTuple


class Mount(NamedTuple):
    """A file or a directory at a path of the container."""

    option: str  # the argument of the constructor that has this effect
    source: Path | bytes
    target: PurePosixPath


class ContainerFiles:
    """Bytes are written to a private directory when the broker needs them. `close` removes it."""

    def __init__(self, mounts: Sequence[Mount]) -> None:
        self._mounts = sorted(mounts, key=lambda mount: len(mount.target.parts))[::-1]  # the deepest and latest first
        self._used: set[PurePosixPath] = set()
        self._written: tempfile.TemporaryDirectory[str] | None = None  # None: no bytes were needed

    def locate(self, path: str) -> str:
        """Return where a path of the container is. A path outside of all mounts is one of this machine."""
        wanted = PurePosixPath(path)
        for number, mount in enumerate(self._mounts):
            if wanted.is_relative_to(mount.target):
                self._used.add(mount.target)
                return str(self._on_disk(number, mount) / wanted.relative_to(mount.target))
        return str(Path(path).absolute())

    def _on_disk(self, number: int, mount: Mount) -> Path:
        if isinstance(mount.source, Path):
            return mount.source
        self._written = self._written or tempfile.TemporaryDirectory(prefix="barnabas-files-")
        path = Path(self._written.name, f"{number}-{mount.target.name}")
        path.write_bytes(mount.source)
        return path

    def unused(self) -> set[str]:
        """Return the options with a file that the broker does not read."""
        return {mount.option for mount in self._mounts if mount.target not in self._used}

    def close(self) -> None:
        if self._written is not None:
            self._written.cleanup()
