"""The state that handlers keep about the client of one connection, from one request to the next."""

from __future__ import annotations

from ...actors.metadata.authorizer import ANONYMOUS, Identity
from .omitted_partitions import OmittedPartitions


class ClientSession:
    """One client on one connection. Actors answer to `route`. `host` is empty if the client's address is unknown."""

    __slots__ = ("host", "identity", "omitted", "port", "route")

    def __init__(self, route: str, host: str = "", port: int = 0) -> None:
        self.route = route
        self.host = host
        self.port = port
        self.identity = Identity(ANONYMOUS, host)  # a login or a certificate changes it
        self.omitted = OmittedPartitions()
