"""Commands at a secure cluster, which release 0.2.0 has stored as an open one."""

import json
import sys
from io import StringIO
from pathlib import Path

import pytest

from barnabas import Cluster
from formats.example import unpack
from support.logins import round_trip
from support.real_clusters import home

STORED = Path(__file__).parents[1] / "formats" / "2"

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def place(tmp_path_factory):
    with home(tmp_path_factory.mktemp("secure")) as made:
        unpack(STORED / "stopped.tar.xz", made)
        try:
            (made.directory / "up.txt").write_text(succeeds(made, "up", "--secure", "--detach"))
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


def test_a_user_hears_which_right_it_lacks(place):
    succeeds(place, "topic", "create", "seen")
    succeeds(place, "user", "create", "ann", "--generate")
    succeeds(place, "acl", "add", "--user", "ann", "--consumer", "--topic", "seen")
    succeeds(place, "access", "export", "ann")
    assert "needs DESCRIBE_CONFIGS" in succeeds(place, "topic", "describe", "seen", "--access", "ann.access")
    for words in (("explain",), ("dashboard", "--snapshot", "of-ann.txt")):
        result = place.barnabas(*words, "--access", "ann.access")
        assert result.code == 1 and "may not DESCRIBE the cluster" in result.err
        succeeds(place, *words, "--access", "admin.access")


def test_no_rule_is_stored_for_a_name_that_nothing_has(place):
    rate = ("--producer-byte-rate", "1000")
    succeeds(place, "quota", "set", "--user", "User:slow", *rate)
    assert "give --default-user" in place.barnabas("quota", "set", "--user", "*", *rate).err
    assert "give --default-client-id" in place.barnabas("quota", "set", "--client-id", "*", *rate).err
    assert [quota["user"] for quota in json.loads(succeeds(place, "quota", "list", "--json"))] == ["slow"]
    assert "--prefixed" in place.barnabas("acl", "add", "--user", "slow", "--producer", "--topic", "logs.*").err


def test_a_cluster_file_is_checked_with_the_switch_that_the_caller_gives(tmp_path):
    """Only a secure cluster has a certificate for this listener."""
    node = '[[node]]\nid = {}\nactors = {}\n[[node.listener]]\nprotocol = "SSL"\n'
    with home(tmp_path) as place:
        file = place.directory / "cluster.toml"
        file.write_text(node.format(1, ["controller", "broker"]))
        Cluster(config=file, secure=True)
        try:
            succeeds(place, "up", "cluster.toml", "--secure", "--detach")
            file.write_text(file.read_text() + node.format(2, ["broker"]))
            assert "broker 2 serves" in succeeds(place, "broker", "add", "cluster.toml")
        finally:
            place.barnabas("down")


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


def test_the_lines_of_up_work_when_they_are_pasted(place):
    printed = (place.directory / "up.txt").read_text()
    program = {"open": lambda path: StringIO(Path(path).read_text())}  # the line for pasting does not close its file
    exec(printed[printed.index("config = {") : printed.index("\n}\n") + 2], program)
    config = program["config"]
    assert config["sasl.password"] not in printed
    round_trip("confluent-kafka", config)
    [port] = json.loads(succeeds(place, "ps", "--json"))[0]["listeners"]
    assert (port["ca_file"], port["user"]) == (config["ssl.ca.location"], config["sasl.username"])
    assert Path(port["password_file"]).read_text().strip() == config["sasl.password"]
    assert f"SASL_SSL://{port['address']}" in succeeds(place, "ps")


def test_run_gives_its_command_the_settings_of_each_listener(place):
    (place.directory / "two.toml").write_text(
        '[cluster]\nsecure = true\n[[node]]\nid = 1\n[[node.listener]]\nname = "mine"\nprotocol = "SSL"\n'
    )
    program = """if True:
        from os import environ
        from confluent_kafka.admin import AdminClient

        def brokers(prefix, *names, **more):
            names += ("bootstrap.servers", "security.protocol", "ssl.ca.location")
            config = {name: environ[prefix + name.upper().replace(".", "_")] for name in names}
            return len(AdminClient(config | more).list_topics(timeout=60).brokers)

        password = open(environ["KAFKA_SASL_PASSWORD_FILE"]).read().strip()
        assert password not in str(environ)
        print(brokers("KAFKA_", "sasl.mechanism", "sasl.username", **{"sasl.password": password}))
        print(brokers("KAFKA_MINE_"))
    """
    assert succeeds(place, "run", "--config", "two.toml", "--", sys.executable, "-c", program) == "1\n1\n"
