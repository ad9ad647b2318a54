"""Parses partitions on the command line: `orders:0`, `orders:0=1,2,3`, or a file in the format of Kafka's tools."""

import re

from ...client.user_text import NotText, read_user_file
from .arguments import WrongUsage

Place = tuple[str, int]


_PLACE = re.compile(r"(?P<topic>[A-Za-z0-9._-]+)[:/-](?P<index>[0-9]{1,9})")


def place(text: str) -> Place:
    """Parse `TOPIC:PARTITION`. A slash or a dash (`orders-0`, as in events and directories) also works. Raises
    WrongUsage.
    """
    found = _PLACE.fullmatch(text)
    if found is None:
        raise WrongUsage(f"`{text}` is not a partition, expected TOPIC:PARTITION such as orders:0")
    return found["topic"], int(found["index"])


def target(text: str) -> tuple[Place, tuple[int, ...]]:
    """Parse `TOPIC:PARTITION=BROKER,BROKER,...`. The first broker is the preferred leader. Raises WrongUsage."""
    where, equals, brokers = text.partition("=")
    words = brokers.split(",")
    if not equals or not all(word.isascii() and word.isdecimal() for word in words):
        raise WrongUsage(f"`{text}` is not a target, expected TOPIC:PARTITION=BROKER,BROKER,... such as orders:0=1,2,3")
    return place(where), tuple(map(int, words))


def targets_in(path: str) -> dict[Place, tuple[int, ...]]:
    """Read the plan in a file. Raises WrongUsage."""
    import msgspec

    class Line(msgspec.Struct):
        topic: str
        partition: int
        replicas: list[int]

    class File(msgspec.Struct):
        partitions: list[Line]
        version: int = 1

    try:
        plan = msgspec.json.decode(read_user_file(path), type=File)
    except OSError as error:
        raise WrongUsage(f"{path}: {(error.strerror or 'unreadable').lower()}, expected a plan in JSON") from None
    except (msgspec.MsgspecError, NotText) as error:
        raise WrongUsage(f"{path} is not a plan ({error}): `reassign plan --json` prints one") from None
    return {(line.topic, line.partition): tuple(line.replicas) for line in plan.partitions}


def as_file(plan: dict[Place, tuple[int, ...]]) -> dict[str, object]:
    """Return the plan in the format of the file."""
    return {
        "version": 1,
        "partitions": [
            {"topic": topic, "partition": index, "replicas": list(replicas)}
            for (topic, index), replicas in sorted(plan.items())
        ],
    }


def name(of: Place) -> str:
    """Return the name of a partition as in events: `orders-0`."""
    return f"{of[0]}-{of[1]}"
