"""Lets the voters of the quorum flush their disks, for a client that wants to know whether metadata can be committed.

An idle controller writes nothing, so nobody notices that its disk hangs. The broker asks in the client's place, because
a client may reach only brokers. A controller of an earlier release answers without a flush.
"""

from __future__ import annotations

from typing import NamedTuple

from msgspec.structs import replace

from ..kernel import Address, Context, Timer
from ..messages.admin import MAX_PROBE_MS, ControllersProbed, LogsDescribed
from ..messages.describe_cluster import Describe, Described
from ..metadata.controller_channel import ControllerChannel
from ..metadata.image import MetadataImage

MAX_PROBES = 100  # at a time; a further client asks again
PLACES = 1 << 10  # the id of a request is the number of its probe, times this, plus the place of the voter


class VoterProbeTimer(Timer, frozen=True):
    """The voters have had their time."""

    number: int


class _Probe(NamedTuple):
    client: Address
    answer: LogsDescribed
    voters: list[int]
    fenced: set[int]  # their nodes are probably dead, so a probe that has its majority does not wait for them
    flushed: set[int]

    def outcome(self) -> ControllersProbed:
        missing = set(self.voters) - self.flushed
        return ControllersProbed(sorted(self.flushed), sorted(missing - self.fenced), sorted(missing & self.fenced))


class VoterProbes:
    """The probes that one broker waits for."""

    def __init__(self, controllers: ControllerChannel) -> None:
        self._controllers = controllers
        self._probes: dict[int, _Probe] = {}

    def begin(self, client: Address, answer: LogsDescribed, image: MetadataImage, wait_ms: int, ctx: Context) -> None:
        """Send the answer when all voters have flushed, or after `wait_ms`. A repeated request asks the rest again."""
        same = (key for key, each in self._probes.items() if (each.client, each.answer.id) == (client, answer.id))
        number = next(same, None)
        if number is None:
            if len(self._probes) >= MAX_PROBES:
                return
            number = ctx.random.getrandbits(40)
            fenced = {voter for voter in image.voters if voter in image.brokers and image.brokers[voter].fenced}
            self._probes[number] = _Probe(client, answer, sorted(image.voters), fenced, set())
            ctx.set_timer(VoterProbeTimer(number), min(wait_ms, MAX_PROBE_MS))
        probe = self._probes[number]
        for place, voter in enumerate(probe.voters):
            if voter not in probe.flushed and voter in self._controllers:
                self._controllers.send(voter, Describe(number * PLACES + place, [], probe=True), ctx)

    def on_flushed(self, message: Described, ctx: Context) -> None:
        number, place = divmod(message.id, PLACES)
        probe = self._probes.get(number)
        if probe is None:
            return
        probe.flushed.update(probe.voters[place : place + 1])
        found = probe.outcome()
        if found.majority and not found.silent:
            self.finish(number, ctx)

    def finish(self, number: int, ctx: Context) -> None:
        probe = self._probes.pop(number)
        ctx.cancel_timer(VoterProbeTimer(number))
        ctx.send(probe.client, replace(probe.answer, controllers=probe.outcome()))
