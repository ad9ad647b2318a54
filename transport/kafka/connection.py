"""One connection of a Kafka client: splits the received bytes into requests, starts them in order, and sends the
responses in the order of the requests.

*Order.* Kafka handles the requests of a connection one after the other. So a request that waits (a fetch for records, a
join for other members) delays the requests behind it, and clients know that. Here only produce requests differ: the
next one may begin while the one before waits for its acknowledgement. They still reach the partition in the order of
their arrival, as idempotent producers need it. The responses also leave in the order of the requests.

*Memory.* Small frames are slices of the bytes that one read returned. For a large frame, the kernel writes directly
into its buffer. A client may announce any length, so the buffer grows only as the bytes arrive (`limits.STEP`). If a
client sends too many requests ahead, the listener stops reading from its connection. If a client does not read its
responses, its next request waits. The frames of all connections together have a limit.

*Slow clients.* When the first bytes of a large fetch response leave, most of the response is still in the log. The next
piece is read from the log when the client has taken the one before (`StoredRecords`). So a client that reads slowly or
pauses needs memory for only one piece, and gets the whole response when it continues.

*The end.* Whole requests that have arrived are handled even if the connection ends, because a producer with acks=0
closes as soon as it has written (KAFKA-3703). Only a request that makes the listener close the connection takes the
later ones with it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from typing import Protocol

from ...actors.kernel import Message
from ...actors.messages.partial_reads import CheckRecords
from ...storage.disk.interface import Buffer, StorageError
from ...storage.log.reading import CorruptLog
from ...storage.log.stored_records import StoredRecords
from ..wrong_port import Redirection, is_zeromq_greeting
from .api_keys import APIS
from .client_session import ClientSession
from .codec import HEADER_LEAST
from .event_loop import Cancellable, Transport
from .limits import LARGE, PAUSE_STEP_MS, PIPELINED, READ_AHEAD_BYTES, READ_AHEAD_FRAMES, STEP, TURN_BYTES, WRITE_AHEAD
from .listener_state import ListenerState
from .memory_budget import MemoryBudget
from .request_context import RequestContext
from .wire import Records

PRODUCE = b"\0\0"  # the API key of a produce request: the first two bytes of its frame
TLS_HELLO = b"\x16\x03"  # the first bytes of a client with TLS

LONG_POLLS = frozenset(api.key for api in APIS.values() if api.name in ("Fetch", "JoinGroup", "SyncGroup"))
"""Requests that wait for other clients. They are given up when their connection ends."""


class Table(Protocol):
    """The part of `ConnectionTable` that a connection uses."""

    turns: deque[Connection]  # connections with work for the dispatcher
    silent: dict[Connection, None]  # connections that have never sent a request
    replying: dict[Connection, None]  # connections with responses that leave at the end of this turn

    def lost(self, connection: Connection) -> None: ...

    def cut(self, connection: Connection, count: str, why: str) -> None: ...

    def guarded(self, connection: Connection, action: Callable[[], None]) -> None: ...


class Connection:
    """The connection of one client. All methods run on the thread of the node."""

    __slots__ = (
        "_budget",
        "_closing",
        "_continue_scheduled",
        "_filled",
        "_frame",
        "_least",
        "_length",
        "_most",
        "_muted",
        "_paused",
        "_redirection",
        "_start",
        "_state",
        "_table",
        "_unwritten_parts",
        "_write_buffer_full",
        "active",
        "answers",
        "blocked",
        "cut",
        "exchanges",
        "frames",
        "lost",
        "messages",
        "queued",
        "replies",
        "session",
        "transport",
        "unreadable",
        "unsent",
        "waiting",
    )

    def __init__(self, transport: Transport, session: ClientSession, state: ListenerState, table: Table) -> None:
        self.transport = transport
        self.session = session
        self._state, self._budget, self._table = state, state.budget, table
        self.active = state.now  # the last time at which bytes moved
        self._muted: Cancellable | None = None  # ends a pause for a quota; None: there is no pause
        # Receiving.
        self._least, self._most = HEADER_LEAST, state.limits.socket_request_max_bytes  # the lengths of a frame
        self._start = b""  # the first bytes of a frame, while it has no buffer
        self._frame: bytearray | None = None  # a large frame of which some bytes are missing
        self._length = 0  # the length of that frame according to its first bytes
        self._filled = 0
        self._paused = False
        self._redirection: Redirection | None = None  # None unless this is a native client at the wrong port
        self.frames: deque[memoryview] = deque()  # complete frames whose requests have not begun
        self.queued = 0  # bytes in `frames`
        # Work for the dispatcher.
        self.exchanges: deque[RequestContext] = deque()  # requests that have begun, in their order
        self.messages: deque[tuple[RequestContext, str, Message]] = deque()  # from these requests to actors
        self.answers: deque[tuple[RequestContext, object]] = deque()  # for these requests
        self.unreadable: CheckRecords | None = None  # asks the broker to check records that could not be read
        self.waiting = False  # the connection waits for its turn, or takes it
        # Sending.
        self.replies: list[Records] = []  # the parts of the responses that leave at the end of this turn
        self.unsent = 0  # bytes in `replies`
        self._unwritten_parts: deque[memoryview | StoredRecords] = deque()  # the transport has not got them yet
        self._write_buffer_full = False  # the transport's write buffer is full
        self._continue_scheduled = False  # `_continue` is scheduled
        self.blocked = 0  # bytes of responses in memory that the client does not read; 0 for a client that reads them
        # The end.
        self.cut = False  # the listener has found a reason to close the connection
        self._closing = False  # the connection closes when all responses have left
        self.lost = False  # the transport has ended; the remaining requests get no responses

    # --- Callbacks of the transport ---

    def connection_lost(self) -> None:
        """Free the buffers of the transport. The requests that have arrived go on."""
        self._budget.buffered -= len(self._frame or b"")
        self._budget.starved.pop(self, None)
        self._frame, self._start, self.lost = None, b"", True
        self._unwritten_parts.clear()
        self.replies, self.unsent = [], 0
        self._block(0)
        self._end_pause()
        self._table.lost(self)
        if self.session.login is not None:
            self.session.login.lost()
        if self.exchanges and self.exchanges[0].header.api.key in LONG_POLLS:
            self.exchanges.popleft().give_up()
        self.more()
        self._budget.resume_starved()

    def pause_writing(self) -> None:
        self._write_buffer_full = True

    def resume_writing(self) -> None:
        """Continue in a later callback. Otherwise a transport that fails or closes during this call would end its
        connection twice.
        """
        self._write_buffer_full = False
        self._proceed()

    def _proceed(self) -> None:
        if not self._continue_scheduled:
            self._continue_scheduled = True
            self._state.scheduler.call_soon(lambda: self._table.guarded(self, self._continue))

    def _continue(self) -> None:
        self._continue_scheduled = False
        self.active = self._state.now
        self._push()
        self.more()

    def get_buffer(self) -> memoryview:
        """Return the place for the next bytes. Call `buffer_updated` with their number."""
        if self._frame is None:
            return self._state.scratch
        return memoryview(self._frame)[self._filled :]

    def buffer_updated(self, nbytes: int) -> None:
        if self._closing:
            return
        if self._redirection is not None:
            self.transport.write(self._redirection.answer(nbytes))
            return
        self.active = self._state.now
        self._state.counters.bytes_in += nbytes
        if self._frame is None:
            self._parse(self._start + self._state.scratch[:nbytes])
        else:
            self._filled += nbytes
            self._fill()
        self.more()

    # --- Frames ---

    def _parse(self, data: bytes) -> None:
        """Split the received bytes into frames. If the last frame is incomplete, prepare a buffer for it."""
        view = memoryview(data)
        position, end = 0, len(data)
        while end - position >= 4:
            length = int.from_bytes(view[position : position + 4], signed=True)
            if not self._least <= length <= self._most:
                self._not_a_request(data, length)
                return
            if end - position - 4 < length:
                if length > LARGE and self._budget.full:
                    # No buffer yet: otherwise the waiting frames alone could fill the budget, and wait for ever.
                    self._pause()
                    self._budget.starved[self] = None
                    break
                self._begin(length, view[position + 4 :])
                return
            self._whole(view[position + 4 : position + 4 + length])
            position += 4 + length
        self._start = bytes(view[position:])

    def _not_a_request(self, data: bytes, length: int) -> None:
        if self._state.native_port and self in self._table.silent and is_zeromq_greeting(data):
            self._redirection = Redirection(self._state.native_port)
            self.transport.write(self._redirection.answer(len(data)))
        elif self in self._table.silent and data.startswith(TLS_HELLO):
            login = self.session.login
            expected = "PLAINTEXT" if login is None else "SASL_PLAINTEXT"
            cause = f"the client uses TLS, expected security.protocol={expected}"
            self._state.access_refusals.report(
                "handshake", "", self.session.host, f"{self._state.view.listener}: {cause}"
            )
            self._table.cut(self, "malformed", cause)
        elif self.session.login is None or not self.session.login.refuses_frame(length):
            most = self._state.limits.socket_request_max_bytes
            self._table.cut(self, "malformed", f"a frame of {length} bytes; socket.request.max.bytes is {most}")

    def _begin(self, length: int, start: memoryview) -> None:
        self._start = b""
        self._length, self._filled = length, len(start)
        self._frame = bytearray(max(min(length, STEP), len(start)))
        self._frame[: len(start)] = start
        self._budget.buffered += len(self._frame)

    def _fill(self) -> None:
        frame = self._frame
        assert frame is not None, "a frame is being received"
        if self._filled < len(frame):
            return
        if len(frame) == self._length:
            self._frame = None
            self._budget.buffered -= len(frame)
            self._whole(memoryview(frame))
        elif self._budget.full:
            self._table.cut(self, "over_budget", f"{self._budget.buffered} bytes of requests wait to be handled")
        else:
            # The transport still has a view of the old buffer, so that one cannot grow.
            larger = bytearray(min(self._length, 2 * len(frame)))
            larger[: len(frame)] = frame
            self._budget.buffered += len(larger) - len(frame)
            self._frame = larger

    def _whole(self, frame: memoryview) -> None:
        self.frames.append(frame)
        self.queued += len(frame)
        self._budget.buffered += len(frame)
        self._table.silent.pop(self, None)

    @property
    def closing(self) -> bool:
        """Whether the connection is closed or will be, so that it takes no more bytes or responses."""
        return self._closing or self.transport.is_closing()

    @property
    def amid(self) -> bool:
        """Whether the client has sent only a part of a frame, although the listener continues to read."""
        return not self._paused and (self._frame is not None or bool(self._start))

    # --- Requests ---

    def more(self, *, wake: bool = True) -> None:
        """Check after a change whether the connection needs a turn, and whether to continue reading from the client.
        During a turn of the node's loop there is no need to `wake` it.
        """
        if not self.waiting and (
            self.messages or self.answers or (self.frames and self.may_begin()) or (self.lost and not self.exchanges)
        ):
            self.waiting = True
            self._table.turns.append(self)
            if wake:
                self._state.wake()
        if not self.frames and not self._paused:
            return
        ahead = len(self.frames) > READ_AHEAD_FRAMES or self.queued > READ_AHEAD_BYTES
        ahead = ahead or (self.queued > 0 and self._budget.full)
        if ahead and not self._paused:
            self._pause()
        elif not ahead and self._paused and self not in self._budget.starved:
            self.resume()

    def may_begin(self) -> bool:
        """Whether the next request may begin now."""
        if not self.frames or self.blocked or self.unsent > WRITE_AHEAD or self._muted is not None:
            return False
        if not self.exchanges:
            return True
        if len(self.exchanges) >= PIPELINED or self.frames[0][:2] != PRODUCE:
            return False
        return self.exchanges[-1].header.api.key == 0

    def next_frame(self) -> memoryview:
        """Remove and return the frame of the next request."""
        frame = self.frames.popleft()
        self.queued -= len(frame)
        self._budget.buffered -= len(frame)
        return frame

    def drop_frames(self) -> None:
        """Forget the requests that have not begun."""
        while self.frames:
            self.next_frame()

    def give_up(self) -> None:
        """Forget all requests."""
        self.drop_frames()
        while self.exchanges:
            self.exchanges.popleft().give_up()
        self.more()

    # --- Responses ---

    def send(self, parts: Sequence[Records]) -> int:
        """Send a response at the end of this turn, together with the other responses of this turn. Returns its size."""
        size = sum(map(len, parts))
        if not self.lost:
            self._table.replying[self] = None
            self.replies += parts
            self.unsent += size
        return size

    def flush(self) -> None:
        """Send the responses of this turn with few writes. Small parts are joined, and large parts are not copied."""
        parts, self.replies, self.unsent = self.replies, [], 0
        if self.closing:
            self.more()
            return
        self.active = self._state.now
        if len(parts) == 1 and type(only := parts[0]) is bytes and len(only) <= LARGE and not self.blocked:
            self.transport.write(only)  # an acknowledgement, as a rule
            if self._write_buffer_full:
                self._push()  # counts the unread bytes
            self.more()
            return
        small: list[Buffer] = []
        for part in parts:
            if not isinstance(part, StoredRecords) and len(part) <= LARGE:
                small.append(part)
                continue
            self._queue(small)
            small = []
            self._unwritten_parts.append(part if isinstance(part, StoredRecords) else memoryview(part))
        self._queue(small)
        self._push()
        self.more()

    def _queue(self, parts: list[Buffer]) -> None:
        if parts:
            self._unwritten_parts.append(memoryview(parts[0] if len(parts) == 1 else b"".join(parts)))

    def _push(self) -> None:
        """Give the transport the next parts until its buffer is full. Records in the log are read piece by piece.

        After TURN_BYTES this stops and continues in a later callback. Otherwise a client that reads fast would block
        the whole node.
        """
        if self.transport.is_closing():
            return  # `connection_lost` cleans up, now or later
        leaving, left = self._unwritten_parts, TURN_BYTES
        while leaving and not self._write_buffer_full and not self.transport.is_closing():
            part = leaving[0]
            if left <= 0:
                self._proceed()
                break
            if isinstance(part, StoredRecords):
                self._read_on(part)
                continue
            leaving.popleft()
            left -= len(part)
            self.transport.write(part)
        if leaving or self._write_buffer_full:
            in_memory = sum(part.in_memory if isinstance(part, StoredRecords) else len(part) for part in leaving)
            self._block(max(1, self.transport.get_write_buffer_size() + in_memory))
        else:
            self._block(0)
            if self._closing:
                self.transport.close()

    def _read_on(self, records: StoredRecords) -> None:
        """Read the next piece of the response from the log."""
        if not len(records):
            self._unwritten_parts.popleft()
            return
        try:
            self._unwritten_parts.appendleft(memoryview(records.read(self._budget.piece)))
        except (CorruptLog, StorageError) as error:
            # The client will ask again, and the broker checks the log for damage.
            self.unreadable = CheckRecords(records.log, records.offset)
            self._table.cut(self, "unreadable", str(error))

    # --- Flow control ---

    def limit(self, budget: MemoryBudget, least: int, most: int) -> None:
        """Count this connection in another budget, and accept frames of other lengths: before and after a login."""
        self._least, self._most = least, most
        before, self._budget = self._budget, budget
        held = self.queued + len(self._frame or b"")
        before.buffered -= held
        before.unread_bytes -= self.blocked
        budget.buffered += held
        budget.unread_bytes += self.blocked
        if self in before.starved:
            del before.starved[self]
            budget.starved[self] = None
        before.resume_starved()

    def mute(self, ms: int, owed_ms: Callable[[], int]) -> None:
        """Begin no request for this time, because the client is over a quota. `owed_ms` returns the pause that the
        present quotas demand, so that a raised or removed quota shortens the wait. The last requests of a connection
        that has ended do not wait.
        """
        self._end_pause()
        step_ms = min(ms, PAUSE_STEP_MS)

        def decide() -> None:
            self._muted = None
            self.active = self._state.scheduler.time()
            if left_ms := min(ms - step_ms, owed_ms()):
                self.mute(left_ms, owed_ms)
            else:
                self.more()

        if not self.lost:
            self._muted = self._state.scheduler.call_later(step_ms / 1000, lambda: self._table.guarded(self, decide))

    def _end_pause(self) -> None:
        if self._muted is not None:
            self._muted.cancel()
            self._muted = None

    def _block(self, size: int) -> None:
        self._budget.unread_bytes += size - self.blocked
        self.blocked = size

    def _pause(self) -> None:
        if not self._paused and not self.closing:
            self._paused = True
            self.transport.pause_reading()

    def resume(self) -> None:
        """Continue reading from the client."""
        if self._paused and not self.closing:
            self._table.guarded(self, self._read_again)

    def _read_again(self) -> None:
        self._paused = False
        self.active = self._state.now
        self.transport.resume_reading()
        if self._start:
            self._parse(self._start)

    def close(self, *, abort: bool = False) -> None:
        """Close the connection after the remaining responses have left, or with `abort` at once."""
        if self.lost:
            return
        if abort:
            self.transport.abort()
        elif not self._closing:
            self._table.guarded(self, self._close_after_responses)

    def _close_after_responses(self) -> None:
        self.flush()
        self._closing = True
        self._push()
