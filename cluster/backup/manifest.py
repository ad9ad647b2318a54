"""The manifest, which describes one backup. docs/reference/backup-format.md has the format.

A manifest comes from outside, and its names become paths. So `decode` checks all of it, and the rest trusts it.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Annotated

import msgspec
from crc32c import crc32c

from ...actors.levels import HIGHEST_LEVEL
from ...actors.metadata import broker_configs
from ...actors.metadata.internal_topics import GROUP_OFFSETS, TRANSACTIONS
from ...actors.metadata.records import SecurityRecord
from ...actors.metadata.topic_configs import TopicConfigs, validate
from ...actors.metadata.topic_names import name_problem
from ...storage.limits import MAX_BATCH
from ..directory.layout import ClusterRefused

FORMAT = 1

Whole = Annotated[int, msgspec.Meta(ge=0, le=2**62)]
Epoch = Annotated[int, msgspec.Meta(ge=-1, lt=2**31 - 2**20)]
Count = Annotated[int, msgspec.Meta(ge=1, lt=2**31)]


class BackupError(ClusterRefused):
    """A backup cannot be made, read or restored. The message is one sentence."""


class Chunk(msgspec.Struct, frozen=True):
    """A file with whole batches, exactly as the leader has stored them."""

    name: Annotated[str, msgspec.Meta(pattern=r"\Achunks/[0-9]{8}/[0-9a-f]{32}\Z")]
    size: Annotated[int, msgspec.Meta(gt=0, le=MAX_BATCH)]
    crc32c: int
    end: Whole  # the offset after its last batch
    timestamp: int  # the newest in its first batch


class SavedLog(msgspec.Struct):
    """The offsets of a partition from `start` to `end`. The fields after `compacted` let a later backup continue."""

    start: Whole = 0
    end: Whole = 0
    chunks: list[Chunk] = []
    leader_epoch: Epoch = -1  # of the leader that has confirmed these chunks last
    compacted: bool = False  # offsets may be missing
    purges: int = 0  # `Cleaning.purges` of that leader
    last_epoch: Epoch = -1  # of the last batch
    last_crc: int = 0
    open: dict[int, int] = {}  # by producer id: the first offset of its transaction without a marker


class SavedTopic(msgspec.Struct, frozen=True):
    name: str
    id: Annotated[str, msgspec.Meta(pattern=r"\A[A-Za-z0-9_-]{21}[AQgw]\Z")]
    replication: Count
    configs: dict[str, str]  # its own
    partitions: Annotated[list[SavedLog], msgspec.Meta(min_length=1)]


class SavedOffset(msgspec.Struct, frozen=True):
    group: str
    topic_id: str
    partition: Whole
    offset: Annotated[int, msgspec.Meta(ge=-(2**63), le=2**63 - 1)]
    leader_epoch: Annotated[int, msgspec.Meta(ge=-(2**31), lt=2**31)]
    metadata: str


class Manifest(msgspec.Struct, frozen=True):
    """One backup. `__consumer_offsets` is among its topics with empty logs, and `__transaction_state` is not."""

    number: Count
    time: Annotated[int, msgspec.Meta(ge=0, le=2**46)]  # of the cut, in milliseconds since 1970
    cluster_id: Annotated[str, msgspec.Meta(pattern=r"\A[A-Za-z0-9_-]{1,64}\Z")]
    level: Count
    secure: bool
    next_producer_id: Whole
    topic_defaults: dict[str, str]
    broker_configs: dict[str, str]  # those that were set for all brokers
    security: list[SecurityRecord]
    topics: list[SavedTopic]
    offsets: list[SavedOffset]
    undone: list[tuple[int, int]]  # the producer id and number of each transaction that has committed after the cut

    def chunks(self) -> Iterator[Chunk]:
        return (chunk for topic in self.topics for log in topic.partitions for chunk in log.chunks)

    def configs(self, topic: SavedTopic) -> TopicConfigs:
        """Return the configs that were in effect for a topic."""
        return TopicConfigs(topic.configs, self.topic_defaults)


class _Version(msgspec.Struct):
    format: int


class _File(_Version):
    crc32c: int
    backup: msgspec.Raw


def encode(manifest: Manifest) -> bytes:
    content = msgspec.json.encode(manifest)
    return msgspec.json.encode(_File(FORMAT, crc32c(content), msgspec.Raw(content))) + b"\n"


def decode(data: bytes) -> Manifest:
    """Raises ValueError, whose text follows the name of the file in a sentence."""
    try:
        if (version := msgspec.json.decode(data, type=_Version).format) != FORMAT:
            raise ValueError(f"has format {version}, and this release reads format {FORMAT}: use a newer one")
        file = msgspec.json.decode(data, type=_File)
        if crc32c(bytes(file.backup)) != file.crc32c:
            raise ValueError("is damaged: its checksum is wrong")
        manifest = msgspec.json.decode(file.backup, type=Manifest)
    except (msgspec.DecodeError, RecursionError, UnicodeDecodeError) as error:
        raise ValueError(f"is not valid: {_shown(str(error))}") from None
    if manifest.level > HIGHEST_LEVEL:
        raise ValueError(f"has cluster level {manifest.level}, and this release knows {HIGHEST_LEVEL}: use a newer one")
    for problem in _problems(manifest):
        raise ValueError(f"is not valid: {_shown(problem[0].lower() + problem[1:])}")
    return manifest


def _shown(text: str) -> str:
    return "".join(letter if letter.isprintable() else "?" for letter in text[:300])


def _in_order(log: SavedLog) -> bool:
    """Ctrl-C may come between the storing of a chunk and the new `end`. The next backup would add that chunk again."""
    return all(one < other for one, other in pairwise([*(chunk.end for chunk in log.chunks), log.end + 1]))


def _problems(manifest: Manifest) -> Iterator[str]:
    topics = manifest.topics
    yield from filter(None, (name_problem(topic.name) for topic in topics))
    if not len({topic.name for topic in topics}) == len({topic.id for topic in topics}) == len(topics):
        yield "two topics have the same name or id"
    yield from validate(manifest.topic_defaults)
    yield from validate(manifest.broker_configs, broker_configs.DEFINITIONS, "broker")
    for topic in topics:
        yield from validate(topic.configs)
        if any(log.start > log.end or log.last_epoch > log.leader_epoch for log in topic.partitions):
            yield f"a partition of {topic.name} has impossible offsets or epochs"
        if not all(map(_in_order, topic.partitions)):
            yield f"the chunks of a partition of {topic.name} overlap, or go beyond its end"
        if topic.name == TRANSACTIONS or (topic.name == GROUP_OFFSETS and any(log.end for log in topic.partitions)):
            yield f"it has records of {topic.name}"
