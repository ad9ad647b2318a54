"""The interface of a disk, as actors use it: one data directory. Writes are visible at once and durable after a flush.

Every write goes to the operating system immediately, so it survives a crash of the process. It returns a *generation*:
the number of writes up to and including this one. A flusher outside of the node makes all writes up to a generation
durable, so that they survive a power failure, and reports this generation. An actor never waits for a flush. It sends a
message that depends on a durable write with `after=generation`.

Paths are relative to the data directory and use forward slashes. Readers see the new content of a `replace` at once. On
the real disk the flusher renames the file, so after a crash before the flush the file may have its old content. Two
writes to different files may become durable in either order within one flush. An actor that needs an order must wait
for the generation of the first write.

There are two implementations: `real_disk.RealDisk` uses files, and `memory_disk.MemoryDisk` is for simulations, with
worse faults than real disks have.

A disk raises only `StorageError`. After an error in a write or a flush the disk has failed for good: `failed` has the
reason, and every later write raises. A retry would be wrong. The kernel marks pages that it could not write as clean,
so a second fsync would succeed without the data (ATC'20 Rebello; KAFKA-10778).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NewType, Protocol

Generation = NewType("Generation", int)
JobId = NewType("JobId", int)
Buffer = bytes | bytearray | memoryview
ONE_BUFFER = (bytes, bytearray, memoryview)  # for `isinstance`, which takes ten times as long with a union type

MAX_FILE_NAME = 255
"""The longest name of a file or directory, in bytes, that common file systems allow."""


class StorageError(Exception):
    """An operation of the disk failed. The message has the operation, the path and the cause."""


class DiskFull(StorageError):
    """The disk has no space. The file has no part of the refused write. The disk has *not* failed: later writes may
    succeed.
    """


class OutOfDescriptors(StorageError):
    """This process or this machine has too many open files. A later attempt may succeed."""


class DiskReader(Protocol):
    """The reading half of a disk. Jobs get only this half."""

    def read(self, path: str, offset: int, length: int) -> bytes:
        """Read up to `length` bytes from `offset`, fewer at the end of the file. Raises StorageError if the file does
        not exist or cannot be read.
        """
        ...

    def size(self, path: str) -> int | None:
        """Return the size in bytes, or None if the file does not exist."""
        ...

    def list(self, directory: str) -> list[str]:
        """Return the sorted names in a directory, with a slash after subdirectories, or [] if the directory does not
        exist.
        """
        ...


class HeldFile(Protocol):
    """A file that stays readable as long as this object exists, also after the file was renamed or deleted."""

    def read(self, offset: int, length: int) -> bytes:
        """As `DiskReader.read`. Also raises StorageError if the file was deleted and could not be kept open."""
        ...


class Disk(DiskReader, Protocol):
    """One data directory. The module's docstring explains when writes are durable."""

    @property
    def written(self) -> Generation:
        """The generation of the newest write."""
        ...

    @property
    def synced(self) -> Generation:
        """Every write up to this generation survives a power failure."""
        ...

    @property
    def failed(self) -> str | None:
        """The reason why this disk has failed for good, or None."""
        ...

    @property
    def ignores_case(self) -> bool:
        """Whether the file system treats `A` and `a` as the same name."""
        ...

    def free(self) -> int:
        """Return the free space in bytes, or 0 if the file system cannot create more files."""
        ...

    def hold(self, path: str) -> HeldFile:
        """Hold a file, so that it can be read later under any name. The file must have been written by `append`."""
        ...

    def append(self, path: str, data: Buffer | Sequence[Buffer], *, lazy: bool = False) -> Generation:
        """Append to a file. Creates the file and its directory if necessary. A write that fails halfway is rolled back.

        A `lazy` write (durability "os") does not request a flush. It becomes durable after `flush_lazy`, which the log
        also calls when it rolls a segment. Raises DiskFull, StorageError.
        """
        ...

    def truncate(self, path: str, size: int) -> Generation:
        """Cut a file to `size` bytes. The file must have at least that size."""
        ...

    def replace(self, path: str, data: Buffer) -> Generation:
        """Replace a whole small file atomically: write a temporary file, fsync it, rename it, and fsync the
        directory.
        """
        ...

    def delete(self, path: str) -> Generation:
        """Delete a file, or a directory with all of its content. Does nothing if the path does not exist."""
        ...

    def rename(self, old: str, new: str) -> Generation:
        """Rename a directory or a file. The new name must not exist."""
        ...

    def isolate(self, directory: str) -> None:
        """Let a missing file in `directory` concern this directory only: `take_unflushed` then reports it.

        Without this call, a flush that does not find a file fails the whole disk.
        """
        ...

    def take_unflushed(self) -> dict[str, str]:
        """Return the isolated directories in which the last flushes did not find a file, with the reasons.

        Call this before you use a new generation: the generation does not cover these directories.
        """
        ...

    def flush_lazy(self, prefix: str = "") -> Generation:
        """Include the lazy writes below `prefix` in the next flush. Returns the generation to wait for."""
        ...


class FlushTask(Protocol):
    """One flush of many writes (a group commit), made by `Flushable.start_flush`. Run it in a thread that may block."""

    generation: Generation

    def run(self) -> None:
        """Block until the writes are durable. After a StorageError the caller must mark the disk as failed."""
        ...


class Flushable(Disk, Protocol):
    """A disk with the methods that the flusher needs."""

    def dirty(self) -> bool:
        """Whether there are writes to flush."""
        ...

    def start_flush(self) -> FlushTask:
        """Start a flush that covers every write up to now. Only one flush may run at a time."""
        ...

    def finish_flush(self, flush: FlushTask, error: StorageError | None = None) -> Generation:
        """Record the result of a flush, in the node's thread, and return `synced`. An `error` makes the disk fail."""
        ...

    def close(self) -> None:
        """Close all file descriptors without a flush."""
        ...


def flush_now(disk: Flushable) -> Generation:
    """Flush in the caller's thread, and return `synced`. Only for a disk on which no node runs."""
    flush = disk.start_flush()
    flush.run()
    return disk.finish_flush(flush)
