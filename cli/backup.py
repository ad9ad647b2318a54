"""`backup create`, `restore`, `list`, `verify` and `prune`."""

import argparse
import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial

from ..actors.metadata.internal_topics import INTERNAL_TOPICS
from ..cluster.backup.copier import SCHEMAS
from ..cluster.backup.create import create
from ..cluster.backup.manifest import BackupError, Manifest, SavedTopic
from ..cluster.backup.place import Place
from ..cluster.backup.restore import Backup, restore
from ..cluster.backup.restore_topic import restore_topic
from ..cluster.backup.store import open_store
from ..cluster.config.overrides import with_registry, with_secure
from ..cluster.config.settings import ClusterConfig
from ..cluster.node.registry_libraries import missing_libraries
from .common.arguments import WrongUsage, access_of, given_data
from .common.cluster_options import named_config
from .common.ending_signals import interrupt_on_ending_signals
from .common.output import as_json, counted, say, table
from .common.progress import ProgressLine
from .topic_sizes import size_text


@contextmanager
def _progress(did: str) -> Iterator[Callable[[int], None]]:
    line = ProgressLine(did, shown=True)
    try:
        yield partial(line.add, 0)
    finally:
        line.end()


def _topics(manifest: Manifest) -> list[SavedTopic]:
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
        "topics": [topic.name for topic in _topics(manifest)],
        "bytes": _size(manifest),
    }


def _in_words(manifest: Manifest) -> str:
    return f"backup {manifest.number}: {counted(len(_topics(manifest)), 'topic')}, {size_text(_size(manifest))}"


def run_create(arguments: argparse.Namespace) -> int:
    interrupt_on_ending_signals()
    place, access = Place(open_store(arguments.place)), access_of(arguments)
    with _progress("copied") as progress:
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
        print(f"created {_in_words(manifest)}, of which {size_text(new)} are new")
    return 0


def run_restore(arguments: argparse.Namespace) -> int:
    _check_restore_options(arguments)
    interrupt_on_ending_signals()
    place = Place(open_store(arguments.place))
    backup = Backup(place, place.manifest(arguments.backup), arguments.keep_old)
    topics = [topic for topic in _topics(backup.manifest) if arguments.topic in (None, topic.name)]
    if arguments.topic is not None and not topics:
        raise BackupError(
            f"backup {backup.manifest.number} has no topic {arguments.topic!r}: see `barnabas backup list --json`"
        )
    if old := [topic.name for topic in topics if backup.expires(topic)]:
        say(f"retention will delete old records of {', '.join(old)}: restore with --keep-old to keep them")
    if arguments.topic is None:
        facts, sentence = _restore_cluster(backup, arguments)
    else:
        name = arguments.topic if arguments.name is None else arguments.name
        with _progress("restored") as progress:
            count = restore_topic(backup, topics[0], name, access_of(arguments), progress)
        facts, sentence = {"topic": name, "records": count}, f"created topic {name} with {counted(count, 'record')}"
    if arguments.json:
        as_json({"backup": backup.manifest.number, **facts, "expiring": old})
    else:
        print(sentence)
    return 0


def _check_restore_options(arguments: argparse.Namespace) -> None:
    if arguments.topic is not None:
        if arguments.config or arguments.brokers or arguments.id is not None or arguments.no_secure:
            raise WrongUsage("--topic restores into a running cluster: leave out CONFIG, --brokers, --id, --no-secure")
    elif arguments.name is not None or arguments.bootstrap or arguments.access:
        raise WrongUsage("--as, --bootstrap and --access need --topic")
    elif arguments.id is not None and None in (arguments.config, arguments.backup):
        raise WrongUsage("--id needs CONFIG and --backup NUMBER, the same on all machines")
    elif arguments.config is None and not given_data(arguments):
        raise WrongUsage("give --data DIR for a new cluster, or --topic NAME for a topic in a running one")


def _new_config(manifest: Manifest, arguments: argparse.Namespace) -> ClusterConfig:
    """Without a cluster file, the cluster is secure and has a registry if the original was and had."""
    secure = False if arguments.no_secure else None
    config = named_config(argparse.Namespace(**vars(arguments), like=None, secure=secure))
    if arguments.config is None:
        config = with_secure(config, secure=manifest.secure and not arguments.no_secure)
        if any(topic.name == SCHEMAS for topic in manifest.topics) and not missing_libraries():
            config = with_registry(config)
    elif arguments.no_secure:
        config = with_secure(config, secure=False)
    elif manifest.secure and not config.cluster.secure:
        raise BackupError("the backup is of a secure cluster: say `secure = true` in [cluster], or give --no-secure.")
    return config.with_data(given_data(arguments) or config.cluster.data)


def _restore_cluster(backup: Backup, arguments: argparse.Namespace) -> tuple[dict[str, object], str]:
    manifest = backup.manifest
    with _progress("restored") as progress:
        formatted = restore(backup, _new_config(manifest, arguments), arguments.id, progress)
    start = ["up"] if arguments.id is None else ["node", arguments.config, "--id", str(arguments.id)]
    command = shlex.join(["barnabas", *start, "--data", formatted.config.cluster.data])
    sentence = f"restored {_in_words(manifest)}\nstart it with: {command}"
    return {"cluster_id": formatted.cluster_id, "data": str(formatted.directory)}, sentence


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
        rows.append((number, _time(each), each.cluster_id, len(_topics(each)), size_text(_size(each))))
    if arguments.json:
        as_json(facts)
    else:
        table(("BACKUP", "TIME", "CLUSTER", "TOPICS", "SIZE"), rows)
    return code


def run_verify(arguments: argparse.Namespace) -> int:
    place = Place(open_store(arguments.place))
    with _progress("read") as progress:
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
