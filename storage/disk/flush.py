"""Runs one flush of a real disk (a group commit) in a thread of its own.

The node continues while a flush runs. It may append to a file that is being synced, replace the file again, rename its
directory or delete it. An append does no harm. The other operations need the disk's `_rename_lock`. A thread holds
it for a single rename or open, and never during an fsync:

- Each file to flush is a `FlushTarget` with a path. With the lock held, the node changes the path when it renames, and
  marks the target as gone when it deletes.
- The flush takes the lock to read a path and to use it at once: to open the file, or to rename a finished replacement
  to it. So a deleted file does not come back, and a replacement follows its directory.

A flush syncs the contents first, then renames the replacements, then syncs the directories. Several files are synced
with one call for the whole file system (`syncfs.py`), or in parallel where this call is not possible or would be slow.
Each fdatasync of a file that has grown waits for a commit of the file system's journal, and calls that wait at the same
time share one commit. Measured on ext4 with three processes that flush three files each: 5.7 ms one after the other,
1.5 ms in parallel.

Every error is final. The kernel reports a lost page once and then marks it as clean, so a second fsync would report
success without the data. A lack of descriptors is no such error, so the flush waits for one.
"""

from __future__ import annotations

import errno
import os
import threading
import time
from collections import deque
from collections.abc import Callable, Collection, Sequence
from functools import partial
from queue import SimpleQueue

from .full_sync import full_sync
from .interface import Buffer, Generation, StorageError
from .path_tree import PathTree
from .syncfs import FEW, FileSystemSync, syncfs, syncfs_suffices, unwritten_bytes
from .unsynced import ancestors, moved

OUT_OF_DESCRIPTORS = {errno.EMFILE, errno.ENFILE}
DESCRIPTOR_TRIES = 3_000
DESCRIPTOR_PAUSE_S = 0.01
THREADS = 8
SPARE_INODES = 1000


def sentence(operation: str, path: str, error: OSError) -> str:
    """Return a message with the operation, the path and the error of the operating system."""
    return f"{operation} {path}: {error.strerror or error}"


class System:
    """The system calls that can fail. Tests override single methods to inject an error."""

    reads = 0  # the number of reads, which shows that the disk still works; threads may lose a count

    def writev(self, fd: int, buffers: Sequence[Buffer]) -> int:
        return os.writev(fd, buffers)

    def pread(self, fd: int, length: int, offset: int) -> bytes:
        self.reads += 1
        return os.pread(fd, length, offset)

    def ftruncate(self, fd: int, size: int) -> None:
        os.ftruncate(fd, size)

    def free(self, root: str) -> int:
        """Return the free space in bytes, or 0 if few inodes are left: then no file could be created."""
        found = os.statvfs(root)
        # Some file systems do not count inodes and report 0 of 0.
        few = found.f_favail < min(SPARE_INODES, found.f_files // 50)
        return 0 if few else found.f_bavail * found.f_frsize

    def sync_file(self, fd: int) -> None:
        full_sync(fd, data_only=True)

    def sync_directory(self, fd: int) -> None:
        full_sync(fd)

    def can_sync_all(self, root: str) -> bool:
        return syncfs_suffices(root)

    def sync_all(self, fd: int) -> None:
        syncfs(fd)

    def unwritten_bytes(self) -> int:
        return unwritten_bytes()


class FlushTarget:
    """A file or directory to flush. `fd` is a duplicate that the flush closes. Without `fd` the flush opens the
    path.
    """

    __slots__ = ("fd", "gone", "path")

    def __init__(self, path: str, fd: int | None = None) -> None:
        self.path = path
        self.fd = fd
        self.gone = False


class Pending(FlushTarget):
    """A replacement that is not renamed yet: its content, and the path of the temporary file that holds it."""

    __slots__ = ("data", "original_path", "temporary")

    def __init__(self, path: str, data: bytes, temporary: str) -> None:
        super().__init__(path)
        self.data = data
        self.original_path = path  # the path when the flush began
        self.temporary = temporary


class _Round:
    """A list of targets that several threads sync together."""

    def __init__(self, sync: Callable[[FlushTarget], None], targets: Sequence[FlushTarget]) -> None:
        self.outcomes: SimpleQueue[Exception | None] = SimpleQueue()  # one for each target
        self._sync = sync
        self._remaining = deque(targets)

    def share(self) -> None:
        """Sync one target after the other until the list is empty."""
        while True:
            try:
                target = self._remaining.popleft()
            except IndexError:
                return
            outcome: Exception | None = StorageError("a thread of the flush died")
            try:
                self._sync(target)
                outcome = None
            except (OSError, StorageError) as error:
                outcome = error
            finally:  # `each` waits for one outcome of every target
                self.outcomes.put(outcome)


class FlushThreads:
    """The threads that sync files in parallel with the flusher's own thread. They start at the first use.

    A disk flushes after every few records, so the threads exchange as little as possible. Futures would take more time.
    """

    def __init__(self) -> None:
        self._rounds: SimpleQueue[_Round | None] = SimpleQueue()
        self._count = 0

    def each(self, sync: Callable[[FlushTarget], None], targets: Sequence[FlushTarget]) -> None:
        """Call `sync` for all targets. It may raise OSError or StorageError. When all calls have ended, the first error
        is raised.
        """
        this = _Round(sync, targets)
        helpers = min(len(targets), THREADS) - 1
        while self._count < helpers:
            self._count += 1
            threading.Thread(target=self._help, name=f"flush-{self._count}", daemon=True).start()
        for _ in range(helpers):
            self._rounds.put(this)
        this.share()
        errors = [error for error in [this.outcomes.get() for _ in targets] if error is not None]
        if errors:
            raise errors[0]

    def close(self) -> None:
        """Stop the threads. A flush that still runs ends first."""
        for _ in range(self._count):
            self._rounds.put(None)

    def _help(self) -> None:
        while (this := self._rounds.get()) is not None:
            this.share()


class RealFlush:
    """The result of `RealDisk.start_flush`. Call `run` once, in any thread."""

    def __init__(
        self,
        generation: Generation,
        root: str,
        system: System,
        whole: FileSystemSync,
        threads: FlushThreads,
        moving: threading.Lock,
        files: list[FlushTarget],
        directories: list[FlushTarget],
        replaces: list[Pending],
        isolated: Collection[str],
    ) -> None:
        self.generation = generation
        self.replaces = replaces
        self.done = False
        self.unflushed: dict[str, str] = {}  # isolated directories in which a file was missing, with the reasons
        self._isolated = isolated
        self._root = root
        self._system = system
        self._file_system_sync = whole
        self._threads = threads
        self._rename_lock = moving
        self._files = files
        self._directories = directories
        self._by_path: dict[str, list[FlushTarget]] = {}  # filled at the first move or deletion during the flush
        self._tree = PathTree()

    def forget(self, path: str) -> None:
        """Mark the path and everything below it as deleted. The caller holds the lock."""
        self._look_up()
        for known in self._tree.below(path):
            for target in self._by_path.get(known, ()):
                target.gone = True

    def move(self, old: str, new: str) -> None:
        """Note the new name of the path and of everything below it. The caller holds the lock."""
        self._look_up()
        for known in self._tree.pop(old):
            for target in self._by_path.pop(known, ()):
                target.path = moved(known, old, new)
                self._note(target)

    def _look_up(self) -> None:
        if not self._by_path:
            for target in (*self._files, *self._directories, *self.replaces):
                self._note(target)

    def _note(self, target: FlushTarget) -> None:
        self._by_path.setdefault(target.path, []).append(target)
        self._tree.add(target.path)

    def run(self) -> None:
        try:
            self._each(self._sync_content, [*self._files, *self.replaces])
            for pending in self.replaces:
                self._put_in_place(pending)
            if 1 < len(self._directories) <= FEW:  # one call for all would not notice a missing directory
                self._threads.each(self._sync_directory, self._directories)
            else:
                self._each(self._sync_directory, self._directories)
        except OSError as error:
            raise StorageError(f"flush: {error.strerror or error}") from error
        finally:
            for target in self._files:
                if target.fd is not None:
                    os.close(target.fd)
                    target.fd = None
        self.done = True

    def _each(self, sync: Callable[[FlushTarget], None], targets: Sequence[FlushTarget]) -> None:
        if len(targets) <= 1:
            for target in targets:
                sync(target)
            return
        if self._file_system_sync.usable(len(targets)):
            self._file_system_sync.sync()
            return
        self._file_system_sync.instead(partial(self._threads.each, sync, targets), len(targets))

    def _sync_content(self, target: FlushTarget) -> None:
        if target.fd is not None:
            self._sync(target, target.fd, self._system.sync_file)
            os.close(target.fd)  # the next targets may need a descriptor
            target.fd = None
            return
        fd = self._open(target)
        if fd is None:
            return
        try:
            self._sync(target, fd, self._system.sync_file)
        finally:
            os.close(fd)

    def _put_in_place(self, pending: Pending) -> None:
        with self._rename_lock:
            temporary = f"{self._root}/{pending.temporary}"
            if pending.gone:
                os.unlink(temporary)
                return
            try:
                os.rename(temporary, f"{self._root}/{pending.path}")
            except OSError as error:
                self._leave_out(pending.path, error)
                os.unlink(temporary)
                return
            # It was renamed during the flush, so the directories above its new path need a sync too.
            if pending.path != pending.original_path:
                above = [FlushTarget(path) for path in ancestors(pending.path)]
                self._directories.extend(above)
                for target in above:
                    self._note(target)

    def _sync_directory(self, target: FlushTarget) -> None:
        fd = self._open(target)
        if fd is None:
            return
        try:
            self._sync(target, fd, self._system.sync_directory)
        finally:
            os.close(fd)

    def _open(self, target: FlushTarget) -> int | None:
        """Open a target. Returns None if it was deleted, or is missing in an isolated directory."""
        for tries_left in reversed(range(DESCRIPTOR_TRIES)):
            with self._rename_lock:
                if target.gone:
                    break
                path = target.temporary if isinstance(target, Pending) else target.path
                try:
                    return os.open(f"{self._root}/{path}", os.O_RDONLY | os.O_CLOEXEC)
                except OSError as error:
                    if error.errno not in OUT_OF_DESCRIPTORS or not tries_left:
                        self._leave_out(path, error)
                        break
            time.sleep(DESCRIPTOR_PAUSE_S)
        return None

    def _leave_out(self, path: str, error: OSError) -> None:
        """Report a missing file in an isolated directory. In any other directory this raises the error."""
        directory = path.partition("/")[0]
        if directory not in self._isolated:
            raise error
        self.unflushed[directory] = sentence("flush", path, error)

    def _sync(self, target: FlushTarget, fd: int, sync: Callable[[int], None]) -> None:
        try:
            sync(fd)
        except OSError as error:
            raise StorageError(sentence("flush", target.path or ".", error)) from error
