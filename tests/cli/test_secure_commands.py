"""Commands at a secure cluster, which release 0.2.0 has stored as an open one."""

import json
import sys
from pathlib import Path

import pytest

from formats.example import unpack
from support.real_clusters import home

STORED = Path(__file__).parents[1] / "formats" / "2"

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    with home(tmp_path_factory.mktemp("secure")) as made:
        unpack(STORED / "stopped.tar.xz", made)
        try:
            assert "admin.password" in succeeds(made, "up", "--secure", "--detach")
            succeeds(made, "access", "export", "admin")
            yield made
        finally:
            made.barnabas("down")


def succeeds(place, *words, given=""):
    result = place.barnabas(*words, given=given)
    assert result.code == 0, result
    return result.out


def test_the_stored_topics_are_there(place):
    listed = succeeds(place, "topic", "list", "--access", "admin.access").split()
    assert set(json.loads((STORED / "expected.json").read_text())["stopped"]["topics"]) <= set(listed)


def test_commands_use_the_key_in_the_data_directory(place):
    succeeds(place, "topic", "create", "fresh")
    succeeds(place, "produce", "fresh", given="hello\n")
    succeeds(place, "trace", "fresh")
    succeeds(place, "ps")
    succeeds(place, "dashboard", "--snapshot", "screen.txt")
    assert "fresh" in (place.directory / "screen.txt").read_text()
    assert "broker 4 serves" in succeeds(place, "broker", "add")
    succeeds(place, "chaos", "continue", "controller")


def test_an_address_alone_is_refused_with_the_remedy(place):
    bootstrap = json.loads((place.directory / "admin.access").read_text())["bootstrap"]
    for words in (("topic", "list"), ("produce", "t"), ("consume", "t")):
        result = place.barnabas(*words, "--bootstrap", bootstrap, given="hello\n", timeout=20)
        assert result.code == 1
        assert "barnabas access export" in result.err


def test_run_gives_its_command_an_access_file(place):
    program = "import barnabas\nwith barnabas.Admin() as admin: print(admin.list_topics())"
    out = succeeds(place, "run", "--secure", "--brokers", 1, "--topic", "t", "--", sys.executable, "-c", program)
    assert out == "['t']\n"


def test_a_later_start_is_secure_unless_it_is_told_otherwise(place):
    succeeds(place, "down")
    assert "--no-secure" in place.barnabas("up", "three-brokers", "--data", "barnabas-data", "--detach").err
    assert "secure" in succeeds(place, "up", "--detach")
    succeeds(place, "topic", "list", "--access", "admin.access")
