"""Describes and changes the voters of the metadata quorum (KIP-853). Only the active controller answers."""

from ..kernel import Sender
from .admin import AdminDone, AdminRequest, QuorumDescribed

RECENT_MS = 2_000  # an older fetch proves nothing; an idle follower fetches twice a second


class DescribeQuorum(AdminRequest, frozen=True):
    """Asks for the voters and the observers, and how far each has fetched the metadata log."""

    sent_by = Sender.CLIENT
    answer_type = QuorumDescribed
    since_level = 2


class VoterChange(AdminRequest, frozen=True):
    """Base class of the changes of voters. An empty `directory_id` stands for the only directory with this id.

    The controller waits up to `wait_ms` until a majority of the new voters has caught up, and then refuses with
    OPERATION_NOT_ATTEMPTED.
    """

    voter: int
    directory_id: str = ""
    wait_ms: int = 3_000


class AddVoter(VoterChange, frozen=True):
    """Makes an observer a voter, when it has caught up. Its fetches name its addresses."""

    sent_by = Sender.CLIENT
    answer_type = AdminDone
    since_level = 2


class RemoveVoter(VoterChange, frozen=True):
    """Makes a voter an observer. If it leads, it resigns, and the client repeats the request at its successor."""

    sent_by = Sender.CLIENT
    answer_type = AdminDone
    since_level = 2
