"""The limits of the Kafka listener, and its counters. A client that exceeds a limit loses its own connection; others
are not affected.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from ...storage.limits import MAX_BATCH

MIB = 1 << 20


class Limits(msgspec.Struct, frozen=True):
    """The settings of the listener, in bytes unless the name has another unit. A setting that Kafka also has keeps
    Kafka's name.
    """

    socket_request_max_bytes: int = MAX_BATCH
    """The largest size of one request, as in Kafka. The first bytes of an HTTP request, read as a length, mean 1.2 GB.
    So this limit also refuses HTTP clients.
    """

    max_connections: int = 10_000
    """With more connections, too few descriptors would be left for the logs. Each connection also takes a few KB.
    When the limit is reached, a connection that has never sent a request is closed for a new one.
    """

    connections_max_idle_ms: int = 600_000
    """A connection without any request for this time is closed, as in Kafka."""

    queued_max_request_bytes: int = 256 * MIB
    """The size of all requests that have arrived, in part or completely, and are not handled yet. Above this limit the
    listener accepts no new large request, and closes the connection of a request whose buffer would have to grow.
    """

    queued_max_response_bytes: int = 256 * MIB
    """The size of all responses in memory that clients have not read yet. Above this limit the listener reads smaller
    pieces of each response from the log. It closes no connection because of this limit.
    """

    fetch_max_bytes: int = 55 * MIB
    """The most bytes of records in one fetch response, as in Kafka. The broker returns at most 8 MiB at once in any
    case.
    """

    auto_create_topics_enable: bool = True

    stuck_ms: int = 30_000
    """A connection is closed if its client has sent a part of a request and then nothing for this time. A client may
    read its responses slowly: as in Kafka, only `connections_max_idle_ms` applies then.
    """

    listed_topics: Mapping[str, tuple[int, int, dict[str, str]]] = {}
    """The partitions, replicas and configs with which these topics are created automatically: a client may ask for a
    topic of the cluster file before the start has created it.
    """

    sweep_ms: int = 10_000
    """The interval between two searches for idle and stuck connections."""


SILENT_S = 1.0
"""A connection that has sent no request for this time after its start may be closed to make room for a new one."""

PAUSE_STEP_MS = 2_000
"""A connection that pauses for a quota checks after this time whether the quota has changed."""

PIPELINED = 64
"""The number of produce requests of one connection that may wait for their acknowledgements. The next request waits
until one of them has its response.
"""

READ_AHEAD_FRAMES = 32
READ_AHEAD_BYTES = MIB
"""The requests of one connection that may wait in memory. Above either limit the listener stops reading from the
connection.
"""

LARGE = 64 << 10
"""Requests above this size wait while `queued_max_request_bytes` is exceeded. Response parts above this size are not
copied.
"""

SCRATCH = 64 << 10
"""The size of the buffer for reads, while no large frame is being received."""

STEP = MIB
"""The first buffer of a large frame has this size. Each time it is full, its size doubles."""

WRITE_AHEAD = 256 << 10
"""Above this number of unsent bytes, the next request of a connection waits until the client has read. This is also the
size of the pieces that are read from the log.
"""

READ_AT_ONCE = MIB
"""The number of bytes of records that are read into memory before a response begins. The others are read from the log
while the response is sent.
"""

AMPLE = 4 * MIB
"""Replaces `READ_AT_ONCE` while few clients are slow: while their responses take less than `AMPLE_SHARE` of
`queued_max_response_bytes`. Reading in pieces costs more processor time.
"""

AMPLE_SHARE = 1 / 16

TURN_BYTES = 2 * MIB
"""The number of bytes that one connection may send before other connections get their turn. This takes less than a
millisecond.
"""

SPARING = 64 << 10
"""Replaces `WRITE_AHEAD` and `READ_AT_ONCE` while the responses exceed `queued_max_response_bytes`."""


class ListenerCounters(msgspec.Struct):
    """Counters of the listener since the start of the node."""

    accepted: int = 0
    requests: int = 0
    responses: int = 0
    bytes_in: int = 0
    bytes_out: int = 0
    refused: int = 0  # connections above `max_connections`
    unauthenticated: int = 0  # connections closed because of their TLS handshake or login
    malformed: int = 0  # connections closed because a frame was not a valid Kafka request
    unknown: int = 0  # connections closed because the API or its version is not supported
    over_budget: int = 0  # connections closed because too many bytes of requests were in memory
    idle: int = 0  # connections closed after `connections_max_idle_ms`, or earlier to make room for a new one
    stuck: int = 0  # connections closed because the rest of a request did not arrive
    unreadable: int = 0  # connections closed in the middle of a response, because the log could not be read
    rejected: int = 0  # connections closed because Kafka does so too, for example when a batch with acks=0 failed
    # Connections closed because the handler of their request raised an exception: a bug in this project, logged with a
    # traceback.
    failed: int = 0
