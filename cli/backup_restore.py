"""`backup restore`."""

import argparse
import shlex

from ..cluster.backup.copier import SCHEMAS
from ..cluster.backup.manifest import BackupError, Manifest
from ..cluster.backup.place import Place
from ..cluster.backup.restore import Backup, restore
from ..cluster.backup.restore_topic import restore_topic
from ..cluster.backup.store import open_store
from ..cluster.config.overrides import with_registry, with_secure
from ..cluster.config.settings import ClusterConfig
from ..cluster.node.registry_libraries import missing_libraries
from .backup import in_words, progress_of, topics_of
from .common.arguments import WrongUsage, access_of, given_data
from .common.cluster_options import named_config
from .common.ending_signals import interrupt_on_ending_signals
from .common.output import as_json, counted, say


def run_restore(arguments: argparse.Namespace) -> int:
    _check_restore_options(arguments)
    interrupt_on_ending_signals()
    place = Place(open_store(arguments.place))
    backup = Backup(place, place.manifest(arguments.backup), arguments.keep_old)
    topics = [topic for topic in topics_of(backup.manifest) if arguments.topic in (None, topic.name)]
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
        with progress_of("restored") as progress:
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
    with progress_of("restored") as progress:
        formatted = restore(backup, _new_config(manifest, arguments), arguments.id, progress)
    start = ["up"] if arguments.id is None else ["node", arguments.config, "--id", str(arguments.id)]
    command = shlex.join(["barnabas", *start, "--data", formatted.config.cluster.data])
    sentence = f"restored {in_words(manifest)}\nstart it with: {command}"
    return {"cluster_id": formatted.cluster_id, "data": str(formatted.directory)}, sentence
