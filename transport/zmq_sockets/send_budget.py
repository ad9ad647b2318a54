"""Limits the bytes that may wait to be sent to a peer, and counts the messages that are dropped.

ZeroMQ limits the number of messages, not their bytes: 256 messages of 1 MiB take 256 MiB if a paused peer does not read
them. So this module counts the bytes that wait in the queues of this process, and the large frames that ZeroMQ still
holds. ZeroMQ releases the memory of a frame when the kernel has taken the frame. Messages above a limit are dropped and
counted, because all protocols repeat lost requests.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

import msgspec
import zmq

from ...storage.disk.interface import Buffer
from ...storage.limits import MAX_BATCH
from .flags import AT_ONCE, MORE, send_frame

MAX_FRAME = MAX_BATCH
"""The most bytes of one frame. ZeroMQ closes the connection of a peer that sends a larger one (ZMQ_MAXMSGSIZE), so this
node never sends one.
"""

MAX_MESSAGE = MAX_FRAME + (20 << 20)
"""The most bytes of all frames of one message: the largest batch, the envelope, and smaller batches before it. ZeroMQ
only limits single frames.
"""

PEER_BYTES = MAX_MESSAGE + (8 << 20)
"""The most bytes that may wait to be sent to one peer: the largest message, and small ones behind it."""

MAX_AGE = 1.0
"""Seconds that a message may wait for a connection. Senders repeat their requests sooner than that."""

HIGH_WATER_MARK = 256
"""The most messages that ZeroMQ holds for each peer and direction."""

ZERO_COPY = 128 << 10
"""Frames from this size on are passed to ZeroMQ without copying. Smaller frames are copied, because that is faster.
Measured: copying 64 KiB takes 41 us instead of 55, copying 256 KiB 219 us instead of 92.
"""


class Counters(msgspec.Struct):
    """The number of messages that a node has sent, received and dropped since its start. None of these numbers means
    that the node has a problem.
    """

    sent: int = 0
    received: int = 0
    published: int = 0
    broadcasts: int = 0  # broadcasts received
    unroutable: int = 0  # replies whose connection is closed
    over_budget: int = 0  # outgoing: too many bytes or messages were waiting for this peer
    expired: int = 0  # outgoing: the message waited too long for a connection
    cut_off: int = 0  # outgoing: the connection closed between two frames, or while the message was waiting
    too_large: int = 0  # outgoing: larger than any peer accepts
    malformed: int = 0  # incoming: not a valid message, or too large
    foreign: int = 0  # incoming: a broadcast with an unknown topic or an invalid sender


def size_of(frames: Sequence[Buffer]) -> int:
    """Return the bytes of all frames of a message."""
    return sum(map(len, frames))


def sendable(frames: Sequence[Buffer], size: int) -> bool:
    """Return whether a peer would accept a message of this size."""
    return size <= MAX_MESSAGE and (size <= MAX_FRAME or max(map(len, frames)) <= MAX_FRAME)


class UnreleasedBytes:
    """The large frames that ZeroMQ still holds for one peer, in the order of sending."""

    __slots__ = ("_bytes", "_frames")

    def __init__(self) -> None:
        self._frames: deque[tuple[zmq.MessageTracker, int]] = deque()
        self._bytes = 0

    def add(self, tracker: zmq.MessageTracker, size: int) -> None:
        """Add a frame that ZeroMQ has accepted."""
        self._frames.append((tracker, size))
        self._bytes += size

    @property
    def bytes(self) -> int:
        """The bytes that ZeroMQ has not released yet."""
        frames = self._frames
        while frames and frames[0][0].done:
            self._bytes -= frames.popleft()[1]
        return self._bytes


def send_frames(
    socket: zmq.Socket[bytes], frames: Sequence[Buffer], lent: UnreleasedBytes, *, begun: bool = False
) -> bool | None:
    """Send one message. Return True if ZeroMQ accepted it, False if it cannot accept messages now, and None if the
    message was lost.

    `begun` means that the caller has already sent the routing id as the first frame. If the connection closes between
    two frames, the message is lost. The remaining frames must still be passed to ZeroMQ, because otherwise ZeroMQ would
    treat the next message as the rest of this one.
    """
    if len(frames) == 1 and len(frames[0]) < ZERO_COPY:
        try:
            send_frame(socket, frames[0], AT_ONCE)
        except zmq.Again:
            return None if begun else False
        return True
    whole = True
    last = len(frames) - 1
    for index, frame in enumerate(frames):
        flags = MORE if index < last else AT_ONCE
        try:
            if len(frame) < ZERO_COPY:
                send_frame(socket, frame, flags)
            else:
                tracker = send_frame(socket, frame, flags, False, True)
                assert tracker is not None, "a frame that was made with track=True has a tracker"
                lent.add(tracker, len(frame))
        except zmq.Again:
            if index == 0 and not begun:
                return False
            whole = False
    return True if whole else None
