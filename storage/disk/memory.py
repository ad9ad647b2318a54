"""A simulated disk in memory, with worse faults than real disks have.

It remembers two states at once: the written state, which readers see and which survives a crash of the process, and the
durable state, which survives a power failure. `crash` and `power_loss` change the object to the state that a restarted
process finds.

*Contents.* A file is one bytearray and an `Image`. The image says which prefix of the bytearray is durable. It also
keeps durable bytes that a truncation cut off, as long as the truncation itself is not durable. So an append needs no
copy of older data. A flush in progress has a second image, which becomes the durable one when the flush ends.

*Names.* A directory has written entries and durable entries. Each change that is not durable yet is a `TreeChange` in a
journal. A power failure starts from the durable entries and applies or drops each change independently, as far as
possible: a file cannot be created in a directory that was lost. Changes refer to nodes and not only to paths, so a file
never appears at a path where no write has put it. A flush of a directory makes its entries durable as they were when
the flush began.

*Replacements.* A replaced file has pending versions beside its entry. Readers see the newest version, and a flush puts
it in place as a whole. A crash or a power failure keeps any prefix of the versions, because the flusher may have been
at work.

*A power failure* keeps the durable bytes of each file. Each 4 KiB page after them may be kept or lost. A lost page
before a kept one reads as zeros, the last kept page may be torn at a multiple of 512 bytes, and zeros may follow it, as
if the file system had saved the size before the data. A truncation that was not durable may be undone. Then the page at
the cut may already have the newer bytes.

The disk has no delays. The simulated flusher adds them.
"""

from __future__ import annotations

from collections.abc import Collection, MutableSequence, Sequence
from pickle import dumps, loads  # much faster than `deepcopy`
from random import Random
from typing import Literal

from .interface import ONE_BUFFER, Buffer, DiskFull, FlushTask, Generation, StorageError
from .memory_tree import Directory, DiskSnapshot, File, TreeChange, Version
from .path_tree import parent
from .unsynced import Unsynced, checked, checked_directory, inside

NO_LIMIT = 1 << 40

Refusable = Literal["create", "read", "truncate", "replace", "delete", "rename", "flush"]


class Killed(BaseException):
    """The process was killed in the middle of a write. The simulator ends the handler with this exception."""


class MemoryFlush:
    """The result of `MemoryDisk.start_flush`: the files that it makes durable, and the directory entries when it
    started.
    """

    def __init__(
        self,
        disk: MemoryDisk,
        generation: Generation,
        files: list[File],
        directories: dict[Directory, dict[str, Directory | File]],
        changes: Sequence[TreeChange],
        versions: list[Version],
        lied: Collection[File] = (),
    ) -> None:
        self.generation = generation
        self.files = files
        self.directories = directories
        self.changes = changes
        self.versions = versions
        self.lied = lied  # files that stay without durability although the flush reports success
        self.done = False
        self._disk = disk

    def run(self) -> None:
        if self._disk.fail_next_fsync:
            self._disk.fail_next_fsync = False
            raise StorageError("flush: Input/output error (injected)")
        self.done = True


class MemoryHold:
    """A held file. It refers to the node and not to the path, so a new name does not matter."""

    def __init__(self, file: File) -> None:
        self._file = file

    def read(self, offset: int, length: int) -> bytes:
        return bytes(memoryview(self._file.data)[offset : offset + length])


class MemoryReader:
    """The view of a job. As on a real disk, it has the new content of a replaced file only after the flush."""

    def __init__(self, disk: MemoryDisk) -> None:
        self._disk = disk
        self.missed: str | None = None  # a file that it could not read, only because its first flush is still to come

    def read(self, path: str, offset: int, length: int) -> bytes:
        if not self._disk._versions_of(path):
            return self._disk.read(path, offset, length)
        if self.size(path) is None:
            self.missed = path
        return self._disk.hold(path).read(offset, length)

    def size(self, path: str) -> int | None:
        file = self._disk._root.find(checked(path))
        return len(file.data) if isinstance(file, File) else None

    def list(self, directory: str) -> list[str]:
        found = self._disk._root.find(checked_directory(directory))
        if not isinstance(found, Directory):
            return []
        return [name for name in found.names() if name.rstrip("/") in found.entries]


class MemoryDisk:
    """A `Flushable` disk in memory. A simulation may set these switches at any time. They survive restarts.

    full             capacity in bytes, or None without a limit. A write that does not fit fails with DiskFull
    fail_writes      every write fails with EIO, and with it the disk
    fail_next_fsync  the next flush fails, and with it the disk
    lying_fsync      flushes report success but make nothing durable. With `honest` directories, only the contents
                     of files outside of these directories are not durable
    ignores_case     the value of the property `ignores_case`. The disk still compares names exactly
    all_readable     no read fails. For checkers that look at the disk from outside
    dies_in          the process is killed after this number of writes, perhaps in the middle of an append
    """

    def __init__(self, random: Random, *, full: int | None = None) -> None:
        self.full = full
        self.fail_writes = False
        self.fail_next_fsync = False
        self.lying_fsync = False
        self.honest: tuple[str, ...] = ()
        self.dies_in: int | None = None
        self.all_readable = False
        self.ignores_case = False
        self._random = random
        self._unreadable: list[tuple[str, int, int]] = []  # path, first and last position
        self._refused: dict[tuple[str, str], type[StorageError]] = {}  # by operation and directory
        self._root = Directory()
        self._journal: list[TreeChange] = []
        self._versions: list[Version] = []  # pending replacements, oldest first
        self._usage = 0
        self._failed: str | None = None
        self._unflushed: dict[str, str] = {}  # isolated directories in which a file was missing, with the reasons
        self._unsynced = Unsynced()
        self._flush: MemoryFlush | None = None

    # -- state and reading

    @property
    def written(self) -> Generation:
        return self._unsynced.written

    @property
    def synced(self) -> Generation:
        return self._unsynced.synced

    @property
    def failed(self) -> str | None:
        return self._failed

    def reader(self) -> MemoryReader:
        """Return a reader for a job."""
        return MemoryReader(self)

    def free(self) -> int:
        return max(0, (NO_LIMIT if self.full is None else self.full) - self._usage)

    def usage(self) -> int:
        """Return the number of bytes in all files, as readers see them."""
        return self._usage

    def read(self, path: str, offset: int, length: int) -> bytes:
        assert min(offset, length) >= 0, f"read of {length} bytes at {offset}"
        data = self._content(checked(path))
        if self._refused:
            self._may("read", path)
        if data is None:
            raise StorageError(f"read {path}: it does not exist")
        for bad, start, end in () if self.all_readable else self._unreadable:
            if bad == path and offset < end and start < min(offset + length, len(data)):
                raise StorageError(f"read {path}: Input/output error (injected)")
        return bytes(memoryview(data)[offset : offset + length])

    def peek(self, path: str) -> bytes:
        """Return the whole content of a file for a checker, also while reads fail. Without such a file the result is
        empty.
        """
        return bytes(self._content(checked(path)) or b"")

    def size(self, path: str) -> int | None:
        data = self._content(checked(path))
        return None if data is None else len(data)

    def list(self, directory: str) -> list[str]:
        found = self._root.find(checked_directory(directory))
        return found.names() if isinstance(found, Directory) else []

    def hold(self, path: str) -> MemoryHold:
        file = self._root.find(checked(path))
        if not isinstance(file, File):
            raise StorageError(f"hold {path}: it does not exist")
        return MemoryHold(file)

    # -- writing

    def append(self, path: str, data: Buffer | Sequence[Buffer], *, lazy: bool = False) -> Generation:
        self._writable("append to", path)
        buffers = [data] if isinstance(data, ONE_BUFFER) else list(data)
        length = sum(memoryview(buffer).nbytes for buffer in buffers)
        file = self._root.find(path)
        if isinstance(file, Directory):
            raise StorageError(f"append to {path}: it is a directory")
        if file is None and self._refused:
            self._may("create", path)
        directory = self._parent("append to", path, lazy=lazy)
        name = path.rpartition("/")[2]
        if self._dies():
            return self._die_appending(path, b"".join(buffers))
        if pending := directory.pending.get(name):
            return self.replace(path, b"".join([pending[-1].data, *buffers]))
        self._need("append to", path, length)
        if file is None:
            file = File()
            self._change(TreeChange(file, None, (directory, name)), parent(path), lazy=lazy)
        for buffer in buffers:
            file.data += buffer
        self._usage += length
        self._unsynced.file(path, lazy=lazy)
        return self._unsynced.count(lazy=lazy)

    def _die_appending(self, path: str, data: bytes) -> Generation:
        """Write a part of an append and kill the process. The page cache keeps this part."""
        self.dies_in = None
        self.append(path, data[: self._random.randint(0, len(data))])
        raise Killed(f"in the middle of an append to {path}")

    def truncate(self, path: str, size: int) -> Generation:
        self._writable("truncate", path)
        self._may("truncate", path)
        data = self._content(path)
        if data is None or not 0 <= size <= len(data):
            raise StorageError(f"truncate {path} to {size} bytes: it has {'no file' if data is None else len(data)}")
        if isinstance(data, bytes):
            return self.replace(path, data[:size])
        self._usage -= len(data) - size
        file = self._root.find(path)
        assert isinstance(file, File)
        file.truncate(size)
        self._unsynced.file(path)
        return self._unsynced.count()

    def replace(self, path: str, data: Buffer) -> Generation:
        self._writable("replace", path)
        self._may("replace", path)
        if isinstance(self._root.find(path), Directory):
            raise StorageError(f"replace {path}: it is a directory")
        directory = self._parent("replace", path)
        new = bytes(data)
        before = len(self._content(path) or b"")
        self._need("replace", path, len(new))
        version = Version(directory, path.rpartition("/")[2], new)
        directory.pending.setdefault(version.name, []).append(version)
        self._versions.append(version)
        self._usage += len(new) - before
        self._unsynced.forget(path)
        self._unsynced.directory(parent(path))
        return self._unsynced.count()

    def delete(self, path: str) -> Generation:
        self._writable("delete", path)
        self._may("delete", path)
        directory, name = self._root.find(parent(path)), path.rpartition("/")[2]
        if not isinstance(directory, Directory) or not (name in directory.entries or name in directory.pending):
            return self.written
        self._remove(directory, name)
        self._versions = [version for version in self._versions if not version.gone]
        self._unsynced.forget(path)
        self._unsynced.directory(parent(path))
        return self._unsynced.count()

    def rename(self, old: str, new: str) -> Generation:
        self._writable("rename", old)
        self._may("rename", old)
        checked(new)
        source, name = self._root.find(parent(old)), old.rpartition("/")[2]
        if not isinstance(source, Directory) or not (name in source.entries or name in source.pending):
            raise StorageError(f"rename {old} to {new}: {old} does not exist")
        found = self._root.find(parent(new))
        taken = isinstance(found, Directory) and new.rpartition("/")[2] in {**found.entries, **found.pending}
        if taken or inside(new, old):
            raise StorageError(f"rename {old} to {new}: {new} must be a new name, and not inside of {old}")
        target, new_name = self._parent("rename", new), new.rpartition("/")[2]
        move: TreeChange | None = None
        if node := source.entries.get(name):
            move = TreeChange(node, (source, name), (target, new_name))
            self._apply(move)
        if versions := source.pending.pop(name, None):
            target.pending[new_name] = versions
            for version in versions:
                version.directory, version.name, version.renamed = target, new_name, move
                version.moved = True
        inner = set(node.walk()) if self._versions and isinstance(node, Directory) else set()
        for version in self._versions:
            version.moved = version.moved or version.directory in inner
        self._unsynced.move(old, new)
        self._unsynced.directory(parent(old))
        self._unsynced.directory(parent(new))
        return self._unsynced.count()

    # -- flushing

    def isolate(self, directory: str) -> None:
        """Does nothing: on this disk directories go missing only through `refuse`."""

    def take_unflushed(self) -> dict[str, str]:
        unflushed, self._unflushed = self._unflushed, {}
        return unflushed

    def flush_lazy(self, prefix: str = "") -> Generation:
        self._working("flush")
        return self._unsynced.ask(prefix)

    def dirty(self) -> bool:
        return bool(self._unsynced) and self._failed is None

    def start_flush(self) -> FlushTask:
        assert self._flush is None, "one flush at a time"
        self._working("flush")
        paths, names = self._unsynced.drain()
        files = [node for node in map(self._root.find, paths) if isinstance(node, File)]
        directories = [node for node in map(self._root.find, names) if isinstance(node, Directory)]
        changes = self._covered(directories)
        for file in files:
            file.capture()
        newest = [version for version in self._versions if version.directory.pending[version.name][-1] is version]
        for version in newest:
            version.moved = False
        entries = {directory: dict(directory.entries) for directory in directories}
        lied: set[File] = set()
        if self.lying_fsync and self.honest:
            elsewhere = [path for path in paths if not any(inside(path, directory) for directory in self.honest)]
            lied = {node for node in map(self._root.find, elsewhere) if isinstance(node, File)}
        for directory in [directory for operation, directory in self._refused if operation == "flush"]:
            nodes = [self._root.find(path) for path in paths if inside(path, directory)]
            if nodes:
                lied |= {node for node in nodes if isinstance(node, File)}
                self._unflushed[directory] = f"flush {directory}: it is refused (injected)"
        self._flush = MemoryFlush(self, self.written, files, entries, changes, newest, lied)
        return self._flush

    def finish_flush(self, flush: FlushTask, error: StorageError | None = None) -> Generation:
        assert isinstance(flush, MemoryFlush), "the flush belongs to this disk"
        assert flush is self._flush, "the flush is the one in progress"
        assert flush.done or error is not None, "a flush must have run before it is finished"
        self._flush = None
        if error is not None:
            self._failed = self._failed or str(error)
        durable = error is None and not (self.lying_fsync and not self.honest)
        for file in flush.files:
            file.finish(durable=durable and file not in flush.lied)
        if error is not None:
            return self.synced
        if durable:
            for directory, entries in flush.directories.items():
                directory.durable = entries
            covered = set(flush.changes)
            self._journal = [change for change in self._journal if change not in covered]
        for version in flush.versions:
            if not version.gone:
                self._put_in_place(version, durable=durable)
        if durable and any(version.moved for version in flush.versions):
            self._sync_all_names()
        self._unsynced.synced = flush.generation
        return self.synced

    def close(self) -> None:
        """Does nothing: this disk has no descriptors."""

    # -- restarts

    def crash(self) -> None:
        """Crash the process. The page cache survives: all writes stay, and each pending replacement has happened or
        not.
        """
        for versions in self._pending():
            kept = self._random.randint(0, len(versions))
            if kept:
                self._put_in_place(versions[kept - 1], durable=False)
            versions[0].directory.pending.pop(versions[0].name, None)
        for node in self._root.walk():
            if isinstance(node, File):
                node.captured = None
        self._restart()

    def power_loss(self) -> None:
        """Cut the power. Durable data stays; each other write is kept or lost, as the module's docstring describes."""
        random, pending = self._random, self._pending()
        likely = random.choice((0.0, 0.2, 0.5, 0.8, 1.0))
        written = [versions[0].directory.entries.get(versions[0].name) for versions in pending]
        directories = [node for node in self._root.walk(durable=True) if isinstance(node, Directory)]
        directories += [node for change in self._journal for node in change.nodes() if isinstance(node, Directory)]
        for directory in dict.fromkeys(directories):
            directory.entries = dict(directory.durable)
        for change in self._journal:
            change.kept = random.random() < likely and change.possible() and self._leads_somewhere(change)
            if change.kept:
                change.apply()
        for versions, replaced in zip(pending, written, strict=True):
            kept = random.randint(0, len(versions))
            version, renamed = versions[kept - 1], versions[-1].renamed
            there = version.directory.entries.get(version.name)
            # If this path has a node that was moved or deleted before the replacement, that change was lost. Then the
            # replacement is lost too.
            if kept and there in (None, replaced) and (renamed is None or renamed.kept):
                version.directory.entries[version.name] = File(version.data)
        for node in dict.fromkeys(self._root.walk()):
            node.lose_power(random, likely)
        self._journal.clear()
        self._restart()

    def chance(self, seed: int) -> None:
        """Make all later random decisions depend on `seed` alone, and not on earlier decisions."""
        self._random = Random(seed)

    def copy(self, random: Random) -> MemoryDisk:
        """Return a sound disk with the same written and durable state, to try a crash or a power failure on."""
        other = MemoryDisk(random)
        other._root, other._journal, other._versions = loads(dumps((self._root, self._journal, self._versions)))
        return other

    def wipe(self) -> None:
        """Replace this disk by an empty one."""
        self.restore(DiskSnapshot({}, ()))

    def snapshot(self) -> DiskSnapshot:
        """Return a copy of everything that is visible now, for `restore`."""
        files: dict[str, bytes] = {}
        directories: list[str] = []
        waiting = [""]
        while waiting:
            directory = waiting.pop()
            for name in self.list(directory):
                path = f"{directory}{name}"
                if name.endswith("/"):
                    directories.append(path)
                    waiting.append(path)
                else:
                    files[path] = bytes(self._content(path) or b"")
        return DiskSnapshot(files, tuple(directories))

    def restore(self, snapshot: DiskSnapshot) -> None:
        """Replace this disk by an older copy. All of the copy is durable."""
        self._root = snapshot.tree()
        self._journal.clear()
        self._restart()

    # -- damage

    def fail_reads(self, path: str, start: int = 0, end: int = NO_LIMIT) -> None:
        """Let reads of this range of the file fail with EIO, until `heal_reads`."""
        self._unreadable.append((checked(path), start, end))

    def heal_reads(self) -> None:
        self._unreadable.clear()

    def refuse(self, operation: Refusable, directory: str, error: type[StorageError] = StorageError) -> None:
        """Let an operation fail below a directory, without any other damage, until `heal_refusals`: for example a file
        that cannot be created or opened, or a directory that cannot be renamed.
        """
        self._refused[operation, directory] = error

    def heal_refusals(self) -> None:
        self._refused.clear()

    def _may(self, operation: Refusable, path: str) -> None:
        for (refused, directory), error in self._refused.items():
            if operation == refused and inside(path, directory):
                raise error(f"{operation} {path}: it is refused (injected)")

    def corrupt(self, path: str, offset: int, bit: int) -> None:
        """Flip one bit of a stored file, in the written and in the durable content."""
        node = self._root.find(checked(path))
        versions = self._versions_of(path)
        data = bytearray(versions[-1].data) if versions else node.data if isinstance(node, File) else bytearray()
        assert offset < len(data), f"{path} has {len(data)} bytes, none at {offset}"
        data[offset] ^= 1 << bit
        if versions:
            versions[-1].data = bytes(data)

    def at_rest(self, path: str) -> int:
        """Return the stored size of a file without pending replacements, or 0 if the file does not exist yet."""
        node = self._root.find(checked(path))
        return len(node.data) if isinstance(node, File) else 0

    def overwrite(self, path: str, offset: int, data: bytes) -> None:
        """Replace bytes of a stored file, as a lost or misdirected write of the device would do."""
        node = self._root.find(checked(path))
        assert isinstance(node, File), f"there is no file {path}"
        assert offset + len(data) <= len(node.data), f"{path} has {len(node.data)} bytes"
        node.data[offset : offset + len(data)] = data

    # -- the directory tree

    def _content(self, path: str) -> bytearray | bytes | None:
        """Return the content that readers see, as bytes for a pending replacement. Returns None if the file does not
        exist.
        """
        if versions := self._versions_of(path):
            return versions[-1].data
        node = self._root.find(path)
        return node.data if isinstance(node, File) else None

    def _versions_of(self, path: str) -> Sequence[Version] | None:
        directory = self._root.find(parent(path)) if self._versions else None
        return directory.pending.get(path.rpartition("/")[2]) if isinstance(directory, Directory) else None

    def _parent(self, operation: str, path: str, *, lazy: bool = False) -> Directory:
        """Return the directory of a path. Creates it if necessary."""
        at, above = self._root, ""
        for name in path.split("/")[:-1]:
            node = at.entries.get(name)
            if isinstance(node, File) or name in at.pending:
                raise StorageError(f"{operation} {path}: {f'{above}/{name}'.lstrip('/')} is a file")
            if node is None:
                node = Directory()
                self._change(TreeChange(node, None, (at, name)), above, lazy=lazy)
            at, above = node, f"{above}/{name}".lstrip("/")
        return at

    def _change(self, change: TreeChange, directory: str, *, lazy: bool = False) -> None:
        self._apply(change)
        self._unsynced.directory(directory, lazy=lazy)

    def _apply(self, change: TreeChange) -> None:
        assert change.possible(), "a change of names is possible when it is made"
        change.apply()
        self._journal.append(change)

    def _remove(self, directory: Directory, name: str) -> None:
        """Delete a file, or a directory after all of its content. Each deletion is a change of its own, as for
        `rm -r`.
        """
        versions = directory.pending.pop(name, [])
        for version in versions:
            version.gone = True
        node = directory.entries.get(name)
        if isinstance(node, Directory):
            for inner in sorted({**node.entries, **node.pending}):
                self._remove(node, inner)
            node.dead = True
        elif node is not None:
            self._usage -= 0 if versions else len(node.data)
        self._usage -= len(versions[-1].data) if versions else 0
        if node is not None:
            self._apply(TreeChange(node, (directory, name), None))

    def _covered(self, directories: MutableSequence[Directory]) -> Sequence[TreeChange]:
        """Return the changes that a flush of these directories makes durable. For a move this includes the other
        directory.
        """
        known = set(directories)
        grown = True
        while grown:
            grown = False
            for change in self._journal:
                if change.source and change.target and (touched := set(change.directories())) & known:
                    for directory in change.directories():
                        if directory not in known and not directory.dead:
                            directories.append(directory)
                            grown = True
                    known |= touched
        return [change for change in self._journal if all(at in known or at.dead for at in change.directories())]

    def _put_in_place(self, version: Version, *, durable: bool) -> None:
        """Rename a pending replacement into place, as the flusher does. This drops older versions of the path."""
        directory, name = version.directory, version.name
        file, old = File(version.data), directory.entries.get(name)
        directory.entries[name] = file
        if durable:
            directory.durable[name] = file
        else:
            self._journal.append(TreeChange(file, None, (directory, name), old))
        versions = directory.pending[name]
        done = versions.index(version) + 1
        for older in versions[:done]:
            self._versions.remove(older)
        directory.pending[name] = versions[done:]
        if not directory.pending[name]:
            del directory.pending[name]

    def _sync_all_names(self) -> None:
        """Make all directory entries durable. Needed if a replacement was moved during its flush: the real flush then
        also syncs the directories above the new path.
        """
        for node in self._root.walk():
            if isinstance(node, Directory):
                node.durable = dict(node.entries)
        self._journal.clear()

    def _pending(self) -> Sequence[Sequence[Version]]:
        """Return the pending versions of each path, oldest path first."""
        return list({id(found): found for v in self._versions for found in [v.directory.pending[v.name]]}.values())

    def _leads_somewhere(self, change: TreeChange) -> bool:
        """Whether the target directory of a move still exists. No file system moves a durable file into a directory
        that it then loses.
        """
        return change.source is None or change.target is None or change.target[0] in self._root.walk()

    def _restart(self) -> None:
        for node in self._root.walk():
            if isinstance(node, Directory):
                node.pending.clear()
        self._versions.clear()
        self._flush = None
        self._failed = None
        self._unflushed = {}
        self.dies_in = None
        self._unsynced = Unsynced(self.written)
        self._usage = sum(len(node.data) for node in self._root.walk() if isinstance(node, File))

    def _writable(self, operation: str, path: str) -> None:
        self._working(f"{operation} {path}")
        checked(path)
        if self._dies() and operation != "append to":
            self.dies_in = None
            raise Killed(f"before it could {operation} {path}")
        if self.dies_in is not None:
            self.dies_in -= 1
        if self.fail_writes:
            self._failed = f"{operation} {path}: Input/output error (injected)"
            raise StorageError(self._failed)

    def _dies(self) -> bool:
        return self.dies_in is not None and self.dies_in <= 0

    def _working(self, operation: str) -> None:
        if self._failed is not None:
            raise StorageError(f"{operation}: the disk has failed: {self._failed}")

    def _need(self, operation: str, path: str, length: int) -> None:
        if length > self.free():
            raise DiskFull(f"{operation} {path}: No space left on device")
