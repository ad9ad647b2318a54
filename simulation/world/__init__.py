"""A simulated world of many nodes, with one queue of events.

The world replaces the processes, sockets, disk flushes and clocks of a real cluster. Its caller runs the events one
after the other, each at its simulated time. The world makes no decisions of its own: the `Network` decides whether and
when each message arrives, `flush_time` how long a flush takes, and the nemesis of the simulator which faults happen.

Messages use `connections`, which behave like those of ZeroMQ, and Kafka clients use `streams`. Broadcasts reach all
running subscribers. Every message is encoded and decoded, so nodes share no memory. A hash, the trace, covers the
content of all messages, so that two runs can be compared.

Times are in microseconds, because simulated messages may take less than a millisecond. Actors get milliseconds.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from hashlib import blake2b
from heapq import heappop, heappush
from random import Random
from typing import Protocol

import msgspec

from ...actors.events.broker import ReplicaOffline
from ...actors.kernel import Actor, Address, Event, Incarnation, Message, Millis
from ...actors.messages.envelope import Envelope
from ...actors.node import Node
from ...storage.disk.interface import Flushable, FlushTask, JobId, StorageError
from ...storage.disk.jobs import Job
from ...storage.disk.memory import Killed, MemoryDisk
from ...transport.codec import Codec
from .connections import Connections, Network, Perfect, SimulatedConnection
from .host import EPOCH_WALL_MS, Boot, Clock, Host, Micros
from .streams import Streams

RECONNECT: Micros = 30_000
"""How long it takes until a reset connection is made again."""

__all__ = ["EPOCH_WALL_MS", "Boot", "Clock", "Host", "Micros", "Network", "Perfect", "World", "WorldObserver"]


class WorldObserver(Protocol):
    """Observes all messages and events of a world, without changing anything."""

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        """Called when `source` sends a message, before the network decides whether the message arrives."""

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        """Called before a message is handled."""

    def handled(self, world: World, host: Host) -> None:
        """Called after each input of a node, when the world has carried out the effects."""

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        """Called when an actor emits an event."""


class NullObserver:
    """A `WorldObserver` that ignores everything. Subclasses override the methods that they need."""

    def sent(self, world: World, source: str, to: str, envelope: Envelope) -> None:
        """Ignore sent messages."""

    def delivered(self, world: World, target: str, envelope: Envelope) -> None:
        """Ignore delivered messages."""

    def handled(self, world: World, host: Host) -> None:
        """Ignore inputs."""

    def happened(self, world: World, host: Host, actor: Address, event: Event) -> None:
        """Ignore events."""


class World:
    """A simulated world. Call `add` and `start` for each host, and then `run_until` or `step`. The module's docstring
    has more.
    """

    def __init__(self, seed: int, network: Network | None = None, observers: Sequence[WorldObserver] = ()) -> None:
        self.seed = seed
        self.now: Micros = 0
        self.network = network or Perfect()
        self.observers = list(observers)
        self.hosts: dict[str, Host] = {}
        self.steps = 0
        self.flush_time: Callable[[Host], Micros] = lambda host: 300
        self.job_time: Callable[[Host], Micros] = lambda host: 500
        # The delay until a watcher notices that a host has died; None: never.
        self.gone_time: Callable[[str, str], Micros | None] = lambda watcher, gone: 25_000
        # The same for a host that has accepted a connection from the dead one.
        self.route_gone_time: Callable[[str, str], Micros | None] = lambda watcher, gone: 1_000
        # Whether a message for a dead process is kept for its successor.
        self.holds_for_next_life: Callable[[str, str], bool] = lambda source, target: False
        self.on_failure: Callable[[Host, BaseException], None] | None = None
        # these exceptions end only the process; others end the run
        self.lets_die: tuple[type[BaseException], ...] = (StorageError, Killed)
        self._codec = Codec()
        self._heap: list[tuple[Micros, bool, int, Callable[[], None]]] = []
        self._sequence = 0  # numbers the heap's entries, to break ties
        self._connections = Connections(self)
        self.streams = Streams(self)
        self._waiting: dict[str, list[tuple[str, list[bytes]]]] = {}
        self._trace = blake2b(digest_size=16)

    # --- Building and breaking ---

    def random(self, label: str) -> Random:
        """Return a random number generator for this label. Each label has its own random numbers, so an additional call
        in one place does not change the others.
        """
        return Random(blake2b(f"{self.seed}/{label}".encode(), digest_size=8).digest())

    def add(
        self,
        name: str,
        factory: Callable[[Boot], dict[str, Actor]],
        disk: Flushable,
        subscriptions: Sequence[str] = (),
        subscriber: str = "",
    ) -> Host:
        """Add a machine. Its actor `subscriber` gets the broadcasts with the topics in `subscriptions`."""
        host = self.hosts[name] = Host(name, factory, disk, subscriptions)
        host.subscriber = subscriber
        return host

    def start(self, name: str) -> None:
        """Start the process of a host. The host must not have a running process."""
        host = self.hosts[name]
        assert host.node is None, f"{name} runs already"
        host.life += 1
        host.stopped = None
        host.paused_until = host.busy_until = 0
        host.backlog.clear()
        host.flushing = None
        host.alarm = None
        random = self.random(f"{name}/{host.life}")
        incarnation = Incarnation(random.getrandbits(62) | 1)
        boot = Boot(name, incarnation, host.disk, random)
        host.node = Node(name, incarnation, host.disk, random, host.factory(boot), host.highest_level)
        self.note(f"start {name}")
        node = host.node
        host.listener = None if host.listen is None else host.listen(node)
        node.gate = None if host.guard is None else host.guard(node)
        self.input(host, lambda: node.start(*self.times(host)))
        for source, frames in self._waiting.pop(name, []):
            if source in self.hosts:
                self._transmit(source, name, frames)

    def crash(self, name: str) -> None:
        """Kill a process with kill -9. Its page cache stays. Other nodes may notice the closed connections."""
        host = self.hosts[name]
        node = host.node
        if node is None:
            return
        self.note(f"crash {name}")
        host.node = host.listener = None
        host.life += 1
        self.streams.crashed(host, lambda peer: self.route_gone_time(peer, name) is not None)
        for connection in self._connections.of(name):
            self._close(connection)
        crash = getattr(host.disk, "crash", None)
        if crash is not None:
            crash()
        for watcher in sorted(self.hosts):
            if watcher != name:
                self._announce_gone(watcher, name, node.incarnation)

    def power_loss(self, name: str) -> None:
        """Let a machine lose power. Data that was not flushed is lost, partly or completely."""
        self.crash(name)
        self.note(f"power {name}")
        self.hosts[name].disk.power_loss()  # type: ignore[attr-defined]

    def pause(self, name: str, duration: Micros) -> None:
        """Pause a process with SIGSTOP, and continue it later with SIGCONT. Then it handles everything that has arrived
        in the meantime.
        """
        self.note(f"pause {name} {duration}")
        self.hosts[name].paused_until = max(self.hosts[name].paused_until, self.now + duration)

    def resume(self, name: str) -> None:
        """Continue a paused process now."""
        host = self.hosts[name]
        host.paused_until = 0
        if host.backlog:
            self._push(self.now, lambda: self._drain(host))

    def reset_connections(self, source: str, target: str) -> None:
        """Reset the connection from `source` to `target`. Messages on it are lost. A new connection is made soon."""
        self.streams.reset(source, target)
        connection = self._connections.between(source, target)
        if connection is not None:
            self.note(f"reset {source} {target}")
            self._close(connection)
            host = self.hosts[source]
            self.later(host, RECONNECT, lambda: self._announce_back(host, target))

    def _announce_back(self, host: Host, target: str) -> None:
        """Tell a node that the connection to another node works again. This is wrong if the link is still cut, as it
        may be in reality.
        """
        node = host.node
        if node is not None and self.hosts[target].node is not None:
            self.note(f"back {host.name} {target}")
            if host.listener is not None:
                host.listener.peer_back(target)
            self.input(host, lambda: node.peer_back(target, *self.times(host)))

    def hint_gone(self, watcher: str, name: str) -> None:
        """Tell the node `watcher` that the node `name` has died, although this may be wrong."""
        host = self.hosts[watcher]
        if host.node is not None:
            node = host.node
            self.input(host, lambda: node.peer_gone(name, Incarnation(0), *self.times(host)))

    def tell(self, name: str, actor: str, message: Message) -> None:
        """Send a command to an actor of this host, from inside its process."""
        host = self.hosts[name]
        if host.node is not None:
            node = host.node
            self.input(host, lambda: node.tell(actor, message, *self.times(host)))

    def at(self, delay: Micros, action: Callable[[], None], *, first: bool = False) -> None:
        """Run a function later, for the nemesis or a workload. With `first`, it runs before all other events at the
        same time.
        """
        self._push(self.now + max(0, delay), action, first=first)

    # --- Running the events ---

    def step(self) -> bool:
        """Handle the next event. Return False if there is none."""
        if not self._heap:
            return False
        self.now, _, _, action = heappop(self._heap)
        self.steps += 1
        action()
        return True

    def run_until(self, time: Micros) -> None:
        """Handle all events up to this time."""
        while self._heap and self._heap[0][0] <= time:
            self.step()
        self.now = max(self.now, time)

    def run_while(self, condition: Callable[[], bool], limit: Micros) -> bool:
        """Handle events while the condition is true, at most for `limit`. Return True if the condition became false."""
        end = self.now + limit
        while condition():
            if not self._heap or self._heap[0][0] > end:
                self.now = end
                return False
            self.step()
        return True

    def trace_hash(self) -> str:
        """Return a hash of everything that has happened. Two runs of a seed have the same hash."""
        return self._trace.hexdigest()

    # --- Inputs of nodes ---

    def times(self, host: Host) -> tuple[Millis, Millis]:
        """Return the monotonic clock and the wall clock of a host."""
        return host.clock.monotonic(self.now), Millis(EPOCH_WALL_MS + self.now // 1000 + host.clock.wall_offset_ms)

    def input(self, host: Host, action: Callable[[], object]) -> None:
        """Give an input to a running node, and carry out its effects."""
        node = host.node
        if node is None:
            return
        host.busy_until = self.now + host.cpu_us
        node.ran.clear()
        try:
            action()
            self._end_turn_soon(host, node)
        except self.lets_die as error:
            self._died(host, error)
            return
        effects = node.flush()
        for actor, event in effects.events:
            self.note(f"event {actor} {event!r}")
            if isinstance(event, ReplicaOffline) and event.traceback and Exception not in self.lets_die:
                raise AssertionError(f"{event.sentence()}: {event.traceback}")
            for observer in self.observers:
                observer.happened(self, host, actor, event)
        listener = host.listener
        for to, envelope in effects.outgoing:
            for observer in self.observers:
                observer.sent(self, host.name, to, envelope)
            if listener is not None and to.startswith(listener.routes):
                listener.reply(to, envelope)
            else:
                self._transmit(host.name, to, [bytes(frame) for frame in self._codec.encode(envelope)])
        if listener is not None:
            listener.turned()
        for topic, envelope in effects.published:
            self._broadcast(host.name, topic, envelope)
        for job_id, job in effects.jobs:
            self._schedule_job(host, job_id, job)
        self._schedule_flush(host)
        self._schedule_alarm(host)
        for observer in self.observers:
            observer.handled(self, host)
        if effects.stop is not None and host.node is node:
            host.stopped = effects.stop
            self.note(f"stop {host.name} {effects.stop}")
            self.crash(host.name)

    def _end_turn_soon(self, host: Host, node: Node) -> None:
        """As in a process, a turn has the inputs that already wait, and those that arrive before it ends."""
        if host.turn_of is node:
            return
        if host.turn_us:
            host.turn_of = node
            self.later(host, host.turn_us, lambda: self._end_turn(host, node))
        elif host.backlog:
            host.turn_of = node
            host.backlog.append((host.life, lambda: self._end_turn(host, node)))
        else:
            node.end_turn()

    def _end_turn(self, host: Host, node: Node) -> None:
        def end() -> None:
            node.ran.update(node.actors)
            node.end_turn()

        self.input(host, end)
        host.turn_of = None
        host.busy_until = self.now  # the inputs have paid for their answers

    def _died(self, host: Host, error: BaseException) -> None:
        host.stopped = str(error)
        self.note(f"died {host.name} {error}")
        if self.on_failure is not None:
            self.on_failure(host, error)
        self.crash(host.name)

    def later(self, host: Host, delay: Micros, action: Callable[[], None]) -> None:
        """Schedule an input for the current process of a host. If the host is paused or busy at that time, the input
        waits.
        """
        life = host.life

        def run() -> None:
            if host.life == life:
                self.when_ready(host, action)

        self._push(self.now + delay, run)

    def when_ready(self, host: Host, action: Callable[[], None]) -> None:
        """Give a host an input now, or after the waiting ones if it is paused or busy."""
        if host.backlog or self.now < host.paused_until or self.now < host.busy_until:
            host.backlog.append((host.life, action))
            self._drain_later(host)
        else:
            action()

    def _drain_later(self, host: Host) -> None:
        if not host.draining:
            host.draining = True
            self._push(host.ready_at(self.now), lambda: self._drain(host))

    def _drain(self, host: Host) -> None:
        """Handle one waiting input, and schedule the next one."""
        host.draining = False
        while host.backlog and host.backlog[0][0] != host.life:
            host.backlog.popleft()
        if not host.backlog:
            return
        if self.now >= host.ready_at(self.now):
            host.backlog.popleft()[1]()
        self._drain_later(host)

    def _push(self, time: Micros, action: Callable[[], None], *, first: bool = False) -> None:
        self._sequence += 1
        heappush(self._heap, (time, not first, self._sequence, action))

    # --- Disk, jobs, timers ---

    def _schedule_flush(self, host: Host) -> None:
        node = host.node
        if node is None or host.flushing is not None or not host.disk.dirty():
            return
        flush = host.flushing = host.disk.start_flush()
        node.flush_began(self.times(host)[0])
        self.later(host, self.flush_time(host) * host.slowness, lambda: self._flushed(host, flush))

    def hurry(self, host: Host) -> None:
        """Finish a running flush immediately, because the disk is fast again."""
        flush = host.flushing
        if flush is not None and host.node is not None:
            self.later(host, 0, lambda: self._flushed(host, flush))

    def _flushed(self, host: Host, flush: FlushTask) -> None:
        node = host.node
        assert node is not None
        if host.flushing is not flush:
            return  # `hurry` has already finished this flush
        if self.now < host.hung_until:
            self.later(host, host.hung_until - self.now, lambda: self._flushed(host, flush))
            return
        host.flushing = None
        try:
            flush.run()
            generation = host.disk.finish_flush(flush)
        except StorageError as error:
            self._died(host, error)
            return
        self.note(f"synced {host.name} {generation}")
        self.input(host, lambda: node.synced(generation, *self.times(host)))

    def _schedule_job(self, host: Host, job_id: JobId, job: Job) -> None:
        def run() -> None:
            node = host.node
            assert node is not None
            result: object = None
            failure: str | None = None
            reader = host.disk.reader() if isinstance(host.disk, MemoryDisk) else None
            try:
                result = job.run(reader or host.disk)
            except StorageError as error:
                missed = reader and reader.missed
                assert not missed, f"the job '{job.name}' needs {missed} before it is flushed"
                failure = str(error)
            self.note(f"job {host.name} {job.name} {failure}")
            self.input(host, lambda: node.job_done(job_id, result, failure, *self.times(host)))

        self.later(host, self.job_time(host) * host.slowness, run)

    def _schedule_alarm(self, host: Host) -> None:
        node = host.node
        deadline = node.deadline if node is not None else None
        if deadline is None:
            return
        alarm, now = host.alarm, self.now
        if alarm is not None and now <= alarm and host.alarm_for == (deadline, host.clock.rate_ppm):
            return  # the next timer has not changed, as after most inputs
        due = max(now, host.clock.due(deadline))
        if alarm is not None and now <= alarm <= due:
            return
        host.alarm, host.alarm_for = due, (deadline, host.clock.rate_ppm)
        self.later(host, due - self.now, lambda: self._ring(host, due))

    def _ring(self, host: Host, due: Micros) -> None:
        node = host.node
        if node is None or host.alarm != due:
            return
        host.alarm = None
        self.input(host, lambda: node.advance(*self.times(host)))

    # --- The network ---

    def _transmit(self, source: str, to: str, frames: list[bytes]) -> None:
        if to.startswith("@"):
            self._connections.reply(to, frames)
            return
        target = self.hosts.get(to)
        if target is None:
            return
        if target.node is not None:
            self._connections.request(source, to, frames)
        elif self.holds_for_next_life(source, to):
            self._waiting.setdefault(to, []).append((source, frames))

    def receive(self, host: Host, frames: list[bytes], origin: str, actor: str | None = None) -> None:
        """Deliver a message to a host. `origin` is the name of the sending host, or a route for the reply."""
        node = host.node
        if node is None:
            return
        caller = None
        if node.gate is not None and origin.startswith("@"):
            caller = self.hosts[origin[1:].partition("#")[0]].caller
            if caller is not None and node.gate.user_of(caller.key) is None:
                return  # the handshake fails
        self.note(f"deliver {origin} {host.name}")
        for frame in frames:
            self._trace.update(frame)
        envelope = self._codec.decode(frames)
        if actor is not None:
            envelope = msgspec.structs.replace(envelope, to=actor)
        for observer in self.observers:
            observer.delivered(self, host.name, envelope)
        self.input(host, lambda: node.deliver(envelope, origin, *self.times(host), caller))

    def _broadcast(self, source: str, topic: str, envelope: Envelope) -> None:
        for observer in self.observers:
            observer.sent(self, source, topic, envelope)
        frames = [bytes(frame) for frame in self._codec.encode(envelope)]
        size = sum(map(len, frames))
        for name in sorted(self.hosts):
            host = self.hosts[name]
            if topic not in host.subscriptions or host.node is None:
                continue
            network = self.network
            delays = network.broadcast_delays(source, name, size, self.now) if name != source else (50,)
            for delay in delays:
                self.later(host, delay, partial(self.receive, host, frames, source, host.subscriber))

    def _close(self, connection: SimulatedConnection) -> None:
        self._connections.close(connection)
        target = self.hosts[connection.target]
        node = target.node
        delay = self.route_gone_time(connection.target, connection.source)
        if node is not None and delay is not None:
            gone = partial(node.route_gone, connection.route)
            self.later(target, delay, lambda: self.input(target, lambda: gone(*self.times(target))))

    def _announce_gone(self, watcher: str, gone: str, incarnation: Incarnation) -> None:
        host = self.hosts[watcher]
        delay = self.gone_time(watcher, gone)
        if host.node is None or delay is None:
            return

        if host.listener is not None and "controller" in host.node.actors:  # only these nodes watch the others
            host.listener.peer_dropped(gone)

        def hint() -> None:
            if self.hosts[gone].node is None and host.node is not None:
                node = host.node
                self.input(host, lambda: node.peer_gone(gone, incarnation, *self.times(host)))

        self.later(host, delay, hint)

    def note(self, what: str, data: bytes = b"") -> None:
        """Add something that has happened to the trace."""
        self._trace.update(f"{self.now} {what}\n".encode() + data)
