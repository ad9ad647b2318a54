"""Looks after the certificates of a running node: renews the cluster's own, and reports those that need a person."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from ...actors.events.security import CertificateProblem
from ...actors.kernel import Event
from ...actors.messages.admin import InvalidCertificate
from ...transport.clock import wall_ns
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.secret_files import SecretFiles
from ..directory.securing import renew_certificate

if TYPE_CHECKING:
    from ...transport.tls_context import ServerContexts

EVERY_S = 10.0
WARNING_S = 14 * 86_400
RENEWAL_S = 300 * 86_400  # less than at a start, which usually comes first


class CertificateWatch:
    """`servers` has the contexts by the name of their port. `renew` replaces the file `own` if that is necessary."""

    def __init__(
        self,
        servers: Mapping[str, ServerContexts],
        own: str,
        renew: Callable[[], None],
        emit: Callable[[Event], None],
    ) -> None:
        self._servers, self._own, self._renew, self._emit = servers, own, renew, emit
        self._told: dict[str, str] = {}

    async def run(self) -> None:
        while True:
            await self.look()
            await asyncio.sleep(EVERY_S)

    async def look(self) -> None:
        """Write one event for each new problem."""
        for name, contexts in self._servers.items():
            now, failure = wall_ns() / 1e9, ""
            if contexts.source == self._own and contexts.ends - now < RENEWAL_S:
                try:
                    await asyncio.to_thread(self._renew)
                except (ClusterRefused, OSError) as error:
                    failure = f"it cannot be renewed: {str(error).removesuffix('.')}"
            contexts.current()
            if contexts.problem:
                failure = f"the old one stays in use, because {contexts.problem}"
            soon = f"it ends within {WARNING_S // 86_400} days" if contexts.ends - now < WARNING_S else ""
            cause = "; ".join(filter(None, (contexts.invalid or soon, failure)))
            if cause and cause != self._told.get(name):
                self._emit(CertificateProblem(name, contexts.ends * 1000, cause=cause))
            self._told[name] = cause


def invalid_certificates(listeners: Mapping[str, ServerContexts]) -> list[InvalidCertificate]:
    """Return the certificates that a client would be shown now, and would refuse."""
    for contexts in listeners.values():
        contexts.current()
    return [
        InvalidCertificate(name, each.begins * 1000, each.ends * 1000, expired=wall_ns() / 1e9 >= each.ends)
        for name, each in listeners.items()
        if each.invalid
    ]


def watch_certificates(
    formatted: FormattedCluster, servers: Mapping[str, ServerContexts], emit: Callable[[Event], None]
) -> asyncio.Task[None]:
    """Start the watch on the running loop."""
    cluster = formatted.config.cluster
    own = str(SecretFiles(Path(cluster.data)).server) if cluster.secure else ""
    return asyncio.create_task(CertificateWatch(servers, own, partial(renew_certificate, formatted), emit).run())
