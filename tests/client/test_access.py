"""Access files, and how a client chooses its addresses and keys."""

import json
from random import Random

import pytest

from barnabas.client import Access, Admin
from barnabas.client.access import MAX_FILE_BYTES, chosen_access
from barnabas.transport.zmq_sockets.curve import CurveKeys
from support.limits import at_limit

KEYS = CurveKeys.new(CurveKeys.new().cluster)
ACCESS = Access("127.0.0.1:1,127.0.0.1:2", KEYS, "alice", "a certificate\n")
GOOD = json.loads(ACCESS.as_text())


@pytest.fixture
def path(tmp_path):
    (tmp_path / "alice.access").write_text(ACCESS.as_text())
    return tmp_path / "alice.access"


def test_a_file_is_read_as_it_was_written_and_its_secret_is_not_shown(path):
    assert Access.read(path) == ACCESS
    assert KEYS.secret not in repr(Access.read(path))


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (KEYS.secret, "not JSON in line 1"),
        ("[" * 100_000, "not JSON"),
        (json.dumps([KEYS.secret]), "not a JSON object"),
        ("{}", '"bootstrap" is missing'),
        (json.dumps(GOOD | {"user": [KEYS.secret]}), '"user" is not a string'),
        (json.dumps(GOOD | {"secret_key": KEYS.secret + "x"}), '"secret_key" is not a key'),
        (json.dumps(GOOD | {"cluster_key": "#" * 40}), '"cluster_key" is not a key'),
        (json.dumps(GOOD | {"public_key": KEYS.cluster}), "does not belong"),
        (json.dumps(GOOD | {"bootstrap": KEYS.secret}), '"bootstrap" is not HOST:PORT'),
    ],
    ids=range(9),
)
def test_a_bad_file_is_refused_without_its_content(path, content, problem):
    path.write_text(content)
    with pytest.raises(ValueError, match=problem) as refusal:
        Admin(access=path)
    assert str(path) in str(refusal.value)
    assert KEYS.secret not in str(refusal.value)
    assert refusal.value.__context__ is None


def test_the_content_in_place_of_a_path_is_not_repeated():
    with pytest.raises(ValueError, match="not its content") as refusal:
        Admin(access=ACCESS.as_text())
    assert KEYS.secret not in str(refusal.value)


def test_a_damaged_file_is_read_or_refused(path):
    random, text = Random(1), ACCESS.as_text().encode()
    for _ in range(500):
        at = random.randrange(len(text))
        path.write_bytes(text[:at] + random.randbytes(random.randrange(3)) + text[at + random.randrange(3) :])
        try:
            keys, sentence = Access.read(path).keys, ""
        except ValueError as refusal:
            keys, sentence = None, str(refusal)
        assert keys is not None or sentence.startswith("the access file")
        assert KEYS.secret[:10] not in sentence


@at_limit("access.MAX_FILE_BYTES")
def test_a_file_may_be_large_but_not_larger(path):
    path.write_text(ACCESS.as_text().ljust(MAX_FILE_BYTES))
    assert Access.read(path) == ACCESS
    path.write_text(ACCESS.as_text().ljust(MAX_FILE_BYTES + 1))
    with pytest.raises(ValueError, match="more than"):
        Access.read(path)


def test_arguments_come_before_the_file_and_the_environment(path, monkeypatch):
    monkeypatch.delenv("BARNABAS_ACCESS", raising=False)
    with pytest.raises(ValueError, match="give bootstrap"):
        Admin()
    monkeypatch.setenv("BARNABAS_ACCESS", str(path))
    assert chosen_access(None, None) == ACCESS
    assert chosen_access("host:3", None) == Access("tcp://host:3", KEYS, "alice", ACCESS.authority)
    assert chosen_access(Access("host:3"), None).keys is None
    with pytest.raises(ValueError, match="no such file"):
        chosen_access(None, "missing.access")
