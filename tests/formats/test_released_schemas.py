"""Nodes of a release can read what this version sends and stores, until the cluster level rises."""

import json
from pathlib import Path

import pytest

from barnabas.actors.errors import LATER_ERRORS, ErrorCode
from barnabas.actors.messages.envelope import VERSION
from barnabas.storage.identity import FORMAT_OF_LEVEL
from formats.schemas import breaks, schemas, structs

FILES = {level: Path(__file__).with_name(str(number)) / "schemas.json" for level, number in FORMAT_OF_LEVEL.items()}
RELEASED = {level: json.loads(file.read_text("utf-8")) for level, file in FILES.items() if level == 1 or file.exists()}


@pytest.mark.parametrize("level", RELEASED)
def test_released_messages_and_records_have_only_grown_at_their_end(level: int) -> None:
    assert list(breaks(RELEASED[level]["structs"], schemas()["structs"])) == []


@pytest.mark.parametrize("level", RELEASED)
def test_later_messages_records_and_error_codes_wait_for_a_later_level(level: int) -> None:
    released = RELEASED[level]
    later = {name: kind for name, kind in structs().items() if name not in released["structs"]}
    # A struct without a tag is part of another one. A struct with a tag travels or is stored alone.
    alone = {name: kind for name, kind in later.items() if name != kind.__name__}
    assert [name for name, kind in alone.items() if getattr(kind, "since_level", 1) <= level] == []
    waiting = {code for code, later in LATER_ERRORS.items() if later.since_level > level}
    assert set(ErrorCode) - waiting == set(released["errors"])


def test_the_protocol_keeps_its_name() -> None:
    assert VERSION == "0.2.0"


A, B = ["a", "int"], ["b", "int", "-1"]


@pytest.mark.parametrize(
    ("fields", "harmless"),
    [
        ([A, B, ["c", "str", '""']], True),
        ([["renamed", "int"], B], True),
        ([A, B, ["c", "str"]], False),
        ([A, ["c", "int", "-1"], B], False),
        ([A], False),
        ([["a", "str"], B], False),
        ([A, ["b", "int", "0"]], False),
        ([["b", "int"], ["a", "int", "-1"]], False),
    ],
)
def test_a_change_that_breaks_a_struct_is_found(fields: list[list[str]], harmless: bool) -> None:
    assert (list(breaks({"S": [A, B]}, {"S": fields})) == []) is harmless
