"""While a coordinator cannot serve, each group API answers with an error after which Kafka's clients go on."""

from __future__ import annotations

import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.groups.coordinator_result import REPLIES
from barnabas.actors.messages.classic_groups import ClassicHeartbeatDone, GroupSynced
from barnabas.actors.messages.group_admin import GroupsListed
from barnabas.actors.messages.offsets import OffsetsFetched
from barnabas.transport.kafka.apis.group_errors import known_error

LOADING = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
UNAVAILABLE = ErrorCode.COORDINATOR_NOT_AVAILABLE
MOVED = ErrorCode.NOT_COORDINATOR

HANDLED = {
    ClassicHeartbeatDone: {ErrorCode.NONE, UNAVAILABLE, MOVED},
    GroupSynced: {ErrorCode.REBALANCE_IN_PROGRESS, UNAVAILABLE, MOVED},
    OffsetsFetched: {LOADING, MOVED},
    GroupsListed: {LOADING, UNAVAILABLE},
}
"""The answers in which the Java client does not handle all three errors."""


@pytest.mark.parametrize("kind", [*REPLIES.values(), GroupsListed], ids=lambda kind: kind.__name__)
def test_a_passing_refusal_is_one_that_clients_handle(kind: type) -> None:
    passing = {LOADING, UNAVAILABLE, MOVED}
    assert {known_error(kind(1, error, reason="")) for error in passing} == HANDLED.get(kind, passing)
