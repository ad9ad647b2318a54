"""A node: the actors of one process, which stop together when the process fails.

The actors of a node share one disk, one clock and one random generator. A node does no input or
output itself (sans-IO). The surrounding code calls one of the inputs (`start`, `deliver`, `advance`, `synced`,
`job_done`, `tell`, `peer_gone`, `peer_back`). It then takes the effects with `flush()`, and asks for the next
`deadline`. Inputs that arrive together form a turn, after which it calls `end_turn` and takes the effects again.

The order of effects is guaranteed: a message that was sent with `after=generation` leaves the node only when this
generation is durable. If the node fails before, the message is lost. Messages between actors of the same node are
delivered within the same input.

Every envelope names the incarnation of the node for which it is meant. After a restart, a connection may still deliver
messages that were meant for the earlier process. The node drops these and answers with `Reborn`.
"""

from __future__ import annotations

from collections import deque
from heapq import heappop, heappush
from random import Random
from typing import TYPE_CHECKING, Any

import msgspec

from ..storage.disk.interface import Disk, Generation, JobId
from ..storage.disk.jobs import Job
from .controlled_time import ControlledTime
from .errors import with_known_errors
from .kernel import (
    IDLE_TICK_MS,
    TICK_MS,
    Actor,
    Address,
    Context,
    Event,
    Incarnation,
    JobDone,
    Message,
    Millis,
    Timer,
    actor_of,
    address,
)
from .lateness import Lateness
from .levels import HIGHEST_LEVEL, Levels
from .messages.envelope import VERSION, Envelope, PeerBack, PeerGone, Reborn, RouteGone

if TYPE_CHECKING:  # only secure clusters load it
    from .gate.gate import Caller, NativeGate

LOCAL = Address("local")
"""The sender of messages from the process itself to one of its actors."""

MAX_SENDER_CHARS = 200  # of the address of a user's actor, which stays in memory while its request waits

Outgoing = tuple[str, Envelope]
"""An envelope for a node (an endpoint) or a route (`@...`)."""

_TimerEntry = list[Any]
"""Deadline, sequence number, context and timer. The timer becomes None when it is cancelled or set again."""

_UNKNOWN = Incarnation(0)


class Effects(msgspec.Struct):
    """The effects that a node asks for. A message is included only when everything that it must wait for is durable;
    the effects have no other order.
    """

    outgoing: list[Outgoing]
    published: list[tuple[str, Envelope]]
    jobs: list[tuple[JobId, Job]]
    events: list[tuple[Address, Event]]
    stop: str | None  # why this node wants its process to end, or None


class _Context(Context):
    """Gives one actor of a node access to time, network, disk and timers."""

    __slots__ = ("_actor", "_node", "_timers", "disk", "incarnation", "lateness", "levels", "me", "random", "time")

    # Slots in place of the protocol's properties, because these values never change.
    me: Address
    incarnation: Incarnation
    lateness: Lateness
    levels: Levels
    random: Random
    time: ControlledTime
    disk: Disk

    def __init__(self, node: Node, actor: str) -> None:
        self._node = node
        self._actor = actor
        self.me, self.incarnation = address(node.endpoint, actor), node.incarnation
        self.lateness, self.random, self.time, self.disk = node.lateness, node.random, node.time, node.disk
        self.levels = node.levels
        self._timers: dict[Timer, _TimerEntry] = {}

    @property
    def now(self) -> Millis:
        return self._node.now

    @property
    def wall(self) -> Millis:
        return self._node.wall

    def send(self, to: Address, message: Message, after: Generation | None = None) -> None:
        node = self._node
        peer, _, actor = to.rpartition("/")
        if node.gate is not None:
            if (visible := node.gate.answer_for(peer, message)) is None:
                return
            message = visible
        if (level := self.levels.of(peer)) < HIGHEST_LEVEL:
            message = with_known_errors(message, level)
        to_incarnation = node._incarnations.get(peer, _UNKNOWN)
        envelope = Envelope(VERSION, self.me, node.incarnation, actor, to_incarnation, message, self.levels.highest)
        if after is None or after <= node.disk.synced:
            node._hand_out(peer, envelope)
        else:
            node._awaiting_flush.append((after, (peer, envelope)))

    def publish(self, topic: str, message: Message) -> None:
        envelope = Envelope(VERSION, self.me, self.incarnation, "", _UNKNOWN, message, self.levels.highest)
        self._node._changed_effects().published.append((topic, envelope))

    def set_timer(self, timer: Timer, delay_ms: int) -> None:
        node = self._node
        if earlier := self._timers.get(timer):
            earlier[3] = None
        if timer.periodic and not delay_ms % TICK_MS:
            tick_ms = TICK_MS if delay_ms % IDLE_TICK_MS else IDLE_TICK_MS
            delay_ms -= min(node.now % tick_ms, delay_ms // 2)
        node._sequence += 1
        entry = self._timers[timer] = [node.now + delay_ms if delay_ms > 0 else node.now, node._sequence, self, timer]
        heappush(node._heap, entry)

    def cancel_timer(self, timer: Timer) -> None:
        if entry := self._timers.pop(timer, None):
            entry[3] = None

    def submit(self, job: Job) -> JobId:
        return self._node._submit(self._actor, job)

    def emit(self, event: Event) -> None:
        self._node._changed_effects().events.append((self.me, event))

    def stop(self, reason: str) -> None:
        effects = self._node._changed_effects()
        effects.stop = effects.stop or reason


class Node:
    """The actors of one process with their disk. After every input, the caller must take `flush()` and check
    `deadline`.
    """

    def __init__(
        self,
        endpoint: str,
        incarnation: Incarnation,
        disk: Disk,
        random: Random,
        actors: dict[str, Actor],
        highest_level: int = HIGHEST_LEVEL,
    ) -> None:
        self.endpoint = endpoint
        self.incarnation = incarnation
        self.disk = disk
        self.random = random
        self.actors = actors
        self.time = ControlledTime()
        self.now = Millis(0)
        self.wall = Millis(0)
        self.lateness = Lateness()
        self.levels = Levels(endpoint, highest_level)
        self.gate: NativeGate | None = None  # None: the cluster is not secure, and trusts every peer
        self.dropped = 0  # the number of messages for another incarnation or an unknown actor
        # Actors that have handled an input since an observer last cleared this set; the state of all others is
        # unchanged.
        self.ran: set[str] = set()
        self._contexts = {name: _Context(self, name) for name in actors}
        self._turn_enders = self._actors_with("on_turn_end")
        self._flush_watchers = self._actors_with("on_synced")
        self._incarnations: dict[str, Incarnation] = {}  # by endpoint and by route: the incarnation in the last message
        self._heap: list[_TimerEntry] = []
        self._sequence = 0
        self._awaiting_flush: deque[tuple[Generation, Outgoing]] = deque()
        self._local_messages: deque[tuple[str, Address, Message]] = deque()
        self._jobs: dict[JobId, tuple[str, Job]] = {}
        self._effects = Effects([], [], [], [], None)
        self.has_effects = False  # whether `flush` has anything new

    def _actors_with(self, handler: str) -> list[tuple[Actor, Context]]:
        """Return the actors that define this handler, with their contexts."""
        return [
            (actor, self._contexts[name])
            for name, actor in self.actors.items()
            if getattr(type(actor), handler) is not getattr(Actor, handler)
        ]

    # --- Inputs ---

    def start(self, now: Millis, wall: Millis) -> None:
        """Start all actors, which recover their state from the disk."""
        self.now, self.wall = now, wall
        self.ran.update(self.actors)
        for name, actor in self.actors.items():
            actor.on_start(self._contexts[name])
        self._drain()

    def deliver(self, envelope: Envelope, origin: str, now: Millis, wall: Millis, caller: Caller | None = None) -> None:
        """Deliver a message from `origin`: a route (`@...`) for requests, an endpoint for answers and broadcasts.

        In a secure cluster, `caller` is the peer unless that has the cluster's own key. The gate then decides.
        """
        self.now, self.wall = now, wall
        self._incarnations[origin] = envelope.incarnation
        self.levels.peers[origin] = envelope.highest_level
        body = envelope.body
        if envelope.to_incarnation not in (0, self.incarnation):
            self.dropped += 1
            if type(body) is not Reborn:
                me, to = address(self.endpoint, envelope.to), actor_of(Address(envelope.sender))
                reborn = Envelope(
                    VERSION, me, self.incarnation, to, envelope.incarnation, Reborn(), self.levels.highest
                )
                self._hand_out(origin, reborn)
            return
        actor = self.actors.get(envelope.to)
        if actor is None:
            self.dropped += type(body) is not Reborn
            return
        sender: Address = f"{origin}/{envelope.sender.rpartition('/')[2]}"  # type: ignore[assignment]  # saves a call
        if caller is not None:
            assert self.gate is not None, "a node with users has a gate"
            sender = Address(sender[:MAX_SENDER_CHARS])
            admitted, answer = self.gate.admit(body, envelope.to, origin, caller)
            if answer is not None:
                self._contexts[envelope.to].send(sender, answer)
            if admitted is None:
                return
            body = admitted
        self.ran.add(envelope.to)
        actor.on_message(sender, body, self._contexts[envelope.to])
        if self._local_messages:
            self._drain()

    def tell(self, actor: str, message: Message, now: Millis, wall: Millis) -> None:
        """Deliver a message from the process itself to one of its actors."""
        self.now, self.wall = now, wall
        self.ran.add(actor)
        self.actors[actor].on_message(LOCAL, message, self._contexts[actor])
        self._drain()

    def peer_gone(self, node: str, incarnation: Incarnation, now: Millis, wall: Millis) -> None:
        """Tell all actors that no process listens at `node` any more. Incarnation 0 stands for that of the last message
        from there.
        """
        self.now, self.wall = now, wall
        known = self._incarnations.pop(node, Incarnation(0))
        self.levels.peers.pop(node, None)
        gone = PeerGone(node, incarnation or known, disconnected_at=now)
        self.ran.update(self.actors)
        for name, actor in self.actors.items():
            actor.on_message(LOCAL, gone, self._contexts[name])
        self._drain()

    def peer_back(self, node: str, now: Millis, wall: Millis) -> None:
        """Tell all actors that the connection to `node` was interrupted and is open again."""
        self.now, self.wall = now, wall
        self.ran.update(self.actors)
        for name, actor in self.actors.items():
            actor.on_message(LOCAL, PeerBack(node), self._contexts[name])
        self._drain()

    def route_gone(self, route: str, now: Millis, wall: Millis) -> None:
        """Tell all actors that the connection of a route has closed, so that answers to it are lost."""
        self.now, self.wall = now, wall
        self._incarnations.pop(route, None)
        self.levels.peers.pop(route, None)
        if self.gate is not None:
            self.gate.route_gone(route)
        gone = RouteGone(route)
        self.ran.update(self.actors)
        for name, actor in self.actors.items():
            actor.on_message(LOCAL, gone, self._contexts[name])
        self._drain()

    def advance(self, now: Millis, wall: Millis) -> None:
        """Fire the timers that are due, in the order of their deadlines. Timers that they set wait for the next call,
        also with a delay of 0: so an actor that works in slices lets messages in between.
        """
        self.now, self.wall = now, wall
        last = self._sequence
        while self._heap and self._heap[0][0] <= now and self._heap[0][1] <= last:
            due, _, context, timer = heappop(self._heap)
            if timer is None:
                continue
            del context._timers[timer]
            name = context._actor
            self.lateness.timer_fired(due, now)
            self.ran.add(name)
            self.actors[name].on_timer(timer, context)
            if self._local_messages:
                self._drain()

    def flush_began(self, now: Millis) -> None:
        """The disk has begun a flush, whose end `synced` reports. This has no effects."""
        self.lateness.stalls.flushing_since = now

    def synced(self, generation: Generation, now: Millis, wall: Millis) -> None:
        """Everything written up to `generation` is durable: release the messages that waited for it, then tell the
        actors.
        """
        self.now, self.wall = now, wall
        self.lateness.stalls.flush_ended(now)
        if self._awaiting_flush:
            self._release(generation)
        self.ran.update(self.actors)
        for actor, context in self._flush_watchers:
            actor.on_synced(generation, context)
        if self._local_messages:
            self._drain()

    def _release(self, generation: Generation) -> None:
        keep: deque[tuple[Generation, Outgoing]] = deque()
        for after, outgoing in self._awaiting_flush:
            if after <= generation:
                self._hand_out(*outgoing)
            else:
                keep.append((after, outgoing))
        self._awaiting_flush = keep

    def job_done(self, job_id: JobId, result: object, error: str | None, now: Millis, wall: Millis) -> None:
        """A job has ended: pass its result to the actor that submitted it."""
        self.now, self.wall = now, wall
        name, job = self._jobs.pop(job_id)
        self.ran.add(name)
        self.actors[name].on_job(JobDone(job_id, job, result, error), self._contexts[name])
        self._drain()

    def end_turn(self) -> None:
        """Tell the actors that no more inputs follow at this moment."""
        for actor, context in self._turn_enders:
            actor.on_turn_end(context)
        if self._local_messages:
            self._drain()
            self.end_turn()

    # --- Outputs ---

    def flush(self) -> Effects:
        """Return all effects since the last call."""
        effects = self._effects
        self._effects, self.has_effects = Effects([], [], [], [], effects.stop), False
        return effects

    @property
    def deadline(self) -> Millis | None:
        """When `advance` must be called next, or None."""
        heap = self._heap
        while heap and heap[0][3] is None:
            heappop(heap)
        return heap[0][0] if heap else None

    # --- Requests of the contexts ---

    def _changed_effects(self) -> Effects:
        self.has_effects = True
        return self._effects

    def _hand_out(self, to: str, envelope: Envelope) -> None:
        if to == self.endpoint:
            self._local_messages.append((envelope.to, Address(envelope.sender), envelope.body))
        else:
            self.has_effects = True
            self._effects.outgoing.append((to, envelope))

    def _submit(self, actor: str, job: Job) -> JobId:
        self._sequence += 1
        job_id = JobId(self._sequence)
        self._jobs[job_id] = (actor, job)
        self._changed_effects().jobs.append((job_id, job))
        return job_id

    def _drain(self) -> None:
        """Deliver the messages between the node's own actors."""
        while self._local_messages:
            name, sender, message = self._local_messages.popleft()
            actor = self.actors.get(name)
            if actor is None:
                self.dropped += 1
                continue
            self.ran.add(name)
            actor.on_message(sender, message, self._contexts[name])
