"""The methods of the blocking admin client for the voters among the controllers."""

from __future__ import annotations

from ..actors.messages.admin import QuorumDescribed
from .internals.core import wait_for_steps
from .internals.quorum_core import QuorumCore


class AdminQuorum(QuorumCore):
    """The methods of the admin client for controllers."""

    def describe_quorum(self, timeout: float = 30.0) -> QuorumDescribed:
        """Describe the voters and the observers among the controllers, as the active one sees them. Raises Refused if
        the cluster has no majority.
        """
        return wait_for_steps(self._describe_quorum(timeout))

    def add_controller(self, controller: int, timeout: float = 30.0) -> None:
        """Let a controller vote that runs as an observer, as soon as it has caught up.

        Raises Refused if the id votes already (DUPLICATE_VOTER), or if the observer does not run, the voters have no
        majority or another change is under way (OPERATION_NOT_ATTEMPTED).
        """
        wait_for_steps(self._add_controller(controller, timeout))

    def remove_controller(self, controller: int, timeout: float = 30.0) -> None:
        """Take the vote from a controller. If it runs, it becomes an observer.

        Raises Refused if it does not vote (VOTER_NOT_FOUND), if it is the last voter, or if the other voters that run
        would be no majority.
        """
        wait_for_steps(self._remove_controller(controller, timeout))

    def replace_controller(self, controller: int, timeout: float = 30.0) -> bool:
        """Move the vote of a controller to its new data directory, with which it runs as an observer. Return False if
        it runs with the directory that votes. After an exception, the call can safely be repeated. Raises Refused.
        """
        return wait_for_steps(self._replace_controller(controller, timeout))
