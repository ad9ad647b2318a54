"""Converts responses to a form that is equal on equal brokers, stores that form, and compares it field by field.

Fields with their default value are left out. Of ids, ports, times and facts about the machine only their presence is
kept, and of texts nothing. Lists of structures become dictionaries by name, because Kafka returns them in any order.
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import cast

from scene import PREFIX

from barnabas.storage.records.batch import decode_batch, iter_headers
from barnabas.transport.kafka.wire import Schema

Answers = dict[tuple[str, str, int], object]
"""The answer for each API, case and version."""

TEXTS = {"error_message", "batch_index_error_message", "documentation"}
MASKED = {
    *("cluster_id", "topic_id", "member_id", "leader", "producer_id", "session_id", "finalized_features_epoch"),
    *("port", "timestamp", "last_timestamp", "log_append_time_ms", "heartbeat_interval_ms"),
    *("transaction_start_time_ms", "log_dir", "total_bytes", "usable_bytes"),
    *("replica_directory_id", "last_fetch_timestamp", "last_caught_up_timestamp"),
}
MASKED_IN_QUORUM = {"high_watermark", "log_end_offset", "leader_epoch"}  # the metadata logs have other records
NAMES = ("name", "topic", "group_id", "resource_name", "api_key", "transactional_id")


def comparable(value: object, prefix: str) -> object:
    """Convert a response, or a part of it. `prefix` begins the names of its scene; other scenes are left out."""
    match value:
        case Schema():
            blank = type(value)()
            fields = {name: _field(value, name, prefix) for name in value.__struct_fields__ if name not in TEXTS}
            return {
                name: field for name, field in fields.items() if field == "set" or field != _field(blank, name, prefix)
            }
        case [Schema(), *_]:
            return _by_name([cast("dict[str, object]", comparable(element, prefix)) for element in value]) or []
        case list():
            return [comparable(element, prefix) for element in value]
        case bytes():
            return comparable(value.decode("latin-1"), prefix)
        case str():
            return re.sub(r"new\d{3}", "new", value.replace(prefix, ""))
    return value


def _field(structure: Schema, name: str, prefix: str) -> object:
    value = getattr(structure, name)
    if name in MASKED or (name in MASKED_IN_QUORUM and type(structure).__module__.endswith(".describe_quorum")):
        absent = value in (None, "", -1, bytes(16)) or (value == 0 and name != "producer_id")
        return (None if isinstance(value, bytes) else value) if absent else "set"
    if name == "records" and value is not None:
        batches = [bytes(value[start : start + header.size]) for start, header in iter_headers(value)]
        return [
            f"{record.offset} {record.key!r} {record.value!r}" for batch in batches for record in decode_batch(batch)
        ]
    return comparable(value, prefix)


def _by_name(elements: list[dict[str, object]]) -> dict[str, object]:
    found: dict[str, object] = {}
    for element in sorted(elements, key=json.dumps):
        key = next((str(element.pop(name)) for name in NAMES if name in element), "_")
        while key in found:
            key += "'"
        if not key.startswith(PREFIX):
            found[key] = element
    return found


def differences(kafka: object, barnabas: object, path: str = "") -> Iterator[str]:
    """Describe each field that differs. A dash stands for a default value or a missing element."""
    if isinstance(kafka, dict) and isinstance(barnabas, dict):
        for name in kafka | barnabas:
            yield from differences(kafka.get(name, ...), barnabas.get(name, ...), f"{path}/{name}")
    elif kafka != barnabas:
        theirs, ours = ("-" if value is ... else json.dumps(value) for value in (kafka, barnabas))
        yield f"{path or '/'}: Kafka {theirs}, Barnabas {ours}"


def save(answers: Answers, path: Path) -> None:
    """Write one line for each distinct answer of an API, with the cases and versions that got it."""
    lines: dict[tuple[str, str], dict[str, list[int]]] = defaultdict(lambda: defaultdict(list))
    for (api, case, version), answer in answers.items():
        lines[api, json.dumps(answer)][case].append(version)
    rows = ([api, cases, json.loads(answer)] for (api, answer), cases in lines.items())
    path.write_text("".join(json.dumps(row, separators=(",", ":")) + "\n" for row in rows))


def load(path: Path) -> Answers:
    rows = map(json.loads, path.read_text().splitlines())
    return {(api, case, version): answer for api, cases, answer in rows for case in cases for version in cases[case]}
