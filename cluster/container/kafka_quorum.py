"""Finds the nodes of a cluster of containers in Kafka's configs `controller.quorum.voters` and `process.roles`.

The address of a voter becomes the address of its node. Kafka has no config for the other native ports, so they are
`PORT_SHIFT` above a port that it has.
"""

import re
from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from ..config.addresses import Endpoint, parse_address
from ..config.settings import NO_KAFKA_PORT, Listener, NodeConfig
from ..config.toml_files import ConfigError
from .kafka_variables import Setting, items

VOTERS = "controller.quorum.voters"
ROLES = "process.roles"
PORT_SHIFT = 1000


def roles_of(settings: Mapping[str, Setting]) -> set[str]:
    return {role.lower() for role in items(settings.get(ROLES))}


def read_nodes(settings: Mapping[str, Setting], own: NodeConfig, listener: Listener | None) -> tuple[NodeConfig, ...]:
    """Return the voters in their order, and then the `own` node if it is only a broker. Other brokers would reach that
    one at `listener`, which is None for a mere controller. No variable tells the roles of the other voters: a mere
    controller counts none of them as a broker, and any other node all. Raises ConfigError.
    """
    source = settings[VOTERS].source
    nodes = [_voter(source, item) for item in items(settings[VOTERS])]
    if len({node.id for node in nodes}) < len(nodes) or len({node.endpoint.place for node in nodes}) < len(nodes):
        raise ConfigError(f"{source} has an id or an address twice, expected each voter once.")
    if all(settings.get(name, Setting("", "-1")).value == "-1" for name in ("node.id", "broker.id")):
        raise ConfigError(f"{source} describes a cluster, expected KAFKA_NODE_ID to say which node this is.")
    votes = any(node.id == own.id for node in nodes)
    if ROLES in settings and roles_of(settings) not in (
        [{"broker", "controller"}, {"controller"}] if votes else [{"broker"}]
    ):
        expected = f"controller or broker,controller: {source} has" if votes else f"broker: {source} lacks"
        raise ConfigError(f"{settings[ROLES].source} is {settings[ROLES].value!r}, expected {expected} node {own.id}.")
    if listener is None:
        return tuple(replace(node, actors=("controller",)) for node in nodes)
    if votes:
        return tuple(replace(node, rack=own.rack) if node.id == own.id else node for node in nodes)
    told = parse_address(listener.advertised)
    assert told is not None, "the listeners were checked"
    return (*nodes, replace(_node(own.id, _shifted(told)), actors=("broker",), rack=own.rack))


def check_ports(own: NodeConfig, listeners: Sequence[Listener]) -> None:
    """Raise ConfigError if a listener has one of the node's native ports."""
    native = {own.endpoint.port, *([own.broadcast_endpoint.port] if own.is_controller else [])}
    for listener in listeners:
        if listener.endpoint.port in native:
            raise ConfigError(
                f"the listener {listener.name} has the port {listener.endpoint.port}, which the nodes need for each "
                "other: give it another one."
            )


def _voter(source: str, item: str) -> NodeConfig:
    found = re.fullmatch(r"([0-9]{1,9})@(.*)", item)
    address = found and parse_address(found[2])
    if not found or not address or address.port == 0 or address.is_wildcard:
        raise ConfigError(f"{source} has {item!r}, expected ID@HOST:PORT with the host by which the others reach it.")
    return _node(int(found[1]), address)


def _node(node_id: int, address: Endpoint) -> NodeConfig:
    return NodeConfig(node_id, address=str(address), broadcast=str(_shifted(address)), kafka=NO_KAFKA_PORT)


def _shifted(endpoint: Endpoint) -> Endpoint:
    above = endpoint.port + PORT_SHIFT
    return Endpoint(endpoint.host, above if above <= 65535 else endpoint.port - PORT_SHIFT)
