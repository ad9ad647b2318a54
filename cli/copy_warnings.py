"""Warns when `produce --json` writes a copy that differs from the original, and names the option that helps."""

import argparse
from contextlib import suppress
from functools import cached_property

from ..actors.clients.partitioner import HASHES
from ..actors.messages.describe_cluster import TopicDescription
from ..client.errors import BarnabasError
from ..client.json_records import ParsedRecord
from ..client.retention import is_expired
from .common.awaited_topic import awaited_topic
from .common.output import say


class CopyWarnings:
    """Each warning comes once, at the first line that deserves it."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self._arguments = arguments
        self._plain = {part for part, to in (("key", arguments.key_schema), ("value", arguments.schema)) if not to}
        self._by_key = not arguments.keep_partitions and arguments.partition is arguments.key is None
        self._oldest = 0 if arguments.time is not None else 1 << 63  # only an older timestamp needs a look

    def check(self, fields: dict[str, object], sent: ParsedRecord, number: int) -> None:
        """`fields` has the JSON object of the line."""
        for part in sorted(self._plain):
            if fields.get(f"{part}_schema_id") is not None and f"{part}_base64" not in fields:
                self._plain.remove(part)
                say(
                    f"the {part} of line {number} was decoded with a schema, and is written as JSON text; "
                    f"--{'key-' * (part == 'key')}schema SUBJECT encodes it again, or consume without --decode"
                )
        if self._by_key and sent.key is not None and sent.partition is not None and self._topic:
            self._check_partition(sent.key, sent.partition, len(self._topic.partitions), number)
        if sent.timestamp is not None and sent.timestamp < self._oldest and self._topic:
            self._oldest = sent.timestamp
            if is_expired(sent.timestamp, self._topic.configs):
                self._oldest = 0
                say(
                    f"line {number} is older than the retention of {self._topic.name}, so its record may soon be "
                    "deleted; --time 0s gives records the present time, or set retention.ms=-1 with `topic alter`"
                )

    def _check_partition(self, key: bytes, before: int, partitions: int, number: int) -> None:
        partitioner = self._arguments.partitioner
        if HASHES[partitioner](key) % partitions == before or (not key and partitioner == "consistent_random"):
            return
        self._by_key = False
        advice = "--keep-partitions prevents that"
        if before >= partitions:
            advice = f"--keep-partitions prevents that, if the topic has at least {before + 1} partitions"
        for name, hash_of in HASHES.items():
            if hash_of(key) % partitions == before:
                advice += f", and for this key --partitioner {name} does too"
        say(f"the key of line {number} was in partition {before}, and moves to another one; {advice}")

    @cached_property
    def _topic(self) -> TopicDescription | None:
        """None: the cluster does not tell. The producer reports the reason."""
        with suppress(BarnabasError):
            return awaited_topic(self._arguments)
        return None
