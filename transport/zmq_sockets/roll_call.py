"""Lets processes that are no nodes yet broadcast a word, and another one find out who says it now.

They use the broadcast ports that their nodes will have. With keys, only a holder of the cluster's key is heard.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

import zmq

from ..clock import monotonic
from ..endpoints import host_and_port, host_name_in
from .curve import CurveKeys, as_client
from .host_names import look_up
from .options import bind, new_context, new_socket


@contextmanager
def answering(endpoint: str, word: bytes, keys: CurveKeys | None) -> Iterator[Callable[[], object]]:
    """Listen at the endpoint. Yields a function that says the word once. Raises TransportError."""
    with new_context() as context, new_socket(context, zmq.PUB, endpoint) as publisher:
        if keys is not None:  # the subscriber needs the proof; the word is no secret
            publisher.setsockopt(zmq.CURVE_SERVER, 1)
            publisher.setsockopt(zmq.CURVE_SECRETKEY, keys.secret.encode())
        bind(publisher, endpoint, insecure=True)
        yield lambda: publisher.send(word)


def silent(words: Mapping[str, bytes], keys: CurveKeys | None, seconds: float) -> set[bytes]:
    """Return the words that nobody at their endpoints says within this time. The socket is new, so no message is an
    old one. The call also waits for the look-ups of host names.
    """
    missing = set(words.values())
    with new_context() as context, new_socket(context, zmq.SUB, "") as subscriber:
        if keys is not None:
            as_client(subscriber, keys)
        for endpoint, word in words.items():
            subscriber.setsockopt(zmq.SUBSCRIBE, word)
            name, port = host_name_in(endpoint), host_and_port(endpoint)[1]
            for place in [endpoint] if name is None else [f"tcp://{host}:{port}" for host in look_up(name)[:1]]:
                subscriber.setsockopt(zmq.IPV6, "[" in place)
                subscriber.connect(place)
        deadline = monotonic() + seconds
        while missing and (left := deadline - monotonic()) > 0 and subscriber.poll(int(1000 * left)):
            missing.discard(subscriber.recv())
    return missing
