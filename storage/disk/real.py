"""The disk of a real node: files below one directory.

*Threads.* Everything here runs on the node's thread, except `RealFlush.run`. That method may block, so it runs in
another thread while the node continues to write, rename and delete. `flush.py` has the rules that make this safe. A job
reads through a `FileReader`, which shares no state with the disk.

*Descriptors.* Recently used files stay open (`files.py`). A flush works on descriptors of its own, so the disk
may close these. After the deletion of a large file, another thread frees its blocks (`reaper.py`).

*Failed appends.* The kernel may write half of an append and then report ENOSPC. Then the disk cuts the file back to its
old size. If even that fails, the disk has failed, because a whole batch after half a batch would be corruption.

*Replacements.* The new content of a file is written to `.replacing/<n>` at once. So the caller notices a full disk
immediately. In the flusher this error would be fatal. The flusher makes the content durable and renames the file into
place. Until then an overlay shows the new content to readers. An append to a file with a pending replacement, or its
truncation, is another replacement.

*Errors.* The disk fails after any error in writing contents, except for missing space. It does not fail after errors in
reading, after errors with names (a file that cannot be created or opened, a directory that cannot be renamed or
removed), or after invalid requests. These errors concern a single place on the disk, so the caller decides how to
continue.
"""

from __future__ import annotations

import errno
import fcntl
import itertools
import os
import shutil
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from .descriptors import descriptor_budget
from .files import FileReader, OpenFile, OpenFiles
from .flush import OUT_OF_DESCRIPTORS, FlushTarget, FlushThreads, Pending, RealFlush, System, sentence
from .full_sync import full_sync
from .held_files import FileHold, FileHolds
from .interface import ONE_BUFFER, Buffer, DiskFull, FlushTask, Generation, OutOfDescriptors, StorageError
from .path_tree import parent
from .pending_replaces import PendingReplaces
from .reaper import Reaper
from .reserved_space import NO_ROOM, ReservedSpace
from .syncfs import FileSystemSync
from .unsynced import LOCK, REPLACING, Unsynced, ancestors, checked, checked_directory, inside

NO_SPACE = {errno.ENOSPC, errno.EDQUOT, errno.EFBIG}
REFUSED = {errno.ENOENT, errno.ENOTDIR, errno.EISDIR, errno.EEXIST, errno.ENAMETOOLONG, *OUT_OF_DESCRIPTORS}
BUFFERS_PER_CALL = 1024  # IOV_MAX on Linux and macOS
FREE_IS_TRUE_FOR = 1.0
DELETED_SHARE = 8  # one of this many descriptors may belong to a deleted file that a client still reads
REAPED_SHARE = 4  # and one of this many to a deleted file whose space is not free yet

F = TypeVar("F")


class RealDisk(FileReader):
    """A `Flushable` disk with real files. `free()` is 0 while the file system has at most `reserve` bytes."""

    def __init__(
        self,
        root: Path,
        *,
        reserve: int = 0,
        open_files: int | None = None,
        system: System | None = None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        super().__init__(Path(os.path.abspath(root)), system)
        self._reserve = reserve
        self._clock = clock
        self._failure: str | None = None
        self._unsynced = Unsynced()
        self._open = OpenFiles(self._root, open_files or descriptor_budget().files, self._unsynced.files)
        self._overlay = PendingReplaces()
        self._isolated: set[str] = set()  # directories in which a missing file does not fail the whole disk
        self._unflushed: dict[str, str] = {}  # isolated directories in which a file was missing, with the reasons
        self._flush: RealFlush | None = None  # the flush in progress
        self._reaper = Reaper(max(1, self._open.limit // REAPED_SHARE))
        self._holds = FileHolds(self._root, self, self._reaper, max(1, self._open.limit // DELETED_SHARE))
        self._rename_lock = threading.Lock()  # held while names change that a flush may be using
        self._threads = FlushThreads()
        # The time of the last measurement, and the free bytes then, minus the bytes written since.
        self._free = (float("-inf"), 0)
        self._reserved_space: ReservedSpace | None = None  # set by `lock` if there is a reserve
        self._lock: int | None = None  # the descriptor that holds the flock, set by `lock`
        try:
            os.makedirs(self._root, exist_ok=True)
            os.makedirs(f"{self._root}/{REPLACING}", exist_ok=True)
            unfinished = set(os.listdir(f"{self._root}/{REPLACING}"))  # of a killed process; `lock` removes them
        except OSError as error:
            raise StorageError(sentence("open", self._root, error)) from error
        self._temporary = itertools.filterfalse(unfinished.__contains__, map(str, itertools.count()))  # free names
        self._ignores_case = os.path.isdir(f"{self._root}/{REPLACING.upper()}")
        sync_all = self._system.sync_all if self._system.can_sync_all(self._root) else None
        self._file_system_sync = FileSystemSync(self._root, sync_all, self._system.unwritten_bytes, clock)

    # -- state and reading

    @property
    def written(self) -> Generation:
        return self._unsynced.written

    @property
    def synced(self) -> Generation:
        return self._unsynced.synced

    @property
    def failed(self) -> str | None:
        return self._failure

    @property
    def ignores_case(self) -> bool:
        return self._ignores_case

    def reader(self) -> FileReader:
        """Return a reader for jobs in other threads."""
        return FileReader(Path(self._root), self._system)

    def free(self) -> int:
        asked, free = self._free
        if self._clock() - asked >= FREE_IS_TRUE_FOR:
            try:
                free = self._system.free(self._root)
            except OSError as error:
                raise StorageError(sentence("ask for the free space of", self._root, error)) from error
            if free > self._reserve and self._reserved_space is not None and not self._reserved_space.full:
                self._reserved_space.refill()
            self._free = (self._clock(), free)
        return free if free > self._reserve else 0

    def read(self, path: str, offset: int, length: int) -> bytes:
        if pending := self._overlay.get(path):
            assert min(offset, length) >= 0, f"read of {length} bytes at {offset}"
            return pending.data[offset : offset + length]
        file = self._existing("read", path)
        return self._read(file.fd, file.size, path, offset, length)

    def size(self, path: str) -> int | None:
        if pending := self._overlay.get(path):
            return len(pending.data)
        if file := self._open.get(path):
            return file.size
        return super().size(path)

    def list(self, directory: str) -> list[str]:
        names = super().list(directory)
        if not self._overlay:
            return names
        return sorted({*names, *self._overlay.names(checked_directory(directory))})

    def hold(self, path: str) -> FileHold:
        if self.size(path) is None:
            raise StorageError(f"hold {path}: it does not exist")
        return self._holds.hold(path)

    # -- writing

    def append(self, path: str, data: Buffer | Sequence[Buffer], *, lazy: bool = False) -> Generation:
        if self._failure is not None:
            self._working(f"append to {path}")
        buffers = [data] if isinstance(data, ONE_BUFFER) else list(data)
        file, created = self._open.use(path), False
        if file is None:  # an open file has a valid path, and no pending replacement
            if pending := self._overlay.get(checked(path)):
                return self.replace(path, b"".join([pending.data, *buffers]))
            file = self._cached("append to", path)
        if file is None:
            file, created = self._create(path, lazy=lazy), True
        elif file.linked:
            file = self._own_copy(path)
        try:
            wrote = self._write_all(file.fd, buffers)
        except OSError as error:
            self._roll_back(path, file, created, error)
            raise self._error("append to", path, error) from error
        file.size += wrote
        self._free = (self._free[0], self._free[1] - wrote)
        self._unsynced.file(path, lazy=lazy)
        return self._unsynced.count(lazy=lazy)

    def truncate(self, path: str, size: int) -> Generation:
        self._writable("truncate", path)
        found = self.size(path)
        if found is None or not 0 <= size <= found:
            raise StorageError(f"truncate {path} to {size} bytes: it has {'no file' if found is None else found}")
        if pending := self._overlay.get(path):
            return self.replace(path, pending.data[:size])
        file = self._existing("truncate", path)
        if file.linked:
            file = self._own_copy(path)
        try:
            self._system.ftruncate(file.fd, size)
        except OSError as error:
            raise self._error("truncate", path, error) from error
        file.size = size
        self._unsynced.file(path)
        return self._unsynced.count()

    def replace(self, path: str, data: Buffer) -> Generation:
        self._writable("replace", path)
        if os.path.isdir(self._full(path)):
            raise StorageError(f"replace {path}: it is a directory")
        self._make_directories("replace", parent(path))
        pending = Pending(path, bytes(data), f"{REPLACING}/{next(self._temporary)}")
        self._write_temporary(pending)
        if older := self._overlay.get(path):
            self._supersede(older)
        self._overlay.put(pending)
        self._open.close(path)
        self._unsynced.forget(path)  # the old content needs no flush any more; the directory does, see the next line
        self._unsynced.directory(parent(path))
        return self._unsynced.count()

    def delete(self, path: str) -> Generation:
        self._writable("delete", path)
        full = self._full(path)
        overlaid = self._overlay.inside(path)
        if not overlaid and not os.path.lexists(full):
            return self.written
        self._let_go(path)
        for known in overlaid:
            self._supersede(self._overlay.pop(known))
        self._open.close_below(path)
        self._unsynced.forget(path)
        read_on = self._holds.outlive(path)
        try:
            self._isolated.discard(path)
            if os.path.isdir(full):
                with os.scandir(full) as entries:
                    files = [entry.path for entry in entries if entry.is_file(follow_symlinks=False)]
                for file in files:
                    self._reaper.unlink(file, read_on=file in read_on)
                shutil.rmtree(full)
            elif os.path.lexists(full):
                self._reaper.unlink(full, read_on=full in read_on)
        except OSError as error:
            raise self._error("delete", path, error, writing=False) from error
        self._unsynced.directory(parent(path))
        return self._unsynced.count()

    def rename(self, old: str, new: str) -> Generation:
        self._writable("rename", old)
        source, target = self._full(old), self._full(new)
        if old not in self._overlay and not os.path.lexists(source):
            raise StorageError(f"rename {old} to {new}: {old} does not exist")
        if new in self._overlay or os.path.lexists(target) or inside(new, old):
            raise StorageError(f"rename {old} to {new}: {new} must be a new name, and not inside of {old}")
        self._make_directories("rename", parent(new))
        try:
            with self._rename_lock:
                if os.path.lexists(source):
                    os.rename(source, target)
                if old in self._isolated:
                    self._isolated.remove(old)
                    self._isolated.add(new)
                self._overlay.move(old, new)
                if self._flush is not None:
                    self._flush.move(old, new)
        except OSError as error:
            raise self._error("rename", f"{old} to {new}", error, writing=False) from error
        self._open.move(old, new)
        self._holds.move(old, new)
        self._unsynced.move(old, new)
        self._unsynced.directory(parent(old))
        self._unsynced.directory(parent(new))
        return self._unsynced.count()

    # -- flushing

    def isolate(self, directory: str) -> None:
        self._isolated.add(checked(directory))

    def take_unflushed(self) -> dict[str, str]:
        unflushed, self._unflushed = self._unflushed, {}
        return unflushed

    def flush_lazy(self, prefix: str = "") -> Generation:
        self._working("flush")
        return self._unsynced.ask(prefix)

    def dirty(self) -> bool:
        return bool(self._unsynced) and self._failure is None

    def start_flush(self) -> FlushTask:
        assert self._flush is None, "one flush at a time"
        self._working("flush")
        paths, directories = self._unsynced.drain()
        self._file_system_sync.must_cover(self._open.devices)
        files = [FlushTarget(path) for path in paths]
        # The flush opens the other files itself, one at a time. One call for the whole file system needs none.
        duplicates = 0 if len(files) > 1 and self._file_system_sync.in_use else self._open.limit // 2 or 1
        for target in files[:duplicates]:
            if file := self._open.get(target.path):
                try:
                    target.fd = os.dup(file.fd)
                except OSError:
                    break
        for pending in self._overlay:
            pending.original_path = pending.path
        self._flush = RealFlush(
            self.written,
            self._root,
            self._system,
            self._file_system_sync,
            self._threads,
            self._rename_lock,
            files,
            [FlushTarget(path) for path in directories],
            list(self._overlay),
            self._isolated,
        )
        return self._flush

    def finish_flush(self, flush: FlushTask, error: StorageError | None = None) -> Generation:
        assert isinstance(flush, RealFlush), "the flush belongs to this disk"
        assert flush is self._flush, "the flush is the one in progress"
        assert flush.done or error is not None, "a flush must have run before it is finished"
        self._flush = None
        if error is not None:
            self._failure = self._failure or str(error)
            return self.synced
        for pending in flush.replaces:
            if self._overlay.get(pending.path) is pending:
                self._overlay.pop(pending.path)
        self._unflushed.update(flush.unflushed)
        self._unsynced.synced = flush.generation
        return self.synced

    def lock(self) -> None:
        """Lock this data directory against other processes, until `close` or the end of this process. Call this before
        any write.
        """
        assert not self._overlay, "lock the data directory before writing to it"
        path = f"{self._root}/{LOCK}"
        try:
            fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        except OSError as error:
            raise StorageError(sentence("lock", path, error)) from error
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            os.ftruncate(fd, 0)
            os.pwrite(fd, f"{os.getpid()}\n".encode(), 0)
        except OSError as error:
            owner = os.pread(fd, 32, 0).decode("ascii", "replace").strip()
            os.close(fd)
            if error.errno not in (errno.EWOULDBLOCK, errno.EACCES):
                raise StorageError(sentence("lock", path, error)) from error
            by = f"process {owner}" if owner else "another process"
            raise StorageError(f"data directory {self._root} is in use by {by}") from error
        self._lock = fd
        for name in os.listdir(f"{self._root}/{REPLACING}"):  # replacements that the previous process did not finish
            self._discard(Pending(name, b"", f"{REPLACING}/{name}"))
        if self._reserve:
            self._reserved_space = ReservedSpace(self._root, grow=self._system.free(self._root) > self._reserve)

    def close(self) -> None:
        self._open.close_below("")
        self._reaper.close()
        self._file_system_sync.close()
        self._threads.close()
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None

    # -- descriptors

    def _cached(self, operation: str, path: str) -> OpenFile | None:
        """Return the open file, or None if it does not exist."""
        try:
            return self._open.open(path)
        except FileNotFoundError:
            return None
        except OSError as error:
            raise self._error(operation, path, error, writing=False) from error

    def _existing(self, operation: str, path: str) -> OpenFile:
        if file := self._cached(operation, checked(path)):
            return file
        raise StorageError(f"{operation} {path}: it does not exist")

    def _create(self, path: str, *, lazy: bool) -> OpenFile:
        self._make_directories("append to", parent(path), lazy=lazy)
        try:
            file = self._make(self._full(path), lambda flags: self._open.open(path, flags))
        except OSError as error:
            raise self._error("create", path, error, writing=False) from error
        self._unsynced.directory(parent(path), lazy=lazy)
        return file

    def _own_copy(self, path: str) -> OpenFile:
        """Replace a file that has hard links by a copy, so that a write does not change the others.

        This blocks, but is rare: snapshots link only closed segments.
        """
        temporary = f"{self._root}/{REPLACING}/{next(self._temporary)}"
        try:
            shutil.copyfile(self._full(path), temporary)
            with open(temporary, "rb") as copy:
                full_sync(copy.fileno())  # a power failure must not replace durable records by an empty file
            with self._rename_lock:
                os.replace(temporary, self._full(path))
        except OSError as error:
            with suppress(OSError):
                os.unlink(temporary)
            raise self._error("copy", path, error, writing=False) from error
        self._open.close(path)
        self._unsynced.directory(parent(path))
        return self._existing("copy", path)

    # -- helpers for writing

    def _writable(self, operation: str, path: str) -> None:
        self._working(f"{operation} {path}")
        checked(path)

    def _working(self, operation: str) -> None:
        if self._failure is not None:
            raise StorageError(f"{operation}: the disk has failed: {self._failure}")

    def _error(self, operation: str, path: str, error: OSError, *, writing: bool = True) -> StorageError:
        text = sentence(operation, path, error)
        if error.errno in NO_SPACE:
            return DiskFull(text)
        if error.errno in OUT_OF_DESCRIPTORS:
            return OutOfDescriptors(text)
        if writing and error.errno not in REFUSED:
            self._failure = text
        return StorageError(text)

    def _write_all(self, fd: int, buffers: Sequence[Buffer]) -> int:
        total = 0
        for buffer in buffers:
            total += buffer.nbytes if type(buffer) is memoryview else len(buffer)
        if len(buffers) <= BUFFERS_PER_CALL:
            wrote = self._write(fd, buffers)
            if wrote == total:
                return total
            buffers = _rest(buffers, wrote)
        while buffers:
            wrote = self._write(fd, buffers[:BUFFERS_PER_CALL])
            if wrote == 0:
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            buffers = _rest(buffers, wrote)
        return total

    def _write(self, fd: int, buffers: Sequence[Buffer]) -> int:
        """Write once. If the disk has no space, use some of the reserved space."""
        try:
            return self._system.writev(fd, buffers)
        except OSError as error:
            if error.errno not in NO_ROOM or self._reserved_space is None or not self._reserved_space.give_bytes():
                raise
        self._free = (self._clock(), 0)  # `free()` returns 0 from now on, so that the broker refuses new records
        return self._system.writev(fd, buffers)

    def _roll_back(self, path: str, file: OpenFile, created: bool, cause: OSError) -> None:
        try:
            self._system.ftruncate(file.fd, file.size)
            if created:
                self._open.close(path)
                os.unlink(self._full(path))
        except OSError as error:
            self._failure = sentence("take back the half-written", path, error) + f" (after: {cause})"

    def _make(self, full: str, open_file: Callable[[int], F]) -> F:
        """Create and open a file. If the file system has no free inode, use one of the reserved empty files."""
        try:
            return open_file(os.O_CREAT | os.O_EXCL)
        except OSError as error:
            if error.errno not in NO_ROOM or self._reserved_space is None or not self._reserved_space.give_file(full):
                raise
        return open_file(0)

    def _write_temporary(self, pending: Pending) -> None:
        full = f"{self._root}/{pending.temporary}"
        try:
            fd = self._make(
                full, lambda flags: self._open.descriptor(pending.temporary, os.O_WRONLY | os.O_CLOEXEC | flags)
            )
            try:
                self._write_all(fd, [pending.data])
            finally:
                os.close(fd)
        except OSError as error:
            self._discard(pending)
            raise self._error("replace", pending.path, error) from error

    def _make_directories(self, operation: str, directory: str, *, lazy: bool = False) -> None:
        if not directory or os.path.isdir(self._full(directory)):
            return
        for path in [*ancestors(directory)[1:], directory]:
            if path in self._overlay:
                raise StorageError(f"{operation} something in {path}: it is a file")
            try:
                os.mkdir(self._full(path))
            except FileExistsError as error:
                if os.path.isdir(self._full(path)):
                    continue
                raise StorageError(f"{operation} something in {path}: it is a file") from error
            except OSError as error:
                raise self._error(operation, path, error, writing=False) from error
            self._unsynced.directory(parent(path), lazy=lazy)

    # -- replacements that a flush may be using

    def _let_go(self, path: str) -> None:
        """Tell the flush in progress about a deletion, so that it neither uses the path nor restores it."""
        if self._flush is None:
            return
        with self._rename_lock:
            self._flush.forget(path)

    def _supersede(self, pending: Pending) -> None:
        """Discard an older replacement. If a flush already has it, the flush finishes it: the newer content follows
        later.
        """
        if self._flush is None or pending not in self._flush.replaces:
            self._discard(pending)

    def _discard(self, pending: Pending) -> None:
        try:
            os.unlink(f"{self._root}/{pending.temporary}")
        except FileNotFoundError:
            pass  # the file could not even be created
        except OSError as error:
            raise self._error("discard", pending.temporary, error) from error


def _rest(buffers: Sequence[Buffer], wrote: int) -> list[Buffer]:
    """Return the remaining buffers after `wrote` bytes were written."""
    rest: list[Buffer] = []
    for buffer in buffers:
        view = memoryview(buffer).cast("B")
        if wrote < view.nbytes:
            rest.append(view[wrote:])
        wrote = max(0, wrote - view.nbytes)
    return rest
