"""Creates the actors of a node from their configurations, for real nodes and for the simulator.

A node has a `controller`, a `broker`, or both. Next to a broker run the coordinators `groups` and `transactions`. If
the broker serves Kafka clients, `gateway` forwards their admin requests to the controllers. These names are part of the
actors' addresses.
"""

import msgspec

from ...actors.broker.broker import Broker, BrokerConfig
from ...actors.clients.forwarding_admin import ForwardingAdmin
from ...actors.controller.controller import Controller, ControllerConfig
from ...actors.groups.group_coordinator import GroupCoordinator
from ...actors.groups.settings import GroupCoordinatorSettings
from ...actors.kernel import Actor
from ...actors.quorum.raft import Raft, RaftConfig
from ...actors.transactions.coordinator import TransactionCoordinator
from ...transport.kafka.gateway import GATEWAY, ForwardingCallbacks

BROKER = "broker"
CONTROLLER = "controller"
GROUPS = "groups"
TRANSACTIONS = "transactions"


def controller_actors(config: ControllerConfig, raft: RaftConfig) -> dict[str, Actor]:
    """Create the actors of a controller. Put them before those of a broker, which registers as soon as it starts."""
    return {CONTROLLER: Controller(config, Raft(raft))}


def broker_actors(
    endpoint: str, config: BrokerConfig, groups: GroupCoordinatorSettings, *, serves_kafka: bool
) -> dict[str, Actor]:
    """Create a broker and the actors beside it, for the node at `endpoint`."""
    actors: dict[str, Actor] = {
        BROKER: Broker(msgspec.structs.replace(config, coordinators=(GROUPS, TRANSACTIONS))),
        GROUPS: GroupCoordinator(groups),
        TRANSACTIONS: TransactionCoordinator(),
    }
    if serves_kafka:
        actors[GATEWAY] = ForwardingAdmin(endpoint, ForwardingCallbacks())
    return actors
