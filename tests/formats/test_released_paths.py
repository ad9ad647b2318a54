"""Each class that a public method of a release takes, returns or raises is importable from its path in that release."""

import inspect
import json
from importlib import import_module
from pathlib import Path
from typing import get_type_hints

import pytest
from class_paths import collect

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
MOVED = {
    ("bench.features", "bench"): "metrics registry secure",
    ("cluster.launch", "cluster.container"): "container_data container_member first_contact kafka_environment "
    "kafka_listeners kafka_quorum kafka_security kafka_variables registry_environment",
}
EARLIER_ARGUMENTS = {
    "actors.broker.controlled_shutdown.ControlledShutdown": "lifecycle logs failed patience_ms",
    "actors.controller.settings.ControllerConfig": "id cluster_id session_ms heartbeat_ms snapshot_records "
    "default_partitions default_replication default_configs internal_configs static_configs first_level wanted_level",
    "cluster.monitoring.server.MetricsServer": "formatted address node metrics log",
}
RENAMED = {"Formatted": "FormattedCluster", "Way": "ProxiedLink"}


@pytest.mark.parametrize("paths", [BOTH, RELEASE_0_1, RELEASE_0_2], ids=["both", "0.1.0", "0.2.0"])
def test_a_released_path_leads_to_the_class_of_today(paths):
    for module, names in paths.items():
        for name in names.split():
            found = getattr(import_module(f"barnabas.{module}"), name)
            assert found.__name__ == RENAMED.get(name, name.replace("Picture", "Description"))


def test_a_moved_module_offers_its_names_at_its_earlier_path():
    for packages, modules in MOVED.items():
        for module in modules.split():
            earlier, present = (import_module(f"barnabas.{package}.{module}") for package in packages)
            assert earlier.__all__
            assert [name for name in earlier.__all__ if getattr(earlier, name) is not getattr(present, name)] == []


def test_a_moved_constant_is_at_its_earlier_path():
    for module, names in {"bench": "OPERATIONS WRITERS", "demo": "FLIGHTS RATE"}.items():
        assert set(names.split()) <= vars(import_module(f"barnabas.cli.{module}")).keys()


@pytest.mark.parametrize("path", EARLIER_ARGUMENTS)
def test_new_arguments_come_last_and_may_be_left_out(path):
    module, _, name = path.rpartition(".")
    names = EARLIER_ARGUMENTS[path].split()
    signature = inspect.signature(getattr(import_module(f"barnabas.{module}"), name))
    assert list(signature.bind(*names).arguments) == names


@pytest.mark.parametrize("release", ["0.1.0", "0.2.0", "0.3.0"])
def test_every_public_class_of_a_release_is_at_each_of_its_paths(release):
    """`class_paths.py` has recorded the paths, with the code of each release."""
    paths = json.loads(Path(__file__).with_name("released_paths.json").read_text())[release]
    wanted = {(module, name) for module, names in paths.items() for name in names.split()}
    found = {(module, name): getattr(import_module(module), name, None) for module, name in wanted}
    assert sorted(path for path, value in found.items() if not isinstance(value, type)) == []
    for (_, name), value in found.items():
        assert value.__name__ == RENAMED.get(name, name.replace("Picture", "Description"))
        assert value is getattr(client, value.__name__, value)


@pytest.mark.parametrize("name", ["Admin", "AsyncAdmin", "AsyncConsumer", "AsyncProducer", "Consumer", "Producer"])
def test_the_client_package_exports_every_class_that_a_client_returns(name):
    found = set()
    for method_name, method in inspect.getmembers(getattr(client, name), inspect.isfunction):
        if not method_name.startswith("_"):
            collect(get_type_hints(method).get("return"), found)
    assert found
    errors = import_module("barnabas.client.errors")
    assert [
        kind for kind in found if getattr(client, kind.__name__, getattr(errors, kind.__name__, None)) is not kind
    ] == []
