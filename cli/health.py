"""`health`: one line and an exit code, for probes and scripts."""

import argparse
import os
import time
from itertools import islice

from ..actors.messages.describe_cluster import Described, PartitionDescription, TopicDescription
from ..client import Admin
from ..client.errors import BarnabasError, NotAuthorized, OperationTimeout
from .common.arguments import WrongUsage, admin_of, data_of, elsewhere
from .common.majority import lost_since
from .common.output import as_json, counted

PAUSE_S = 0.1


class Unhealthy(Exception):
    """The text is the reason."""


def run_health(arguments: argparse.Namespace) -> int:
    from ..cluster.directory.layout import ClusterRefused

    if arguments.node is not None and elsewhere(arguments):
        raise WrongUsage("--node finds the node by its data directory: give --data, or ask /health/ready at its port")
    check = _of_node if arguments.node is not None else _of_registry if _is_registry(arguments) else _of_cluster
    deadline = time.monotonic() + arguments.wait
    while True:
        try:
            healthy, sentence = True, check(arguments)
        except (Unhealthy, BarnabasError, ClusterRefused) as error:
            healthy, sentence = False, " ".join(str(error).split()).removesuffix(".")
        if healthy or time.monotonic() >= deadline:
            break
        time.sleep(PAUSE_S)
    if arguments.json:
        as_json({"healthy": healthy, "reason": sentence})
    else:
        print(f"{'healthy' if healthy else 'unhealthy'}: {sentence}")
    return int(not healthy)


def _is_registry(arguments: argparse.Namespace) -> bool:
    """Whether this is the check of a container that is only a schema registry."""
    if arguments.data is None or not any(name.startswith("SCHEMA_REGISTRY_KAFKASTORE_") for name in os.environ):
        return False
    from ..cluster.container.container_data import is_only_a_registry

    return not elsewhere(arguments) and is_only_a_registry(os.environ, data_of(arguments))


def _of_registry(arguments: argparse.Namespace) -> str:
    from contextlib import closing
    from http.client import HTTPConnection, HTTPException

    from ..cluster.container.registry_service import read_registry_alone

    place = read_registry_alone(os.environ).listeners[0].from_here.plain
    try:
        with closing(HTTPConnection(place, timeout=arguments.timeout)) as connection:
            connection.request("GET", "/config")
            status = connection.getresponse().status
    except (OSError, HTTPException) as error:
        raise Unhealthy(f"the registry does not answer at {place}: {error}") from None
    if status != 200:
        raise Unhealthy(f"the registry at {place} answers with the status {status}")
    return "the registry serves"


def _of_node(arguments: argparse.Namespace) -> str:
    from http.client import HTTPConnection, HTTPException, HTTPSConnection
    from ssl import create_default_context

    from ..cluster.directory.discovery import existing
    from ..cluster.directory.secret_files import SecretFiles

    formatted = existing(data_of(arguments))
    node = next((node for node in formatted.config.nodes if node.id == arguments.node), None)
    if node is None:
        raise WrongUsage(f"the cluster has no node {arguments.node}")
    if node.metrics_endpoint is None:
        raise WrongUsage(f"--node asks at the port for metrics, and node {node.id} has none: give it `metrics`")
    connection = HTTPConnection(node.metrics_endpoint.from_here.plain, timeout=arguments.timeout)
    try:
        if formatted.config.cluster.metrics_security != "none":
            trust = create_default_context(cafile=SecretFiles(formatted.directory).authority)
            connection = HTTPSConnection(connection.host, connection.port, timeout=arguments.timeout, context=trust)
        connection.request("GET", "/health/ready")
        response = connection.getresponse()
        state = response.read(1_000).decode(errors="replace").strip()
    except (OSError, HTTPException) as error:
        raise Unhealthy(f"node {node.id} does not answer at {node.metrics}: {error}") from None
    finally:
        connection.close()
    if state.startswith("not ready: "):
        raise Unhealthy(f"node {node.id} is {state}")
    if (response.status, state) != (200, "ready"):
        raise Unhealthy(f"another program answers at {node.metrics}, the port of node {node.id}")
    return f"node {node.id} is ready"


def _of_cluster(arguments: argparse.Namespace) -> str:
    with admin_of(arguments) as admin:
        cluster = admin.describe_cluster(timeout=arguments.timeout)
        _check_metadata(cluster)
        unusable = _ask_brokers(admin, cluster, arguments.timeout)
        silent = _check_controllers(admin, cluster, unusable, arguments.timeout)
        _check_disks(cluster, unusable)
        _check_certificates(admin, cluster, arguments.timeout)
        if not cluster.topics:
            _check_first_topic(admin, cluster, unusable, arguments.timeout)
    partitions = [partition for topic in cluster.topics for partition in topic.partitions]
    behind = sum(len(each.isr) < len(each.replicas) - len(each.adding) for each in partitions)
    serving = sum(not broker.fenced for broker in cluster.brokers)
    sentence = (
        f"{serving} of {counted(len(cluster.brokers), 'broker')} serving, {counted(len(partitions), 'partition')}"
    )
    sentence += f" writable, {behind} under-replicated" if behind else " writable"
    return "; ".join([sentence, *(silent | _troubles(cluster) | unusable).values()])


def _check_metadata(cluster: "Described") -> None:
    if since := lost_since(cluster):
        raise Unhealthy(f"the controllers have had no majority since {since}")
    if all(broker.fenced for broker in cluster.brokers):
        raise Unhealthy("no broker serves")
    leaderless: list[str] = []
    short: list[str] = []
    unknown: list[str] = []
    for topic in cluster.topics:
        for partition in topic.partitions:
            if partition.leader < 0:
                leaderless.append(f"{topic.name}-{partition.index}")
            elif len(partition.isr) < _least_in_sync(topic, partition):
                (short if topic.configs else unknown).append(f"{topic.name}-{partition.index}")
    for names, lack in (
        (leaderless, "no leader"),
        (short, "too few replicas in sync"),
        (unknown, "replicas are missing, and only a user with DESCRIBE_CONFIGS sees whether enough are left"),
    ):
        if names:
            sentence = f"{lack} for {names[0]}" + (f" and {len(names) - 1} more" if names[1:] else "")
            raise Unhealthy("; ".join([sentence, *_troubles(cluster).values()]))


def _check_controllers(
    admin: "Admin", cluster: "Described", unusable: dict[int, str], timeout: float
) -> dict[int, str]:
    """Return the voters that do not flush, each with a sentence, if the others are a majority. Without one, no topic is
    created and no producer gets an id, although the controllers still renew the leases.
    """
    troubles = _troubles(cluster)
    brokers = [each.broker for each in cluster.brokers if not each.fenced]
    brokers.sort(key=lambda broker: broker in unusable or broker in troubles)
    answers = (admin.probe_controllers(broker, wait=timeout, timeout=2 * timeout) for broker in brokers)
    voters = None
    for voters in islice(filter(None, answers), 2):  # the first broker may be cut off from voters that work
        if voters.majority:
            break
    if voters is None:
        return {}  # all brokers run an earlier release
    silent = {
        voter: troubles.get(voter, f"controller {voter} has no leader, or does not flush or reply in {timeout:g} s")
        for voter in voters.silent
    }
    if not voters.majority:
        down = [f"controller {voter} is down" for voter in voters.down]
        raise Unhealthy("; ".join(["no majority of the controllers can write", *silent.values(), *down]))
    return silent


def _check_first_topic(admin: "Admin", cluster: "Described", unusable: dict[int, str], timeout: float) -> None:
    """Without topics, a cluster takes writes if a topic with the defaults could be created, and would take them."""
    able = sum(not each.fenced and each.broker not in unusable for each in cluster.brokers)
    try:
        defaults = {each.name: each.value for each in admin.describe_broker_configs(timeout=timeout)}
    except NotAuthorized:
        if able == len(cluster.brokers) or (cluster.takes_new_topic and not unusable):
            return
        sentence = "brokers are missing, and only a user with DESCRIBE_CONFIGS sees whether enough are left"
        raise Unhealthy("; ".join([sentence, *unusable.values()])) from None
    replicas = int(defaults["default.replication.factor"])
    in_sync = min(int(defaults["min.insync.replicas"]), replicas)
    if len(cluster.brokers) < replicas:
        raise Unhealthy(f"a new topic needs {replicas} brokers, and the cluster knows {len(cluster.brokers)}")
    if able < in_sync:
        sentence = f"a new topic needs {in_sync} brokers for a write, and has {able}"
        raise Unhealthy("; ".join([sentence, *unusable.values()]))


def _least_in_sync(topic: "TopicDescription", partition: "PartitionDescription") -> int:
    """Return the in-sync replicas that a write needs. All of them, if the user may not see the configs."""
    replication = len(partition.replicas) - len(partition.adding)
    return min(int(topic.configs.get("min.insync.replicas", replication)), replication)


def _troubles(cluster: "Described") -> dict[int, str]:
    from ..cluster.directory.event_file import iso

    return {trouble.node: f"{trouble.sentence()} since {iso(trouble.since)}" for trouble in cluster.troubles}


def _check_disks(cluster: "Described", unusable: dict[int, str]) -> None:
    """A leader with a full or hung disk takes no writes. A follower with one leaves the in-sync replicas."""
    if len(unusable) == sum(not broker.fenced for broker in cluster.brokers):
        raise Unhealthy("; ".join(unusable.values()))
    for topic in cluster.topics:
        for partition in topic.partitions:
            if partition.leader in unusable:
                raise Unhealthy(unusable[partition.leader])
            leaving = [broker for broker in unusable if broker in partition.isr]
            if len(partition.isr) - len(leaving) < _least_in_sync(topic, partition):
                raise Unhealthy(unusable[leaving[0]])


def _check_certificates(admin: "Admin", cluster: "Described", timeout: float) -> None:
    """No client of a listener can write while its certificate is not valid."""
    from ..cluster.directory.event_file import iso

    sentences = [
        f"the certificate of listener {each.listener} at node {broker.broker} "
        + (f"expired at {iso(each.ends)}" if each.expired else f"is not valid before {iso(each.begins)}")
        for broker in cluster.brokers
        if not broker.fenced
        for each in admin.invalid_certificates(broker.broker, timeout=timeout)
    ]
    if sentences:
        raise Unhealthy("; ".join(sentences))


def _ask_brokers(admin: "Admin", cluster: "Described", timeout: float) -> dict[int, str]:
    """Return the brokers whose disks are full or do not flush, each with a sentence.

    Without a majority the metadata shows the past, and brokers notice that only after some seconds. So each broker
    that counts as serving must answer, and each leader must prove its lease.
    """
    led = {each.leader: (topic.name, each.index) for topic in cluster.topics for each in topic.partitions}
    unusable = {}
    for broker in (each.broker for each in cluster.brokers if not each.fenced):
        try:
            if admin.usable_bytes(broker, timeout=timeout) == 0:
                unusable[broker] = f"the disk of broker {broker} is full"
            elif not _flushes(admin, broker, timeout):
                unusable[broker] = _troubles(cluster).get(
                    broker, f"broker {broker} does not flush within {timeout:g} s"
                )
            elif broker in led:
                admin.list_offsets([led[broker]], timeout=timeout)
        except OperationTimeout:
            raise Unhealthy(f"broker {broker} does not answer, or has lost contact with the controllers") from None
        except NotAuthorized as error:
            raise WrongUsage(f"`health` needs DESCRIBE on the cluster: {error}") from None
    return unusable


def _flushes(admin: "Admin", broker: int, timeout: float) -> bool:
    try:
        return admin.probe_disk(broker, timeout=timeout)
    except OperationTimeout:
        return False
