"""Shows native clients the way to the brokers, in a container that is only a controller.

The variables of a container name only the voters, but clients begin at the actor `broker`. This one takes its name. It
tells where the brokers and controllers are. It describes the cluster only while no broker serves, because a broker
knows better whether its metadata is current.
"""

from ...actors.controller.controller import Controller
from ...actors.kernel import Actor, Address, Context, Message
from ...actors.messages.describe_cluster import Describe
from ...actors.messages.leadership import FetchLeadership
from ...actors.metadata.service import describe, leadership


class Signpost(Actor):
    """Reads the metadata of the controller on its node."""

    def __init__(self, controller: Controller) -> None:
        self._controller = controller

    def on_message(self, sender: Address, message: Message, ctx: Context) -> None:
        image, voters = self._controller.image, self._controller.raft.voters
        cluster_id = self._controller.config.cluster_id
        if not image.end:
            return  # it has not learned of its cluster yet
        if isinstance(message, FetchLeadership):
            ctx.send(sender, leadership(image, message, cluster_id, voters.endpoints, voters.broadcasts))
        elif isinstance(message, Describe) and all(broker.fenced for broker in image.brokers.values()):
            ctx.send(sender, describe(image, message, cluster_id))
