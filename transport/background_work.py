"""Runs blocking work outside the event loop: flushes in one thread, and jobs in a few others.

The results return to the event loop through `post`. Exceptions from a thread are raised again on the event loop, where
`NodeLoop` handles them: a StorageError after a failed flush, and any unexpected exception of a job. A StorageError in a
job is different: the actor that started the job gets the message of the error.
"""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from queue import SimpleQueue
from threading import Thread

from ..storage.disk.interface import DiskReader, Flushable, FlushTask, Generation, JobId, StorageError
from ..storage.disk.jobs import Job
from .clock import monotonic

JOB_THREADS = 2


class BackgroundWork:
    """The threads of one node. Only the flushes and jobs run in these threads; all methods run on the event loop."""

    def __init__(
        self,
        disk: Flushable,
        post: Callable[[Callable[[], None]], None],
        synced: Callable[[Generation], None],
        job_done: Callable[[JobId, object, str | None], None],
        flush_took: Callable[[float], None] | None = None,
    ) -> None:
        self._flush_took = flush_took  # gets the seconds from the start of each flush until the loop learns of its end
        self._flush_began = 0.0
        self.flushing = False
        self._disk = disk
        self._post = post
        self._synced = synced
        self._job_done = job_done
        # A queue and a plain thread: flushes are frequent, and need no future with its locks.
        self._flushes: SimpleQueue[FlushTask | None] = SimpleQueue()
        self._flusher: Thread | None = None  # starts with the first flush
        self._workers = ThreadPoolExecutor(JOB_THREADS, thread_name_prefix="job")

    def flush(self) -> bool:
        """Start a flush if there are unflushed writes and no other flush is running, and return whether one began.
        `synced` is called at its end.
        """
        if self.flushing or not self._disk.dirty():
            return False
        self.flushing = True
        if self._flush_took is not None:
            self._flush_began = monotonic()
        if self._flusher is None:
            self._flusher = Thread(target=self._run_flushes, name="flush", daemon=True)
            self._flusher.start()
        self._flushes.put(self._disk.start_flush())
        return True

    def submit(self, job_id: JobId, job: Job) -> None:
        """Run a job in a thread. `job_done` is called at its end."""
        from ..storage.disk.real import RealDisk  # clients have no jobs and no files, and start sooner without it

        if isinstance(self._disk, RealDisk):
            ran = self._workers.submit(job.run, self._disk.reader())
        else:  # other threads must not read a disk in memory
            ran = Future()
            _run_into(ran, job, self._disk)
        ran.add_done_callback(lambda ran: self._post(partial(self._ran, job_id, ran)))

    def close(self, *, wait: bool) -> None:
        """Start no more work. With `wait`, wait for a running flush; running jobs are not waited for."""
        self._workers.shutdown(wait=False, cancel_futures=True)
        self._flushes.put(None)
        if wait and self._flusher is not None:
            self._flusher.join()
        self._disk.close()

    def _run_flushes(self) -> None:
        while (flush := self._flushes.get()) is not None:
            try:
                flush.run()
            except Exception as error:  # noqa: BLE001  # raised again on the event loop
                self._post(partial(self._flushed, flush, error))
            else:
                self._post(partial(self._flushed, flush, None))

    def _flushed(self, flush: FlushTask, error: Exception | None) -> None:
        self.flushing = False
        if self._flush_took is not None:
            self._flush_took(monotonic() - self._flush_began)
        if isinstance(error, StorageError):
            self._disk.finish_flush(flush, error)
        if error is not None:
            raise error
        self._synced(self._disk.finish_flush(flush))

    def _ran(self, job_id: JobId, ran: Future[object]) -> None:
        if ran.cancelled():
            return
        try:
            result, failure = ran.result(), None
        except StorageError as error:
            result, failure = None, str(error)
        self._job_done(job_id, result, failure)


def _run_into(ran: Future[object], job: Job, reader: DiskReader) -> None:
    try:
        ran.set_result(job.run(reader))
    except StorageError as error:
        ran.set_exception(error)
