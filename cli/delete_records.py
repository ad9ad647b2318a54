"""`delete-records TOPIC PARTITION:OFFSET...`: delete the oldest records of a topic."""

import argparse
import re

from .common.arguments import WrongUsage, admin_of
from .common.output import as_json

_PLACE = re.compile(r"(\d{1,9}):(-1|end|\d{1,18})", re.ASCII)


def run_delete_records(arguments: argparse.Namespace) -> int:
    offsets: dict[int, int | None] = {}
    for place in arguments.places:
        match = _PLACE.fullmatch(place)
        if match is None:
            raise WrongUsage(f"`{place}` is not PARTITION:OFFSET, as in 0:1000, or 0:end for all records")
        partition = int(match[1])
        if partition in offsets:
            raise WrongUsage(f"partition {partition} is named twice")
        offsets[partition] = None if match[2] in ("-1", "end") else int(match[2])
    with admin_of(arguments) as admin:
        starts = admin.delete_records(arguments.topic, offsets, timeout=arguments.timeout)
    if arguments.json:
        as_json({"topic": arguments.topic, "begins": {str(partition): start for partition, start in starts.items()}})
    else:
        for partition, start in starts.items():
            print(f"{arguments.topic}-{partition} now begins at offset {start}")
    return 0
