"""Runs a `Copier` against a real cluster: carries its requests, stores its chunks, and limits its rate."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Executor, Future, ThreadPoolExecutor
from contextlib import closing, suppress
from queue import SimpleQueue
from random import Random
from time import sleep
from typing import NamedTuple

from crc32c import crc32c

from ...actors.clients.courier import Answers, Courier
from ...client import Admin
from ...client.access import Access
from ...client.runtime import endpoints, new_runtime
from ...transport.clock import monotonic, wall_ns
from .copier import Copier, Plan
from .manifest import BackupError, Chunk, Manifest
from .place import Place
from .source import Source

CHUNK_BYTES = 4 << 20  # also the most that a broker reads in one turn
WRITERS = 4
ANSWER_MS = 10_000
PROGRESS_S = 5.0  # after kill -9, the next backup repeats the work of this time


class Created(NamedTuple):
    manifest: Manifest
    new_bytes: int


class ChunkWriter:
    """Names chunks, and stores them in the background."""

    def __init__(self, place: Place, number: int, random: Random, pool: Executor | None) -> None:
        """Without a `pool`, each chunk is stored at once."""
        self.bytes = 0
        self._place, self._number, self._random, self._pool = place, number, random, pool
        self._writes: deque[Future[bool]] = deque()

    def save(self, data: memoryview, end: int, timestamp: int) -> Chunk:
        name = f"chunks/{self._number:08}/{self._random.getrandbits(128):032x}"
        self.bytes += len(data)
        if self._pool is None:
            self._place.store.put(name, data, replace=True)
        else:
            self.wait(2 * WRITERS)
            self._writes.append(self._pool.submit(self._place.store.put, name, data, replace=True))
        return Chunk(name, len(data), crc32c(data), end, timestamp)

    def wait(self, left: int = 0) -> None:
        """Raises the error of a write, at each later call too."""
        while len(self._writes) > left:
            self._writes[0].result()
            self._writes.popleft()


def create(
    access: Access,
    place: Place,
    *,
    topics: Sequence[str] = (),
    full: bool = False,
    rate: int | None = None,
    timeout: float = 30.0,
    progress: Callable[[int], None] = lambda size: None,
) -> Created:
    """Make a backup. With `full` it uses no chunk of a finished one. `rate` is in bytes per second, and `timeout` is
    the longest time without progress. Raises BackupError, OSError and the errors of clients.
    """
    with Admin(access) as admin:
        admin.describe_cluster(timeout)  # it explains a wrong address or key
    with place.store.writing(), ThreadPoolExecutor(WRITERS) as pool:
        number, bases = place.begin(full=full)
        random = Random()
        writer = ChunkWriter(place, number, random, pool)
        size = CHUNK_BYTES if rate is None else max(1, min(CHUNK_BYTES, rate // 4))
        plan = Plan(number, topics, access.keys is not None, size, round(timeout * 1000))
        source = Source(endpoints(access.bootstrap), random, min(ANSWER_MS, plan.patience_ms))
        copier = Copier(source, plan, bases, writer.save, lambda: int(monotonic() * 1000), _wall_ms)

        def note_progress() -> None:
            writer.wait()
            place.note_progress(copier.progress())

        try:
            manifest = _drive(copier, access, writer, rate, progress, note_progress)
        except (BackupError, KeyboardInterrupt):
            with suppress(BackupError, OSError):
                if writer.bytes:
                    note_progress()
            raise
        writer.wait()
        place.finish(manifest)
        return Created(manifest, writer.bytes)


def _wall_ms() -> int:
    return wall_ns() // 1_000_000


def _drive(
    copier: Copier,
    access: Access,
    writer: ChunkWriter,
    rate: int | None,
    progress: Callable[[int], None],
    note_progress: Callable[[], None],
) -> Manifest:
    inbox: SimpleQueue[Answers | str] = SimpleQueue()  # a text is the failure of the client
    with closing(new_runtime(inbox.put, access)) as runtime:
        runtime.start(lambda: Courier(inbox.put))
        steps = copier.run()
        exchange, noted_at = next(steps), monotonic()
        while True:
            began, before = monotonic(), writer.bytes
            runtime.tell(exchange)
            if isinstance(answers := inbox.get(), str):
                raise BackupError(answers)
            try:
                exchange = steps.send(answers)
            except StopIteration as done:
                manifest: Manifest = done.value
                return manifest
            progress(writer.bytes - before)
            if rate is not None:
                sleep(max(0, began + (writer.bytes - before) / rate - monotonic()))
            if writer.bytes > before and monotonic() - noted_at > PROGRESS_S:
                note_progress()
                noted_at = monotonic()
