"""Stops a broker in an orderly way: it hands over its leaderships, closes its logs and ends (KIP-841).

With each heartbeat, the broker asks the controller for permission to stop. It continues to serve until it leads
nothing. Then it stops in two steps, each with its own flush:

1. It closes the logs: nothing is appended to them any more, and everything in them is flushed.
2. Only now the recovery points are at the ends of the logs. The broker writes them, and the clean-shutdown file.

The process ends when the second flush is done, and the next start need not read the logs again. If the controller does
not give permission within `patience_ms`, the broker closes its logs without it. It does so too when its lease has
ended: it then serves nothing, and probably no controller is left to answer.

A process that has never registered has opened no logs and can prove nothing, because there may have been a power
failure between it and the last registered process. So it changes no checkpoints, and leaves the clean-shutdown file as
it found it.
"""

from __future__ import annotations

from collections.abc import Callable

from ...storage.disk.interface import Generation
from ...storage.identity import CleanShutdown, write_clean_shutdown
from ...storage.log.log import Log
from ..kernel import Context, Timer
from ..replication.partition_errors import PARTITION_ERRORS, PartitionFailed
from .lifecycle import BrokerLifecycle
from .produce_purgatory import ProducePurgatory
from .replicas import Replicas

COMPLETE = "controlled shutdown is complete"


class StopTimer(Timer, frozen=True):
    """The time for the controlled shutdown, or the lease, may be over."""


class ControlledShutdown:
    """The controlled shutdown of one broker."""

    def __init__(
        self,
        lifecycle: BrokerLifecycle,
        logs: Replicas,
        failed: PartitionFailed,
        patience_ms: int,
        acks: ProducePurgatory | None = None,
    ) -> None:
        self.previous_broker_epoch = (
            -1
        )  # the broker epoch in the clean-shutdown file at the start; -1: there was no file
        self._lifecycle = lifecycle
        self._replicas = logs
        self._acks = ProducePurgatory() if acks is None else acks
        self._on_failure = failed
        self._patience_ms = patience_ms
        self._give_up_at = 0
        self._closed: Generation | None = None  # when everything in the logs is durable; None: they are in use
        self._marker_generation: Generation | None = (
            None  # when the clean-shutdown file is durable; None: not written yet
        )

    @property
    def closed(self) -> bool:
        """Whether the logs are closed, so that nothing may be appended any more."""
        return self._closed is not None

    def begin(self, metadata_end: int, ctx: Context) -> None:
        """Start the shutdown: ask the controller for permission."""
        if self._lifecycle.state != "running":
            self.finish(ctx)
            return
        self._lifecycle.stop()
        ctx.disk.flush_lazy()  # start to flush now, so that closing the logs takes less time
        self._lifecycle.heartbeat(metadata_end, ctx)
        self._give_up_at = ctx.now + self._patience_ms
        self.on_timer(ctx)

    def on_timer(self, ctx: Context) -> None:
        """Close the logs without permission, or wait for as long as that can help."""
        left_ms = min(self._give_up_at, self._lifecycle.lease_until) - ctx.now
        if left_ms > 0:
            ctx.set_timer(StopTimer(), left_ms)
        else:
            self.finish(ctx)

    def maybe_finish(self, ctx: Context) -> None:
        """Close the logs if the controller has given permission, and the fate of the last writes is known."""
        if self._lifecycle.state == "stopping" and self._lifecycle.may_stop and not self._acks.in_doubt:
            self.finish(ctx)

    def finish(self, ctx: Context) -> None:
        """Close the logs, and flush everything in them."""
        if self.closed:
            return
        self._acks.end_doubts()
        self._each(lambda log: log.close_clean(), ctx)
        self._closed = ctx.disk.flush_lazy()  # includes offline replicas: the marker covers all logs
        for replica in self._replicas.open.values():
            replica.log.flushed_with(self._closed)
        self.synced(ctx.disk.synced, ctx)

    def synced(self, generation: Generation, ctx: Context) -> None:
        """Handle a completed flush: write the clean-shutdown file, or end the process when it is durable."""
        if self._closed is None or generation < self._closed:
            return
        if self._marker_generation is None:
            self._marker_generation = self._write_marker(generation, ctx)
        if generation >= self._marker_generation:
            ctx.stop(COMPLETE)

    def _write_marker(self, generation: Generation, ctx: Context) -> Generation:
        """Write the checkpoints and the clean-shutdown file. Return the flush generation at which they are durable."""
        epoch = self._lifecycle.broker_epoch
        if epoch >= 0:
            self._each(lambda log: log.synced(generation), ctx)
            self._replicas.checkpoint(ctx.disk)
        elif self.previous_broker_epoch >= 0:
            epoch = self.previous_broker_epoch
        else:
            return ctx.disk.synced
        return write_clean_shutdown(ctx.disk, CleanShutdown(epoch))

    def _each(self, action: Callable[[Log], object], ctx: Context) -> None:
        """Apply an action to every open log. If it fails for one, this replica goes offline and the others continue."""
        for partition in sorted(self._replicas.open):
            try:
                action(self._replicas.open[partition].log)
            except PARTITION_ERRORS as error:
                self._on_failure(partition, error, ctx)
