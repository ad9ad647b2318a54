"""The methods of the asyncio admin client for transactions."""

# The methods send their `timeout` to the cluster too, which `asyncio.timeout` would not do.
# ruff: noqa: ASYNC109

from __future__ import annotations

from collections.abc import Sequence

from .internals.asyncio_bridge import OnLoop
from .internals.transaction_admin import TransactionAdmin, TransactionDetails, TransactionListing


class AsyncAdminTransactions(TransactionAdmin, OnLoop):
    """The methods of the admin client for transactions."""

    async def list_transactions(self, states: Sequence[str] = (), timeout: float = 30.0) -> list[TransactionListing]:
        """List all transactional ids by name, or only those in these states: "Empty", "Ongoing", "PrepareCommit",
        "PrepareAbort", "CompleteCommit" or "CompleteAbort".
        """
        return await self._bridge.steps(self._list_transactions(states, timeout))

    async def describe_transaction(self, transactional_id: str, timeout: float = 30.0) -> TransactionDetails:
        """Describe a transactional id, with the partitions and groups of its open transaction. Raises Refused
        (TRANSACTIONAL_ID_NOT_FOUND).
        """
        return await self._bridge.steps(self._describe_transaction(transactional_id, timeout))

    async def abort_transaction(self, transactional_id: str, timeout: float = 30.0) -> None:
        """Abort the open transaction of this id, as its timeout would. The abort is final when this returns, and
        readers go on a moment later. Raises Refused (INVALID_TXN_STATE) if none is open.
        """
        await self._bridge.steps(self._abort_transaction(transactional_id, timeout))
