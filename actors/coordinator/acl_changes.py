"""The message with which a broker tells the coordinators in its node that ACLs have changed."""

from ..kernel import Message, Sender
from ..metadata.authorizer import Authorizer


class AclsMoved(Message, frozen=True):
    """Comes before the first `TopicsMoved`, and only in a cluster with an authorizer.

    `authorizer` reads the broker's metadata, so that the coordinator needs no copy of all ACLs.
    """

    sent_by = Sender.LOCAL

    authorizer: Authorizer
