"""Elections among the controllers (KIP-595, with the pre-vote of KIP-996). Voters copy the log with `replication`."""

from ..kernel import Message, Sender


class Vote(Message, frozen=True):
    """Asks a voter for its vote. `epoch` is the candidate's epoch; in a pre-vote, it has not raised its epoch yet.

    A pre-vote without `voter_directory_id` is never granted: it only asks for the leader.
    """

    sent_by = Sender.CONTROLLER

    cluster_id: str
    pre: bool
    epoch: int
    candidate: int
    directory_id: str
    voter: int
    voter_directory_id: str
    last_epoch: int
    end: int


class Voted(Message, frozen=True):
    """The answer to a `Vote` with the same `pre` and epoch. `leader` is -1 if the voter knows no leader."""

    sent_by = Sender.CONTROLLER

    pre: bool
    epoch: int
    granted: bool
    voter: int
    directory_id: str
    leader: int
    leader_endpoint: str = ""


class BeginEpoch(Message, frozen=True):
    """Announces the leader of a new epoch. The leader repeats it to each voter until the voter fetches."""

    sent_by = Sender.CONTROLLER

    cluster_id: str
    epoch: int
    leader: int
    directory_id: str
    endpoint: str = ""


class EndEpoch(Message, frozen=True):
    """Announces that the leader resigns, for a graceful shutdown. The first of `successors` should start an election at
    once.
    """

    sent_by = Sender.CONTROLLER

    cluster_id: str
    epoch: int
    leader: int
    successors: list[int]
