"""The registry of one node: follows the topic, and turns HTTP requests into answers."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import msgspec

from ..client.access import Bootstrap
from ..transport.http_server import Request, Response
from .calls import Call, Permit
from .changes import Changes, OnChange, OnObjection
from .errors import Code, RegistryError
from .lookup import Lookup
from .rest import Api
from .schema_log import TOPIC, SchemaLog

if TYPE_CHECKING:
    from .guard import Guard

MAX_BODY = 8 << 20  # the largest schema, if JSON writes each character as six, and its references
CONTENT_TYPE = "application/vnd.schemaregistry.v1+json"
CHANGE_S = 20.0  # below the time after which the usual clients give up
REPAIR_S = 1.0
CHALLENGE = (("WWW-Authenticate", 'Basic realm="SchemaRegistry", charset="UTF-8"'),)


def refusal(status: int, sentence: str, code: int = 0) -> Response:
    """Return an error in the form of Confluent's API."""
    body = msgspec.json.encode({"error_code": code or status, "message": sentence})
    return Response(status, body, CONTENT_TYPE, CHALLENGE if status == 401 else ())


class RegistryService:
    """Create it on the node's event loop. `directory` is the node's; None: it has none. `replication` is for a new
    topic. A log may take the place of `bootstrap`.
    """

    def __init__(
        self,
        bootstrap: Bootstrap | SchemaLog,
        directory: Path | None,
        on_change: OnChange = lambda *change: None,
        replication: int = -1,
        *,
        like: str = "barnabas",
        cluster_id: str = "",
        on_objection: OnObjection = lambda *objection: None,
    ) -> None:
        self._log = bootstrap if isinstance(bootstrap, SchemaLog) else SchemaLog(bootstrap, replication)
        self._log.subjects.strict, self._log.cluster_id = like == "kafka", cluster_id
        lookup = Lookup()
        self._changes = Changes(self._log, lookup, directory, on_change, on_objection)
        self._api = Api(self._log, lookup, self._changes)
        self._tasks: list[asyncio.Task[None]] = []

    @property
    def counts(self) -> tuple[int, int]:
        """The numbers of subjects and of schemas, with those that were deleted softly."""
        return len(self._log.subjects.by_name), len(self._log.subjects.by_id)

    @property
    def obstacle(self) -> str:
        """Why the start or a change waits; empty if nothing does."""
        return self._log.obstacle

    async def start(self) -> None:
        """Return when the topic exists and was read to its end."""
        self._tasks = [asyncio.create_task(self._log.follow()), asyncio.create_task(self._keep_repairing())]
        for task in self._tasks:
            task.add_done_callback(lambda task: task.cancelled() or task.result())  # a bug ends the node
        await self._log.loaded.wait()

    def close(self) -> None:
        for task in self._tasks:
            task.cancel()

    async def _keep_repairing(self) -> None:
        while True:
            await asyncio.sleep(REPAIR_S)
            with suppress(RegistryError):
                await self._changes.repair()

    async def handle(self, request: Request, guard: Guard | None = None) -> Response:
        """Without a guard every client may do everything."""
        try:
            permit = None if guard is None else await guard.admit(request)
            if not self._log.loaded.is_set():
                why = self.obstacle or f"it reads the topic {TOPIC}"
                raise RegistryError(Code.UNAVAILABLE, f"The registry does not serve yet: {why}")
            answer = await self._answer(request, permit)
        except RegistryError as error:
            return refusal(error.status, str(error), error.code.value)
        if isinstance(answer, Response):
            return answer
        return Response(200, answer if isinstance(answer, bytes) else msgspec.json.encode(answer), CONTENT_TYPE)

    async def _answer(self, request: Request, permit: Permit | None) -> object:
        """After a timeout a record may still be written. The next change waits until that is certain."""
        try:
            async with asyncio.timeout(CHANGE_S):
                call = Call(request.target, request.body, permit, strict=self._log.subjects.strict)
                return await self._log.answer(lambda: self._api.answer(request.method, call))
        except TimeoutError:
            if self._log.loaded.is_set() and not self._log.unsettled:
                raise RegistryError(Code.TIMEOUT, "The call timed out while schemas were parsed or compared.") from None
            why = self.obstacle or f"does {TOPIC} have a leader and enough replicas in sync?"
            raise RegistryError(Code.TIMEOUT, f"The call timed out, and a change may still be stored: {why}") from None
