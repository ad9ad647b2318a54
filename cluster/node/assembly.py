"""Builds a real node from a formatted cluster: the configurations of its actors, its endpoints and its Kafka listener.

`node_actors` creates the controller and the broker. A real node also has `events`, which remembers its newest events,
and `time` if tests may control its clock.
"""

import os
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from random import Random
from typing import NamedTuple, cast

from ...actors.access_refusals import AccessRefusals
from ...actors.broker.broker import Broker, BrokerConfig
from ...actors.controller.controller import Controller, ControllerConfig
from ...actors.coordinator.coordinator import Coordinator
from ...actors.event_feed import EventFeed
from ...actors.groups.settings import GroupCoordinatorSettings
from ...actors.kernel import Actor, Incarnation
from ...actors.metadata.broker_config_table import TABLE
from ...actors.node import Node
from ...actors.quorum.raft import RaftConfig
from ...actors.quorum.voters import Voter, VoterSet
from ...actors.quota_meter import QuotaMeter
from ...actors.time_keeper import TimeKeeper
from ...storage.disk.interface import Disk
from ...transport.kafka.limits import Limits
from ...transport.kafka.listener_group import ListenerGroup
from ...transport.kafka.metadata_view import MetadataView
from ...transport.kafka.socket_listener import SocketListener
from ..config.broker_configs import default_topic_configs, static_configs
from ..config.listeners import open_port_warning
from ..config.settings import ClusterConfig, Listener, NodeConfig
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.listener_secrets import path_of
from ..directory.moved_addresses import is_copy
from ..directory.process_status import boot_id
from ..faults.disk_and_clock import REQUESTS, RULES, allowed, control_directory
from ..faults.time_control import TimeFile
from .node_actors import BROKER, CONTROLLER, broker_actors, controller_actors
from .signpost import Signpost

EVENTS = "events"
TIME = "time"


class NodeEndpoints(NamedTuple):
    """The addresses that the sockets of one node bind or connect to."""

    bind: str
    broadcast: str | None  # None: the node has no controller, so it broadcasts nothing
    subscribe: tuple[str, ...]  # the broadcasts of all controllers; empty without a broker
    watch: tuple[str, ...]  # the nodes whose crash this node must notice at once


def node_endpoints(config: ClusterConfig, node: NodeConfig) -> NodeEndpoints:
    """Return the endpoints of one node. A controller watches all other nodes; a broker gets news of them from the
    controllers.
    """
    others = tuple(other.address for other in config.nodes if other.id != node.id and not other.is_client)
    return NodeEndpoints(
        bind=node.address,
        broadcast=node.broadcast if node.is_controller else None,
        subscribe=tuple(other.broadcast for other in config.controllers) if node.is_broker else (),
        watch=others if node.is_controller else (),
    )


MakeNode = Callable[[str, Incarnation, Disk, Random, dict[str, Actor]], Node]
"""Creates the node: `Node`, or a function that returns an instance of a subclass."""


def assemble(
    formatted: FormattedCluster, node_id: int, disk: Disk, make: MakeNode = Node, earlier: Iterable[bytes] = ()
) -> Node:
    """Build a node with a new incarnation, but do not start it. `earlier` has the last lines of its event file."""
    seed = int.from_bytes(os.urandom(16))
    incarnation = Incarnation(int.from_bytes(os.urandom(8)) >> 2 | 1)
    node = formatted.config.node(node_id)
    made = {**actors(formatted, node, boot_id()), EVENTS: EventFeed(earlier)}
    if allowed(formatted):
        made[TIME] = _time_keeper(formatted, node_id, made.values())
    return make(node.address, incarnation, disk, Random(seed), made)


def _time_keeper(formatted: FormattedCluster, node_id: int, others: Iterable[Actor]) -> TimeKeeper:
    coordinators = [actor for actor in others if isinstance(actor, Coordinator)]
    source = TimeFile(control_directory(formatted), node_id, lambda: all(each.settled() for each in coordinators))
    return TimeKeeper(node_id, source, has_broker=bool(coordinators))


def actors(formatted: FormattedCluster, node: NodeConfig, boot: str) -> dict[str, Actor]:
    """Create the controller and the broker of one node, if it has these roles."""
    found: dict[str, Actor] = {}
    if node.is_controller:
        found |= controller_actors(controller_config(formatted, node), raft_config(formatted, node))
        if not formatted.config.brokers:
            found[BROKER] = Signpost(cast(Controller, found[CONTROLLER]))
    if node.is_broker:
        config, kafka = broker_config(formatted, node, boot), bool(formatted.listeners_of(node))
        found |= broker_actors(node.address, config, group_settings(formatted), serves_kafka=kafka)
    return found


def kafka_listener(
    formatted: FormattedCluster,
    node_id: int,
    made: Node,
    log: Callable[[str], None],
    descriptors: int,
    refusals: AccessRefusals,
    meter: QuotaMeter,
) -> SocketListener | ListenerGroup | None:
    """Create the listener for Kafka clients of an assembled node, or return None if the node does not serve them.
    Its connections may take so many `descriptors`.
    """
    node = formatted.config.node(node_id)
    broker = made.actors.get(BROKER)
    if not formatted.listeners_of(node) or not isinstance(broker, Broker):
        return None
    settings = formatted.config.broker
    known = set(Limits.__struct_fields__)
    listed = {
        each.name: (each.partitions or -1, each.replication or -1, each.configs) for each in formatted.config.topics
    }
    limits = Limits(
        listed_topics=listed,
        **{field: getattr(settings, field) for field in settings.__struct_fields__ if field in known},
    )
    directory = str(formatted.config.data_of(node))
    most = min(limits.max_connections, descriptors)
    if most < limits.max_connections:
        log(f"at most {most} Kafka clients, since file descriptors are few: see `ulimit -n`")
    if warning := open_port_warning(formatted.config):
        log(warning)
    listeners = [
        _listener_class(formatted.config, each, log)(
            each.address,
            MetadataView(broker, node_id, formatted.cluster_id, each.name, directory),
            limits,
            log,
            native_port=node.endpoint.port,
            max_connections=most,
        )
        for each in formatted.listeners_of(node)
    ]
    for listener in listeners:
        listener.state.access_refusals, listener.state.quota_meter = refusals, meter
    if allowed(formatted):
        from ...transport.kafka.faults.interceptor import Interceptor
        from ...transport.kafka.faults.request_log import RequestLog
        from ...transport.kafka.faults.rules import FaultRules

        shared = control_directory(formatted)
        requests = RequestLog(shared / REQUESTS, node_id)
        for listener in listeners:
            rules = FaultRules(shared / RULES)
            listener.dispatcher.interceptor = Interceptor(node_id, listener.state.view, rules, requests)
    return listeners[0] if len(listeners) == 1 else ListenerGroup(listeners)


def _listener_class(
    config: ClusterConfig, listener: Listener, log: Callable[[str], None]
) -> Callable[..., SocketListener]:
    if listener.protocol == "PLAINTEXT":
        return SocketListener
    if listener.client_auth not in (None, "none") and listener.ca is None:  # it would accept every client
        raise ClusterRefused(
            f"the listener {listener.name} has lost its `ca`, which was in {path_of(Path(config.cluster.data))}: "
            "start the cluster with its configuration."
        )
    from ...transport.kafka.login.listener import LoginListener
    from .login_settings import login_settings

    return partial(LoginListener, login_settings(config, listener, log))


def raft_config(formatted: FormattedCluster, node: NodeConfig) -> RaftConfig:
    config = formatted.config
    listed = {voter.id: voter.address for voter in config.controllers}
    founders = formatted.founders if formatted.founders.get(node.id) == formatted.directories[node.id] else {}
    return RaftConfig(
        id=node.id,
        cluster_id=formatted.cluster_id,
        directory_id=formatted.directories[node.id],
        voters=VoterSet({voter: Voter(listed.get(voter, ""), directory) for voter, directory in founders.items()}),
        election_min_ms=config.timing.election_timeout_min_ms,
        fetch_timeout_ms=config.timing.quorum_fetch_timeout_ms,
        controllers=listed,
        broadcasts={voter.id: voter.broadcast for voter in config.controllers},
        pre_vote_at_start=is_copy(formatted),
        election_max_ms=config.timing.election_timeout_max_ms,
        fetch_wait_ms=config.timing.fetch_wait_ms,
    )


def controller_config(formatted: FormattedCluster, node: NodeConfig) -> ControllerConfig:
    config = formatted.config
    return ControllerConfig(
        id=node.id,
        cluster_id=formatted.cluster_id,
        session_ms=config.timing.broker_session_ms,
        heartbeat_ms=config.timing.broadcast_heartbeat_ms,
        default_partitions=config.topic_defaults.partitions,
        default_replication=config.replication,
        default_configs=default_topic_configs(config),
        grown_min_insync=None if config.topic_defaults.replication else config.topic_defaults.min_insync,
        static_configs=static_configs(config),
        first_level=config.level,
        wanted_level=min(config.level, formatted.wanted_level),
    )


def broker_config(formatted: FormattedCluster, node: NodeConfig, boot: str) -> BrokerConfig:
    config = formatted.config
    return BrokerConfig(
        id=node.id,
        cluster_id=formatted.cluster_id,
        directory_id=formatted.directories[node.id],
        controllers={voter.id: voter.address for voter in config.controllers},
        broadcasts={voter.id: voter.broadcast for voter in config.controllers},
        rack=node.rack or "",
        listeners={each.name: each.advertised for each in formatted.listeners_of(node)},
        boot_id=boot,
        heartbeat_ms=config.timing.broker_heartbeat_ms,
        lease_ms=config.timing.broker_lease_ms,
        replica_lag_ms=config.timing.replica_lag_ms,
        fetch_wait_ms=config.timing.fetch_wait_ms,
        static_configs=static_configs(config),
    )


def group_settings(formatted: FormattedCluster) -> GroupCoordinatorSettings:
    timing, configs = formatted.config.timing, static_configs(formatted.config)

    def number(name: str) -> int:
        return int(configs.get(name) or TABLE[name].default or 0)

    return GroupCoordinatorSettings(
        session_ms=timing.consumer_session_ms,
        grace_ms=timing.consumer_grace_ms,
        heartbeat_ms=number("group.consumer.heartbeat.interval.ms") or None,
        assignment_interval_ms=number("group.consumer.assignment.interval.ms"),
        min_session_ms=number("group.min.session.timeout.ms"),
        max_session_ms=number("group.max.session.timeout.ms"),
        join_delay_ms=number("group.initial.rebalance.delay.ms"),
        retention_ms=number("offsets.retention.minutes") * 60_000,
        classic_group_size=number("group.max.size"),
        consumer_group_size=number("group.consumer.max.size"),
        offset_metadata_chars=number("offset.metadata.max.bytes"),
    )
