"""The part of the admin clients for the voters of the metadata quorum that never waits."""

from __future__ import annotations

from ...actors.clients.admin import no_majority
from ...actors.errors import ErrorCode
from ...actors.messages.admin import QuorumDescribed, QuorumReplica
from ...actors.messages.voters import AddVoter, DescribeQuorum, RemoveVoter
from ...transport.clock import monotonic
from ..errors import OperationTimeout, Refused, UnknownOutcome
from .admin_core import NO_CLIENT, NO_ID, AdminCore
from .core import PendingRequest, Reply, Steps, no_result

AGAIN_S = 0.05  # between two looks at a controller that catches up
ABSENT_S = 10.0  # a controller that has just started finds the leader within this time
HELD_MS = 3_000  # while the controller holds a change, it refuses others, also the repetition of an interrupted call


class QuorumCore(AdminCore):
    """The calls that describe and change the voters."""

    def _describe_quorum(self, timeout: float) -> Steps[QuorumDescribed]:
        cluster = yield from self._describe([], timeout, lambda described: described)
        if cluster.majority_lost_at >= 0:
            raise Refused(no_majority("for a while"), ErrorCode.OPERATION_NOT_ATTEMPTED)
        try:
            return (yield from self._change("the quorum", DescribeQuorum(NO_ID, NO_CLIENT), timeout, lambda its: its))
        except UnknownOutcome:
            raise OperationTimeout("no active controller answered in time: does a majority of them run?") from None

    def _add_controller(self, controller: int, timeout: float) -> Steps[None]:
        quorum = yield from self._describe_quorum(timeout)
        if voter_in(quorum, controller) is None:
            yield from self._await_observer(quorum, controller, timeout)
        yield from self._change_voter(AddVoter, controller, "", timeout)  # the controller has the reasons to refuse it

    def _remove_controller(self, controller: int, timeout: float) -> Steps[None]:
        voter = voter_in((yield from self._describe_quorum(timeout)), controller)
        yield from self._change_voter(RemoveVoter, controller, "" if voter is None else voter.directory_id, timeout)

    def _replace_controller(self, controller: int, timeout: float) -> Steps[bool]:
        """Remove, then add. After an interruption between the two, the controller has no voter, and is only added."""
        first = yield from self._describe_quorum(timeout)
        quorum = yield from self._await_observer(first, controller, timeout)
        old, new = voter_in(quorum, controller), observer_in(quorum, controller)
        if old is not None:
            if _fetches(first, quorum, controller):
                return False
            if new is None or not new.caught_up:
                state = "does not run with a new data directory" if new is None else "has not caught up yet"
                raise Refused(
                    f"controller {controller} {state}, so nothing was changed: `barnabas controller list` shows it as "
                    "an observer when it runs",
                    ErrorCode.OPERATION_NOT_ATTEMPTED,
                )
            yield from self._change_voter(RemoveVoter, controller, old.directory_id, timeout)
        yield from self._change_voter(AddVoter, controller, "" if new is None else new.directory_id, timeout)
        return True

    def _await_observer(self, first: QuorumDescribed, controller: int, timeout: float) -> Steps[QuorumDescribed]:
        """Return the quorum when this controller has caught up as an observer or shows that it votes, or when there is
        no more hope.
        """
        began, quorum = monotonic(), first
        while not _fetches(first, quorum, controller):
            observer = observer_in(quorum, controller)
            patience = min(timeout, ABSENT_S) if observer is None else timeout
            if (observer is not None and observer.caught_up) or monotonic() - began > patience:
                break
            pause = PendingRequest(Reply(), 0, self._guard, no_result)  # nobody replies
            pause.patience = AGAIN_S
            yield pause
            quorum = yield from self._describe_quorum(timeout)
        return quorum

    def _change_voter(
        self, kind: type[AddVoter | RemoveVoter], controller: int, directory_id: str, timeout: float
    ) -> PendingRequest[None]:
        request = kind(NO_ID, NO_CLIENT, controller, directory_id, min(HELD_MS, int(timeout * 500)))
        return self._change(f"controller {controller}", request, timeout, no_result)


def voter_in(quorum: QuorumDescribed, controller: int) -> QuorumReplica | None:
    """Return the voter with this id, or None."""
    return next((voter for voter in quorum.voters if voter.id == controller), None)


def observer_in(quorum: QuorumDescribed, controller: int) -> QuorumReplica | None:
    """Return the observer with this id, or None. Of several directories with one id, the one that fetched last runs."""
    own = [replica for replica in (*quorum.voters, *quorum.observers) if replica.id == controller]
    last = max(own, key=lambda replica: replica.fetched_at, default=None)
    return last if last in quorum.observers else None


def _fetches(before: QuorumDescribed, after: QuorumDescribed, controller: int) -> bool:
    """Whether the voter with this id has been alive between two descriptions.

    The leader converts its times to dates for each description, so the date of one fetch varies a little. Therefore
    the fetch must be later than the first description, whose date the leader gives as that of its own fetch.
    """
    voter, described_at = voter_in(after, controller), max((each.fetched_at for each in before.voters), default=-1)
    return voter is not None and (controller == after.leader or described_at < voter.fetched_at)
