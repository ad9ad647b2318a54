"""The secret files of a secure cluster, and the switch between secure and open. No node runs here."""

import os
import shutil
import ssl
from contextlib import suppress
from datetime import timedelta

import pytest
from msgspec.structs import replace

from barnabas.cluster.config.loading import local, parse
from barnabas.cluster.config.overrides import with_secure
from barnabas.cluster.directory import certificates, securing
from barnabas.cluster.directory.layout import ClusterRefused
from barnabas.cluster.directory.secret_files import SecretFiles
from barnabas.cluster.launch.standalone_node import format_node, formatted_node
from barnabas.cluster.launch.supervisor import prepare

MACHINES = "[cluster]\nsecure = true\n" + "".join(
    f'[[node]]\nid = {n}\naddress = "10.0.0.{n}:7000"\nbroadcast = "10.0.0.{n}:7001"\nkafka = "10.0.0.{n}:9092"\n'
    f'advertised = "broker-{n}.example:9092"\n'
    for n in (1, 2, 3)
)


@pytest.fixture
def config(tmp_path):
    return with_secure(local(1), secure=True).with_data(str(tmp_path / "data"))


@pytest.fixture
def files(tmp_path):
    return SecretFiles(tmp_path / "data")


def contents(files):
    return {path.name: path.read_text() for path in files.directory.iterdir()}


def shake_hands(files, host):
    """Let a strict client check the brokers' certificate, in memory."""
    serving, trusting = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context(cafile=files.authority)
    serving.load_cert_chain(files.server)
    trusting.verify_flags |= ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client, server = trusting.wrap_bio(back, there, server_hostname=host), serving.wrap_bio(there, back, True)
    for side in (client, server):
        with suppress(ssl.SSLWantReadError):
            side.do_handshake()
    client.do_handshake()


def test_only_the_owner_can_read_secrets_and_data_whatever_the_umask(config, files):
    before = os.umask(0)
    try:
        prepare(config)
    finally:
        os.umask(before)
    assert {path.stat().st_mode & 0o777 for path in (files.data, files.directory, files.data / "node-1")} == {0o700}
    modes = {path.name: path.stat().st_mode & 0o777 for path in files.directory.iterdir()}
    assert modes == dict.fromkeys(["admin.password", "ca.key", "ca.pem", "cluster.key", "server.pem"], 0o600)


def test_a_second_start_changes_no_secret(config, files):
    prepare(config)
    before = contents(files)
    prepare(config)
    assert contents(files) == before


def test_the_certificate_follows_the_hosts_with_the_same_authority(config, files):
    prepare(config)
    before = contents(files)
    for host in ("localhost", "127.0.0.1", "::1"):
        shake_hands(files, host)
    with pytest.raises(ssl.SSLCertVerificationError, match="mismatch"):
        shake_hands(files, "kafka.example")
    prepare(replace(config, nodes=(replace(config.nodes[0], advertised="Kafka.example:9092"),)))
    shake_hands(files, "kafka.example")
    assert [name for name, text in contents(files).items() if text != before[name]] == ["server.pem"]


def test_a_certificate_near_its_end_is_renewed(config, files, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(certificates, "SERVER_LIFE", timedelta(days=30))
        prepare(config)
    before = files.server.read_text()
    prepare(config)
    assert files.server.read_text() != before
    shake_hands(files, "localhost")


@pytest.mark.parametrize("name", ["cluster.key", "ca.pem"])
def test_a_damaged_secret_is_named_and_not_replaced(config, files, name):
    prepare(config)
    (files.directory / name).write_text("damaged")
    with pytest.raises(ClusterRefused, match=name):
        prepare(config)
    assert contents(files)[name] == "damaged"


@pytest.mark.parametrize("runtime_file", ["kept", "lost"])
def test_a_secure_cluster_is_opened_only_on_purpose(config, files, runtime_file):
    prepare(config)
    if runtime_file == "lost":
        (files.data / "cluster.json").unlink()
    opened = with_secure(config, secure=False)
    with pytest.raises(ClusterRefused, match="--no-secure"):
        prepare(opened)
    prepare(opened, opening=True)
    assert not prepare(opened).config.cluster.secure


def test_a_start_names_what_a_secure_cluster_lacks(config, monkeypatch):
    with pytest.raises(Exception, match="level 2"):
        prepare(config.with_level(1))
    monkeypatch.setattr(securing, "find_spec", lambda name: None)
    with pytest.raises(ClusterRefused, match="install Barnabas with its extra `secure`"):
        prepare(config)


def test_a_node_of_several_machines_needs_a_copy_of_the_secrets(tmp_path):
    first, second = (parse(MACHINES).with_data(str(tmp_path / name)) for name in "ab")
    files = SecretFiles(tmp_path / "b")
    with pytest.raises(ClusterRefused, match="copy the directory secrets"):
        format_node(second, 2, "id")
    assert not files.data.exists()
    securing.make_secrets(first)
    shutil.copytree(tmp_path / "a/secrets", files.directory, copy_function=shutil.copyfile)
    format_node(second, 2, "id")
    formatted_node(second, 2)
    assert files.cluster_key.read_text() == (tmp_path / "a/secrets/cluster.key").read_text()
    assert files.cluster_key.stat().st_mode & 0o777 == 0o600
    for host in ("10.0.0.3", "broker-2.example"):
        shake_hands(files, host)
    files.cluster_key.unlink()
    with pytest.raises(ClusterRefused, match="copy the directory secrets"):
        formatted_node(second, 2)
