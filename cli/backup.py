"""`backup create`, `list`, `verify` and `prune`."""

import argparse
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial

from ..actors.metadata.internal_topics import INTERNAL_TOPICS
from ..cluster.backup.create import create
from ..cluster.backup.manifest import BackupError, Manifest, SavedTopic
from ..cluster.backup.place import Place
from ..cluster.backup.store import open_store
from .common.arguments import access_of
from .common.ending_signals import interrupt_on_ending_signals
from .common.output import as_json, counted, say, table
from .common.progress import ProgressLine
from .topic_sizes import size_text


@contextmanager
def progress_of(did: str) -> Iterator[Callable[[int], None]]:
    line = ProgressLine(did, shown=True)
    try:
        yield partial(line.add, 0)
    finally:
        line.end()


def topics_of(manifest: Manifest) -> list[SavedTopic]:
    return [topic for topic in manifest.topics if topic.name not in INTERNAL_TOPICS]


def _size(manifest: Manifest) -> int:
    return sum(chunk.size for chunk in manifest.chunks())


def _time(manifest: Manifest) -> str:
    return f"{datetime.fromtimestamp(manifest.time // 1000, UTC):%Y-%m-%dT%H:%M:%SZ}"


def _facts(manifest: Manifest) -> dict[str, object]:
    return {
        "backup": manifest.number,
        "time": _time(manifest),
        "cluster_id": manifest.cluster_id,
        "topics": [topic.name for topic in topics_of(manifest)],
        "bytes": _size(manifest),
    }


def in_words(manifest: Manifest) -> str:
    return f"backup {manifest.number}: {counted(len(topics_of(manifest)), 'topic')}, {size_text(_size(manifest))}"


def run_create(arguments: argparse.Namespace) -> int:
    interrupt_on_ending_signals()
    place, access = Place(open_store(arguments.place)), access_of(arguments)
    with progress_of("copied") as progress:
        manifest, new = create(
            access,
            place,
            topics=arguments.topic,
            full=arguments.full,
            rate=arguments.throttle,
            timeout=arguments.timeout,
            progress=progress,
        )
    if arguments.json:
        as_json(_facts(manifest) | {"new_bytes": new})
    else:
        print(f"created {in_words(manifest)}, of which {size_text(new)} are new")
    return 0


def run_list(arguments: argparse.Namespace) -> int:
    place, facts, rows, code = Place(open_store(arguments.place)), [], [], 0
    for number in place.existing():
        try:
            each = place.manifest(number)
        except BackupError as error:  # the others matter all the more
            say(error)
            code = 1
            continue
        facts.append(_facts(each))
        rows.append((number, _time(each), each.cluster_id, len(topics_of(each)), size_text(_size(each))))
    if arguments.json:
        as_json(facts)
    else:
        table(("BACKUP", "TIME", "CLUSTER", "TOPICS", "SIZE"), rows)
    return code


def run_verify(arguments: argparse.Namespace) -> int:
    place = Place(open_store(arguments.place))
    with progress_of("read") as progress:
        found = dict(place.verify(place.existing() if arguments.backup is None else [arguments.backup], progress))
    if arguments.json:
        as_json([{"backup": number, "faults": faults} for number, faults in found.items()])
    else:
        for number, faults in found.items():
            more = f", and {counted(len(faults) - 1, 'more file')} too" if len(faults) > 1 else ""
            print(f"backup {number}: {faults[0].removesuffix('.') if faults else 'intact'}{more}")
    return 1 if any(found.values()) else 0


def run_prune(arguments: argparse.Namespace) -> int:
    pruned = Place(open_store(arguments.place)).prune(arguments.keep)
    if arguments.json:
        as_json(pruned._asdict())
    else:
        backups, chunks = counted(len(pruned.backups), "backup"), counted(pruned.chunks, "chunk")
        print(f"deleted {backups} and {chunks}, {size_text(pruned.bytes)}")
    return 0
