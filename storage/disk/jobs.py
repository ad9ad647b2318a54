"""Defines jobs: work that takes too long for an actor's handler.

A handler never takes more than 20 ms, because heartbeats wait behind it. A recovery scan or a compaction pass takes
seconds. An actor submits such work as a *job*, continues, and gets the result in `on_job`.

Jobs are safe because of their limits. A job is a frozen struct, so its input cannot change while it runs. It only reads
files, and only the parts that do not change: sealed segments, or the part of an open segment below its end at the time
when the job was made. It writes nothing. It returns the data to write, and the actor writes it if it still needs it. A
job has no clock and no random numbers. So the same job on the same files has the same result in a thread, in another
process, or directly in the simulator.

The state of the actor may change while a job runs: a partition may be deleted, or a log truncated below the position
that the job read. So a result names its input, and the actor checks that this input is still valid. A job that finds a
file missing (`StorageError`) has failed. Jobs are never resumed: after a crash the actor submits them again.
"""

from __future__ import annotations

from typing import Protocol

from .interface import DiskReader


class Job(Protocol):
    """A named pure function over files that do not change. Implementations are frozen structs."""

    @property
    def name(self) -> str:
        """A short description for events and the dashboard, such as "recover orders-0"."""
        ...

    def run(self, reader: DiskReader) -> object:
        """Compute the result, in any thread. A StorageError makes the job fail. Any other exception is a bug."""
        ...
