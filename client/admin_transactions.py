"""The methods of the blocking admin client for transactions."""

from __future__ import annotations

from collections.abc import Sequence

from .internals.core import wait_for_steps
from .internals.transaction_admin import TransactionAdmin, TransactionDetails, TransactionListing


class AdminTransactions(TransactionAdmin):
    """The methods of the admin client for transactions."""

    def list_transactions(self, states: Sequence[str] = (), timeout: float = 30.0) -> list[TransactionListing]:
        """List all transactional ids by name, or only those in these states: "Empty", "Ongoing", "PrepareCommit",
        "PrepareAbort", "CompleteCommit" or "CompleteAbort".
        """
        return wait_for_steps(self._list_transactions(states, timeout))

    def describe_transaction(self, transactional_id: str, timeout: float = 30.0) -> TransactionDetails:
        """Describe a transactional id, with the partitions and groups of its open transaction. Raises Refused
        (TRANSACTIONAL_ID_NOT_FOUND).
        """
        return wait_for_steps(self._describe_transaction(transactional_id, timeout))

    def abort_transaction(self, transactional_id: str, timeout: float = 30.0) -> None:
        """Abort the open transaction of this id, as its timeout would. The abort is final when this returns, and
        readers go on a moment later. Raises Refused (INVALID_TXN_STATE) if none is open.
        """
        wait_for_steps(self._abort_transaction(transactional_id, timeout))
