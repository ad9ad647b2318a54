"""Replaces errors of the coordinator that Kafka's clients do not expect in the answer to a certain request.

The coordinator refuses all requests in the same three ways while it cannot serve. Kafka's clients retry only some of
these errors for each API, and raise the others to the application.
"""

from __future__ import annotations

from ....actors.errors import ErrorCode
from ....actors.messages.classic_groups import ClassicHeartbeatDone, GroupSynced
from ....actors.messages.group_admin import GroupsListed
from ....actors.messages.groups import GroupReply
from ....actors.messages.offsets import OffsetsFetched
from ....actors.messages.transactions import TransactionsListed

_INSTEAD: dict[tuple[type, ErrorCode], ErrorCode] = {
    # The member keeps its partitions: no coordinator can give them away before this one has loaded the group.
    (ClassicHeartbeatDone, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS): ErrorCode.NONE,
    (GroupSynced, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS): ErrorCode.REBALANCE_IN_PROGRESS,
    (OffsetsFetched, ErrorCode.COORDINATOR_NOT_AVAILABLE): ErrorCode.NOT_COORDINATOR,  # KAFKA-17267
    # The request names no group or transactional id, so the client has no other coordinator to look for.
    (GroupsListed, ErrorCode.NOT_COORDINATOR): ErrorCode.COORDINATOR_NOT_AVAILABLE,
    (TransactionsListed, ErrorCode.NOT_COORDINATOR): ErrorCode.COORDINATOR_NOT_AVAILABLE,
}


def known_error(answer: GroupReply | GroupsListed | TransactionsListed) -> ErrorCode:
    """Return the error of an answer as a Kafka broker reports it."""
    return _INSTEAD.get((type(answer), answer.error), answer.error)
