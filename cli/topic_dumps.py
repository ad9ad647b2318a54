"""`topic dump` and `topic load`."""

import argparse
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import BinaryIO

from ..cluster.dumps.loading import load
from ..cluster.dumps.writing import DumpWriter
from .common.arguments import access_of
from .common.configs import given
from .common.ending_signals import interrupt_on_ending_signals
from .common.output import counted, say
from .common.registry_options import registry_if_any, registry_of


def run_dump(arguments: argparse.Namespace) -> int:
    interrupt_on_ending_signals()
    writer = DumpWriter(access_of(arguments), registry_if_any(arguments), arguments.topic, say)
    with _output(arguments.file) as out:
        out.writelines(line + b"\n" for line in writer.lines())
        out.flush()
    print(f"dumped {counted(writer.records, 'record')} of {arguments.topic}", file=sys.stderr)
    return 0


@contextmanager
def _output(name: str) -> Iterator[BinaryIO]:
    """A file gets its content at once, so a failure leaves neither half a dump nor a damaged earlier one."""
    path = Path(name)
    if name == "-":
        yield sys.stdout.buffer
    elif path.is_symlink() or (path.exists() and not path.is_file()):  # such as /dev/stdout, or a named pipe
        with path.open("wb") as file:
            yield file
    else:
        partial_file = path.with_name(f".{path.name[:40]}.{os.getpid()}.partial")
        try:
            with partial_file.open("wb") as file:
                if path.exists():
                    partial_file.chmod(path.stat().st_mode)
                yield file
                os.fsync(file.fileno())
            partial_file.replace(path)
        except OSError as error:
            error.filename = name
            raise
        finally:
            partial_file.unlink(missing_ok=True)


def run_load(arguments: argparse.Namespace) -> int:
    interrupt_on_ending_signals()
    configs = given(arguments.config)
    try:
        loaded = load(
            access_of(arguments),
            partial(registry_of, arguments),
            "/dev/stdin" if arguments.file == "-" else arguments.file,
            arguments.topic,
            append=arguments.append,
            replication=arguments.replication,
            configs=configs,
        )
    except KeyboardInterrupt:
        say("the load was stopped, so the topic may have only a part of the records")
        raise
    schemas = f" and {counted(loaded.schemas, 'schema')}" if loaded.schemas else ""
    print(f"loaded {counted(loaded.records, 'record')}{schemas} into {loaded.topic}")
    if loaded.kept_for_ever:
        say(f"records are older than the retention, so {loaded.topic} has retention.ms=-1; --config sets another one")
    return 0
