"""Each class that a public method of a release takes, returns or raises is importable from its path in that release."""

import inspect
from importlib import import_module
from typing import ClassVar, get_args, get_origin, get_type_hints

import pytest

from barnabas import client

BOTH = {
    "actors.errors": "ErrorCode",
    "client.admin": "Admin",
    "client.asyncio_admin": "AsyncAdmin",
    "client.asyncio_consumer": "AsyncConsumer",
    "client.asyncio_producer": "AsyncProducer",
    "client.consumer": "Consumer",
    "client.group_admin": "GroupLag",
    "client.producer": "Producer",
    "client.runtime": "Runtime",
    "cluster.addresses": "Endpoint",
    "cluster.config": "ClusterConfig ConfigError load local parse",
    "cluster.settings": "BrokerSettings ClusterConfig ClusterOptions NodeConfig Timing TopicDefaults",
    "storage.checkpoint": "ForeignDirectory",
    "storage.disk": "DiskFull StorageError",
    "transport.errors": "TransportError",
}
RELEASE_0_1 = {
    "actors.admin_messages": "ConfigEntry ConfigSource ConfigSynonym LogPicture PartitionOutcome Reassignment",
    "actors.envelope": "Partition",
    "actors.group_admin_messages": "GroupListing GroupPicture MemberPicture",
    "actors.group_messages": "TopicPartitions",
    "actors.messages": "BrokerPicture Described ErrorCode LogPicture PartitionPicture TopicPicture",
    "actors.pictures": "BrokerPicture Described PartitionPicture TopicPicture",
    "client.arrivals": "ConsumerRecord TopicPartition",
    "client.outcomes": "FailedRecord RecordMetadata SendFuture",
    "cluster.formatting": "ClusterRefused Formatted",
    "cluster.hosting": "NotPossible",
    "cluster.links": "LinkPorts Way",
    "cluster.processes": "NodeProcess",
    "cluster.running": "Cluster",
}
RELEASE_0_2 = {
    "actors.messages.admin": "ConfigEntry ConfigSource ConfigSynonym LogDescription PartitionOutcome Reassignment",
    "actors.messages.describe_cluster": "BrokerDescription Described PartitionDescription TopicDescription",
    "actors.messages.envelope": "Partition",
    "actors.messages.group_admin": "GroupDescription GroupListing MemberDescription",
    "actors.messages.groups": "TopicPartitions",
    "client.arguments": "WrongValue",
    "client.delivery": "FailedRecord RecordMetadata SendFuture",
    "client.fetch_buffer": "ConsumerRecord TopicPartition",
    "cluster.cluster": "Cluster",
    "cluster.data_directories": "ClusterRefused FormattedCluster Listener LostDirectory PortsTaken",
    "cluster.links": "LinkPorts ProxiedLink",
    "cluster.node_backends": "NotPossible",
    "cluster.process_registry": "NodeProcess",
    "cluster.protocol_faults": "Filters ProtocolFault ProtocolFaults Requests",
    "cluster.settings": "Workload",
    "cluster.snapshots": "Snapshot",
    "cluster.toml_files": "ConfigError",
    "cluster.workloads.status": "WorkloadStatus",
    "storage.disk": "OutOfDescriptors",
    "testing.container": "KafkaContainer",
    "transport.errors": "PortTaken",
}
RENAMED = {"Formatted": "FormattedCluster", "Way": "ProxiedLink"}


@pytest.mark.parametrize("paths", [BOTH, RELEASE_0_1, RELEASE_0_2], ids=["both", "0.1.0", "0.2.0"])
def test_a_released_path_leads_to_the_class_of_today(paths):
    for module, names in paths.items():
        for name in names.split():
            found = getattr(import_module(f"barnabas.{module}"), name)
            assert found.__name__ == RENAMED.get(name, name.replace("Picture", "Description"))


def classes_in(hint, found):
    """Collect the classes of Barnabas that an annotation names, and those of their public fields."""
    if get_origin(hint) is ClassVar:
        return
    for inner in hint if isinstance(hint, list) else get_args(hint):
        classes_in(inner, found)
    if isinstance(hint, type) and hint.__module__.startswith("barnabas") and hint not in found:
        found.add(hint)
        classes_in([inner for name, inner in get_type_hints(hint).items() if not name.startswith("_")], found)


@pytest.mark.parametrize("name", ["Admin", "AsyncAdmin", "AsyncConsumer", "AsyncProducer", "Consumer", "Producer"])
def test_the_client_package_exports_every_class_that_a_client_returns(name):
    found = set()
    for method_name, method in inspect.getmembers(getattr(client, name), inspect.isfunction):
        if not method_name.startswith("_"):
            classes_in(get_type_hints(method).get("return"), found)
    assert found
    errors = import_module("barnabas.client.errors")
    assert [
        kind for kind in found if getattr(client, kind.__name__, getattr(errors, kind.__name__, None)) is not kind
    ] == []
