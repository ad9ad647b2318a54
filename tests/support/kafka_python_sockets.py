"""Closes the sockets that kafka-python 3.0 forgets, also in a client that was closed properly.

The library does not close a socket whose connection is refused, or whose connection or TLS handshake is under way when
the client closes. So any test with this library could leak by chance.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest


@contextmanager
def closing_forgotten_sockets() -> Iterator[None]:
    """At the end of the block, close the socket of each connection that the library has begun in it."""
    try:
        from kafka.net.inet import KafkaNetSocket
        from kafka.net.transport import KafkaSSLTransport

        new_socket, add_tls = KafkaNetSocket.socket, KafkaSSLTransport.__init__
    except (ImportError, AttributeError):  # another version of the library must not fail the tests that do not use it
        yield
        return

    def noted_socket(*arguments):
        return sockets.enter_context(new_socket(*arguments))

    def noted_tls(transport, *arguments, **options):
        add_tls(transport, *arguments, **options)
        sockets.enter_context(transport._sock)

    with ExitStack() as sockets, pytest.MonkeyPatch.context() as patch:
        patch.setattr(KafkaNetSocket, "socket", noted_socket)
        patch.setattr(KafkaSSLTransport, "__init__", noted_tls)
        yield
