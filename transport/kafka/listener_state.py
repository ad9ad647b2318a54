"""The settings and the state that all connections and handlers of one listener share."""

from __future__ import annotations

from collections.abc import Callable

from ...actors.access_refusals import AccessRefusals
from ...actors.quota_meter import QuotaMeter
from .event_loop import Scheduler
from .failed_brokers import FailedBrokers
from .limits import SCRATCH, Limits, ListenerCounters
from .memory_budget import MemoryBudget
from .metadata_view import MetadataView
from .refusal_log import RefusalLog


class ListenerState:
    """Handlers have this as `context.listener`."""

    # Set when the listener starts.
    scheduler: Scheduler
    wake: Callable[[], None]  # asks the node's loop for a turn

    def __init__(
        self, view: MetadataView, limits: Limits, log: Callable[[str], None], native_port: int | None = None
    ) -> None:
        self.view = view
        self.limits = limits
        self.log = log
        self.native_port = native_port  # where native clients are sent; None: they are refused
        self.now = 0.0  # the scheduler's time at the start of this step
        self.wall = 0  # the wall time of the node at the start of this step, in milliseconds
        self.counters = ListenerCounters()
        self.budget = MemoryBudget(limits)
        self.failed_brokers = FailedBrokers(view)
        self.refusals = RefusalLog(log)
        # A real node replaces this with its own, which writes events too.
        self.access_refusals = AccessRefusals(lambda event: log(f"{event.sentence()}: {event.cause}"), lambda: self.now)
        self.quota_meter = QuotaMeter(lambda: self.now)  # a real node replaces it too
        self.refused = view.overtaking_guard.without_topic
        self.scratch = memoryview(bytearray(SCRATCH))  # the read buffer of all connections, used only during a callback
