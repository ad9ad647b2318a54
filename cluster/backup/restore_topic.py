"""Restores one topic into a running cluster, as a new topic. A producer writes its records, so they get new offsets."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from ...client import Admin, Producer
from ...client.access import Access
from ...client.delivery import FailedRecord
from ...client.errors import BarnabasError
from ...storage.limits import MAX_BATCH
from ...storage.records.batch import InvalidBatch
from .logs import committed_records
from .manifest import BackupError, SavedTopic
from .restore import Backup

_WHILE_WRITING = {  # old records keep their timestamps, and were perhaps written with other configs, or compressed
    "cleanup.policy": "delete",
    "max.message.bytes": str(MAX_BATCH),
    "message.timestamp.type": "CreateTime",
    "message.timestamp.before.max.ms": str(2**63 - 1),
    "message.timestamp.after.max.ms": str(2**63 - 1),
    "retention.bytes": "-1",
    "retention.ms": "-1",
}


def restore_topic(backup: Backup, topic: SavedTopic, name: str, access: Access, progress: Callable[[int], None]) -> int:
    """Create the topic `name` with the committed records of `topic`, and return their number. After an error, the new
    topic is deleted.
    """
    with Admin(access) as admin:
        brokers = sum(not broker.fenced for broker in admin.describe_cluster().brokers)
        configs = backup.configs(topic, None)
        admin.create_topic(name, len(topic.partitions), min(topic.replication, brokers), configs | _WHILE_WRITING)
        try:
            count = _produce(backup, topic, name, access, progress)
            admin.alter_configs(name, configs, delete=sorted(_WHILE_WRITING.keys() - configs.keys()))
        except BaseException:
            with suppress(BarnabasError):
                admin.delete_topic(name)
            raise
    return count


def _produce(backup: Backup, topic: SavedTopic, name: str, access: Access, progress: Callable[[int], None]) -> int:
    count = 0
    failed: list[FailedRecord] = []
    with Producer(access, max_record_bytes=MAX_BATCH // 4, on_error=failed.append) as producer:
        for index, saved in enumerate(topic.partitions):
            try:
                for key, value, headers, timestamp, _ in committed_records(backup.place, backup.manifest, saved):
                    if failed:
                        break
                    when = None if timestamp < 0 else timestamp
                    producer.send(name, value, key, headers=headers, timestamp=when, partition=index)
                    count += 1
                    progress(len(value or b""))
            except (InvalidBatch, ValueError) as error:
                raise BackupError(f"a record of {topic.name}-{index} cannot be restored: {error}.") from None
        producer.flush()
    if failed:
        raise failed[0].error
    return count
