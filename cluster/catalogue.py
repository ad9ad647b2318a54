"""Generates the page that describes all events, for `tools/reference.py`. As a program it prints the page.

Names, fields and sentences come from the event classes in `actors/events/`. A test compares the stored page with
them, so the page agrees with what the nodes write. The causes are examples.
"""

import importlib
import json
import pkgutil
import sys
from types import ModuleType

import msgspec

from ..actors import events as package
from ..actors.kernel import Event, address
from .directory.event_file import LIMIT_BYTES, happened

PREFACE = """\
# Events

<!-- Generated from the event classes by tools/reference.py. -->

Nodes write an event, with its cause, for each change of state. Each node has a file `DATA/node-ID/events.jsonl` with
one JSON object per line. `barnabas events` shows the events of all nodes in the order of their times.

| key | what |
|---|---|
| `time` | the node's wall clock, UTC, with milliseconds |
| `ms` | the same in milliseconds since 1970 |
| `node` | the node that wrote the event |
| `actor` | its writer: `controller`, `broker`, `groups`, `transactions`, `producer`, `consumer`, \
`registry`, `time`, `node` |
| `event` | the name of the event, as on this page |
| `fields` | the fields that this page lists for the event |
| `sentence` | what happened, for people |
| `cause` | why, for people |

Nodes do not flush this file, so a power failure may lose its last lines. When the file has {limit} MiB, the node
renames it to `events.1.jsonl` and replaces the file that had this name. So a node keeps at most two files. A full
disk loses events. Later versions may add events and fields; ignore those that you do not know.
"""

SAMPLES: dict[str, object] = {
    "before": 1,
    "added": 3,
    "broker": 2,
    "broker_epoch": 41,
    "controller": 1,
    "directory": "orders-0.damaged-1",
    "elr": [],
    "end": 1200,
    "endpoint": "tcp://127.0.0.1:9092",
    "epoch": 7,
    "assignor": "uniform",
    "client": "billing-app",
    "group": "billing",
    "hw": 1190,
    "isr": [1, 3],
    "leader": 3,
    "leader_epoch": 5,
    "member": "consumer-2",
    "name": "orders",
    "offset": 312,
    "partition": "orders-0",
    "partitions": 6,
    "replication": 3,
    "successor": "consumer-3",
    "target": [4, 2, 3],
    "topic": "orders",
    "topic_id": "Vb2kJ8wRTk6xk1M0Qy3nNw",
    "node": 2,
    "subject": "orders-value",
    "url": "http://127.0.0.1:8081",
    "role": "consumer",
    "ms": 86_400_000,
    "told": "its disk has 0 bytes left",
    "what": "the snapshot fails its CRC",
}

TELLING: dict[str, dict[str, object]] = {
    "DirectoryNotRemoved": {"directory": "orders-0.42f2b3a4e7595544-delete"},
    "StrayLogSetAside": {"directory": "orders-0.42f2b3a4e7595544-stray"},
    "CoordinatorFailed": {"partition": "__consumer_offsets-3"},
    "CoordinatorLeft": {"partition": "__consumer_offsets-3"},
    "CoordinatorLoaded": {"partition": "__consumer_offsets-3", "offsets": 18},
    "ConfigsAltered": {"of": "topic 'orders'", "changes": {"retention.ms": "86400000", "segment.ms": None}},
    "AccessRefused": {"kind": "operation", "principal": "User:alice", "host": "10.0.0.7"},
    "AclsAltered": {"added": 1, "removed": 0, "acls": ["allow User:alice to READ topic 'orders'"]},
    "QuotaAltered": {"of": "user 'alice'", "limits": {"producer_byte_rate": 1048576.0}},
    "CertificateProblem": {"port": "OUTSIDE", "ends": 1_772_366_396_000},
    "UserAltered": {"user": "alice", "new": True},
    "UserDeletedEvent": {"user": "alice"},
    "ExpiryPaused": {"pause_ms": 300_000},
    "GroupConverted": {"protocol": "consumer"},
    "WorkloadAnomalies": {"records": 2500, "duplicates": 0, "out_of_order": 0},
    "WorkloadFinished": {"records": 6000, "lost": 0, "duplicates": 0, "out_of_order": 0},
    "NodeInTrouble": {"kind": "disk", "since": 1_772_366_396_500},
    "LogTailRemoved": {"size": 84},
    "IsrChanged": {"before": [1, 2, 3]},
    "MoveCancelled": {"replicas": [1, 2, 3]},
    "PartitionMoved": {"before": [1, 2, 3], "replicas": [4, 2, 3]},
    "PartitionMoving": {"replicas": [1, 2, 3]},
}
"""Example values for single events, where a field name means something else than in `SAMPLES`."""

CAUSES = {
    "AccessRefused": "User:alice at 10.0.0.7 may not WRITE topic 'orders': no ACL allows it",
    "AclsAltered": "a client asked for it",
    "QuotaAltered": "a client asked for it",
    "CertificateProblem": "it has expired",
    "EventWithheld": "no ACL allows the user to describe its subject",
    "UserAltered": "a client asked for it",
    "UserDeletedEvent": "a client asked for it",
    "BadRecords": "the CRC of the batch at offset 1187 is wrong",
    "BecameLeader": "the controller chose it",
    "BrokerFencedEvent": "broker 2's process has ended (connection refused)",
    "BrokerDrainingEvent": "a client asked for it",
    "BrokerRegisteredEvent": "broker 2 started after a clean stop",
    "BrokerRemovedEvent": "a client removed it",
    "BrokerStaysEvent": "a client cancelled its decommissioning",
    "BrokerStoppingEvent": "broker 2 asked for a controlled shutdown",
    "BrokerUnfencedEvent": "broker 2 sends heartbeats and has caught up with the metadata",
    "CompactionFailed": "a segment could not be read",
    "ConfigsAltered": "a client altered the configs of topic 'orders'",
    "CoordinatorFailed": "the record at offset 4711 is of another kind: Invalid value 'share' - at `$[0]`",
    "CoordinatorLeft": "another broker leads the partition",
    "CoordinatorLoaded": "it has read all committed records",
    "ControllerElected": "it applied the first record of its epoch",
    "ControllerResigned": "another controller leads the quorum",
    "DefaultsFixed": "the cluster file of the first active controller says so",
    "ExpiryPaused": "its wall clock jumped 864000 s ahead",
    "FaultsInjected": "faults.json asks for it",
    "DiskFilled": "the broker's disk is full: it has less than 64 MiB left for records, or no inodes",
    "DiskHasRoom": "there is room on its disk again",
    "DirectoryNotRemoved": "delete orders-0.42f2b3a4e7595544-delete: Operation not permitted",
    "GroupAssigned": "consumer-2 joined",
    "GroupConverted": "a member of this protocol asked to join",
    "GroupDeletedEvent": "a client asked for it",
    "GroupSettled": "every member applied its new assignment",
    "IsrChanged": "broker 2's process has ended (connection refused)",
    "NodeInTrouble": "that has lasted for 3500 ms",
    "NodeRecovered": "it has reported no stall and no silent leader for some seconds",
    "LogBegunAnew": "its log ends before offset 3, where the leader's log begins",
    "LogCompacted": "enough new records had been written",
    "LogDamaged": "orders-0/00000000000000000000.log, byte 8192: a checksum does not match",
    "LogQuarantined": "orders-0/00000000000000000000.log, byte 8192: a checksum does not match",
    "LogTailRemoved": "a write was not finished, or the newest records are damaged",
    "MajorityLost": "it has heard no active controller for 6 s",
    "MajorityRestored": "it hears an active controller",
    "MemberGone": "consumer-2 lost its connection",
    "LogStartMoved": "a client asked for it",
    "MemberJoined": "it asked to join",
    "MetadataLogTrimmed": "snapshots at offsets 3 and 10003 are on disk",
    "MetadataSnapshotLoaded": "the leader's metadata log begins after the end of this controller's log",
    "MetadataSnapshotSkipped": "the snapshot is damaged",
    "MetadataSnapshotWritten": "10000 records were written since the last one",
    "MoveCancelled": "a client asked for it",
    "OffsetsExpired": "the group has had no members for 604800000 ms",
    "PartitionLeaderChanged": "broker 1's process has ended (connection refused)",
    "PartitionMoved": "broker 1, the leader, proposed it",
    "PartitionMoving": "a client asked for it",
    "PartitionsAdded": "a client added partitions",
    "RegistryServing": "it has read `_schemas`",
    "SchemaDeleted": "a client asked for it",
    "SchemaOnlyAcceptedHere": "Invalid schema: the default of the field `Order.note` does not fit its type",
    "SchemaRegistered": "a client asked for it",
    "TimeAdvanced": "a test asked for it",
    "TimeoutsFrozen": "a test asked for it",
    "WorkloadAnomalies": "the numbers of the records are not consecutive",
    "WorkloadFinished": "its 60 s are over",
    "WorkloadStarted": "the cluster file asks for it",
    "PlanRefused": "the assignment of consumer-2 is not valid: it assigns orders-5 to no member",
    "ProducerIdsReservedEvent": "broker 2 asked for producer ids",
    "QuorumLeaderElected": "a majority of the controllers voted for it",
    "QuorumLeaderResigned": "controllers [2, 3] sent no fetch for 1000 ms",
    "StrayLogSetAside": "the metadata was recovered from a minority of the voters, and may have lost this replica",
    "VoterAdded": "a client asked for it",
    "VoterRemoved": "a client asked for it",
    "VoterSetChanged": "it fetched a change of the voters",
    "ControllersChanged": "it has applied the metadata up to offset 412",
    "TopicCreatedEvent": "a client created it",
    "TopicDeletedEvent": "a client deleted it",
    "TopicRefused": "3 replicas need 3 brokers; one broker is registered",
    "Truncated": "its log differed from that of broker 3, the leader in epoch 7",
    "UncleanElection": "a client asked for an unclean election",
    "ReplicaOffline": "create orders-0/00000000000000004711.log: Operation not permitted",
    "ReplicaOnline": "this may have passed: replace orders-0/log-start: No space left on device",
}


def modules() -> list[ModuleType]:
    """Import the modules that define event classes, sorted by name."""
    names = sorted(module.name for module in pkgutil.iter_modules(package.__path__))
    return [importlib.import_module(f"{package.__name__}.{name}") for name in names]


def events() -> list[type[Event]]:
    """Return all event classes, sorted by name."""
    found = {
        value.__name__: value
        for module in modules()
        for value in vars(module).values()
        if isinstance(value, type) and issubclass(value, Event) and value is not Event
    }
    return [found[name] for name in sorted(found)]


def example(kind: type[Event]) -> Event:
    """Create an event of this class with realistic values."""
    values = {field.name: sample(field.name, field.type) for field in msgspec.structs.fields(kind)}
    values["cause"] = CAUSES.get(kind.__name__, "(why it happened)")
    values |= TELLING.get(kind.__name__, {})
    return msgspec.convert({"type": kind.__name__, **values}, type=kind)


def sample(name: str, kind: object) -> object:
    """Return an example value for a field: the one in `SAMPLES`, or any value of the field's type."""
    by_type: dict[object, object] = {int: 3, str: "...", bool: True, float: 0.5}
    return SAMPLES.get(name, by_type.get(kind, []))


def page() -> str:
    """Return the whole page in Markdown."""
    parts = [PREFACE.format(limit=LIMIT_BYTES >> 20)]
    for kind in events():
        fields = [field for field in msgspec.structs.fields(kind) if field.name != "cause"]
        shown = example(kind)
        parts.append(f"## {kind.__name__}\n\n{' '.join((kind.__doc__ or '').split())}\n")
        rows = [f"| `{field.name}` | {_type(field.type)} |" for field in fields]
        parts.append("\n".join(["| field | type |", "|---|---|", *rows]) + "\n")
        parts.append(f"> {shown.sentence()}: {shown.cause}\n")
    line = happened(3, address("tcp://127.0.0.1:9092", "controller"), example(events()[0]), 1_772_366_400_123)
    parts.append("## One line of the file\n\n```json\n" + json.dumps(msgspec.to_builtins(line), indent=2) + "\n```\n")
    return "\n".join(parts)


def _type(kind: object) -> str:
    words: dict[object, str] = {int: "number", str: "text", bool: "true or false", float: "number"}
    if kind in words:
        return words[kind]
    return "numbers" if kind == list[int] else "texts" if kind == list[str] else "values"


if __name__ == "__main__":
    sys.stdout.write(page())
