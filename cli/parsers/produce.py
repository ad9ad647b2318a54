"""The options of `produce`."""

from __future__ import annotations

import argparse
import os

from ...client import user_text
from ..common.arguments import Commands, add_cluster, positive, seconds, whole
from ..common.registry_options import add_registry, subject_name
from ..common.templates import separator
from ..common.time_arguments import moment
from . import on_demand


def register(commands: Commands) -> None:
    produce = commands.add_parser(
        "produce",
        help="write the lines of standard input to a topic, each as a record",
        examples="""
            echo hello | barnabas produce greetings
            printf 'ada:ink\\nbob:pens\\n' | barnabas produce orders --key-separator :
            barnabas produce pictures --whole --key cat.jpg --header type=image/jpeg < cat.jpg
            barnabas consume orders --from-beginning --to-end --json | barnabas produce copy --json
            barnabas produce logs --acks 1 --compression zstd --linger-ms 50 < access.log
            echo '{"item": "ink"}' | barnabas produce orders --schema orders-value
        """,
    )
    produce.add_argument("topic", metavar="TOPIC", help="name of the topic")
    produce.after_stray_word = "the records come from standard input: `barnabas produce TOPIC < FILE`"
    what = produce.add_argument_group("input format")
    shape = what.add_mutually_exclusive_group()
    shape.add_argument(
        "--key-separator", type=_filled_separator, metavar="TEXT", help="the text before TEXT is the key; \\t is a tab"
    )
    shape.add_argument("--json", action="store_true", help="each line is a JSON object, as `consume --json` prints it")
    shape.add_argument("--whole", action="store_true", help="the whole input is the value of one record")
    what.add_argument(
        "--encoding",
        type=_encoding,
        metavar="NAME",
        help="of the lines, such as cp1251; `binary` changes no byte (default: UTF-8, UTF-16 or Windows-1252)",
    )
    what.add_argument("--key", type=os.fsencode, metavar="TEXT", help="the key of every record")
    what.add_argument(
        "--header", action="append", default=[], metavar="NAME=VALUE", help="a header of every record; may be repeated"
    )
    what.add_argument(
        "--null", type=os.fsencode, metavar="TEXT", help="write a tombstone (a record without a value) for this value"
    )
    what.add_argument("--time", type=moment, metavar="WHEN", help="the timestamp of every record (default: now)")
    what.add_argument(
        "--partition", type=whole, metavar="N", help="the partition of every record (default: chosen by the key)"
    )
    what.add_argument(
        "--keep-partitions",
        action="store_true",
        help="with --json: write each record to the partition in its JSON object",
    )
    what.add_argument(
        "--partitioner",
        choices=("murmur2_random", "consistent_random"),
        default="murmur2_random",
        help="the hash of keys: that of Kafka's Java client (default), or CRC32 as in librdkafka and confluent-kafka",
    )
    schemas = produce.add_argument_group("schemas of the registry")
    schemas.add_argument(
        "--schema", type=subject_name, metavar="SUBJECT", help="each value is JSON; write it with this subject's schema"
    )
    schemas.add_argument("--schema-version", type=positive, metavar="N", help="of --schema (default: the latest)")
    schemas.add_argument("--key-schema", type=subject_name, metavar="SUBJECT", help="like --schema, for each key")
    how = produce.add_argument_group("delivery")
    how.add_argument(
        "--acks",
        choices=("all", "1", "0"),
        default="all",
        help="replicas that must have the record: all, 1 (the leader) or 0 (default: all)",
    )
    compressions = ("none", "gzip", "snappy", "lz4", "zstd")
    how.add_argument(
        "--compression", choices=compressions, default="none", help="compression of batches (default: none)"
    )
    how.add_argument(
        "--linger-ms",
        type=whole,
        default=5,
        metavar="N",
        help="milliseconds to wait for more records in a batch (default: 5)",
    )
    how.add_argument("--buffer-bytes", type=positive, default=32 << 20, metavar="N", help="default: 33554432")
    how.add_argument(
        "--timeout",
        type=seconds,
        default=30.0,
        metavar="SECONDS",
        help="seconds for the delivery of each record (default: 30)",
    )
    how.add_argument(
        "--places", action="store_true", help="print the partition and offset of each record, one JSON object per line"
    )
    add_cluster(produce)
    add_registry(produce)
    produce.set_defaults(run=on_demand("produce", "run_produce"))


def _filled_separator(text: str) -> bytes:
    if not text:
        raise argparse.ArgumentTypeError("the text is empty")
    return separator(text)


def _encoding(name: str) -> str:
    try:
        if name != user_text.BINARY:
            "\n".encode(name)
    except (LookupError, ValueError):
        raise argparse.ArgumentTypeError(f"{name!r} is not an encoding, such as utf-8, cp1251 or binary") from None
    return name
