"""Receives complete messages from one socket, and refuses messages that are too large.

ZeroMQ delivers a message frame by frame. It limits the size of a frame, but not the number of frames or their total
size. A message with a million empty frames must not take much memory, and must not block the event loop for long. So a
message with too many frames or bytes is read and dropped in small steps, a part in each turn of the loop.
"""

from __future__ import annotations

import zmq

from ...storage.disk.interface import Buffer
from ..codec import MAX_FRAMES
from .flags import AT_ONCE, receive_frame
from .send_budget import MAX_MESSAGE, ZERO_COPY, Counters

SKIP_AT_ONCE = 2_000
"""The frames of a refused message that are dropped in one step. This takes about 2 ms."""


class Inbox:
    """Reads the messages of a socket. Call `receive` when the socket may be readable. With `labelled`, each message
    begins with a routing id (ROUTER) or a topic (SUB).
    """

    __slots__ = ("_counters", "_labelled", "_skipping", "_socket")

    def __init__(self, socket: zmq.Socket[bytes], counters: Counters, *, labelled: bool) -> None:
        self._socket = socket
        self._skipping = False  # whether the rest of an oversized message is being discarded
        self._counters = counters
        self._labelled = labelled

    def receive(self) -> tuple[zmq.Frame | None, list[Buffer]] | None:
        """Return the next message as its label and its frames. The label is None if the socket has no labels.

        Returns None if there is no message, or only a part of a refused one. Call this again as long as the socket is
        readable.
        """
        if self._skipping:
            self._skip()
            return None
        try:
            frame = receive_frame(self._socket, AT_ONCE, False)
        except zmq.Again:  # the wakeup had another reason, or the connection closed and its message is gone
            return None
        label: zmq.Frame | None = None
        if self._labelled:
            label = frame
            if not frame.more:
                return label, []
            frame = receive_frame(self._socket, AT_ONCE, False)
        size = len(frame)
        frames: list[Buffer] = [frame.bytes if size < ZERO_COPY else frame.buffer]
        while frame.more:
            if len(frames) >= MAX_FRAMES or size > MAX_MESSAGE:
                self._skipping = True
                self._counters.malformed += 1
                return None
            frame = receive_frame(self._socket, AT_ONCE, False)
            length = len(frame)
            size += length
            frames.append(frame.bytes if length < ZERO_COPY else frame.buffer)
        if size > MAX_MESSAGE:
            self._counters.malformed += 1
            return None
        return label, frames

    def _skip(self) -> None:
        for _ in range(SKIP_AT_ONCE):
            if not receive_frame(self._socket, AT_ONCE, False).more:
                self._skipping = False
                return
