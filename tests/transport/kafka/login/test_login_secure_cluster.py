"""Kafka clients at a secure cluster of three nodes, while leaders are killed."""

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier

import pytest

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.cluster.directory.listener_secrets import path_of
from barnabas.cluster.directory.secret_files import SecretFiles
from support.certificates import Authority, TokenIssuer
from support.kafka_client import KafkaClient
from support.logins import LIBRARIES, Credentials
from support.real_clusters import home

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("secure kafka")]

PASSWORD = "password of alice"


@pytest.fixture(scope="module")
def secure(tmp_path_factory):
    directory = tmp_path_factory.mktemp("secure")
    authority, issuer = Authority(directory), TokenIssuer(directory)
    configs = {
        "super.users": "User:alice;User:CN=carol",
        "offsets.topic.num.partitions": 1,
        "sasl.oauthbearer.jwks.endpoint.url": f"file:{issuer.jwks}",
        "sasl.oauthbearer.expected.audience": issuer.AUDIENCE,
        "sasl.oauthbearer.expected.issuer": issuer.ISSUER,
    }
    listeners = [{"protocol": "SSL", "ca": authority.ca, "client_auth": "required"}, {"protocol": "PLAINTEXT"}]
    with Cluster(secure=True, broker_configs=configs, listeners=listeners) as cluster:
        with cluster.admin() as admin:
            admin.create_user("alice", PASSWORD)
        ca = str(SecretFiles(cluster.directory).authority)
        ways = {
            way: Credentials(cluster.kafka, ca, way, "alice", PASSWORD)
            for way in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
        }
        ways["OAUTHBEARER"] = Credentials(cluster.kafka, ca, "OAUTHBEARER", secret=issuer.token())
        ways["certificate"] = Credentials(cluster.bootstrap_servers["SSL"], ca, certificate=authority.issue("CN=carol"))
        yield cluster, ways


@pytest.mark.timeout(120)
@pytest.mark.parametrize("library", LIBRARIES)
def test_a_producer_and_a_group_go_on_after_the_leader_is_killed(secure, library):
    """Each way to log in has its own producer and group. They share a topic, so that one kill hits them all."""
    cluster, ways = secure
    cluster.create_topic(library)
    leader = cluster.leader(library, 0)
    all_have_written = Barrier(len(ways), lambda: cluster.kill(leader), timeout=60)

    def work(way):
        client, group = LIBRARIES[library](ways[way]), f"{library}-{way}"
        client.write(library, [b"0"])
        assert client.read(library, len(ways), group) == [b"0"] * len(ways)
        own = [f"{way} {number}".encode() for number in (1, 2, 3)]
        client.write(library, own, lambda: leader in cluster.alive() and all_have_written.wait())
        assert [value for value in client.read(library, 3 * len(ways), group) if value in own] == own

    try:
        with ThreadPoolExecutor(len(ways)) as pool:
            outcomes = {way: pool.submit(work, way) for way in ways}
        assert {way: outcome.exception() for way, outcome in outcomes.items()} == dict.fromkeys(ways)
    finally:
        cluster.restart(leader)
        cluster.await_isr(library)


def test_a_listener_without_a_login_has_only_the_rights_of_the_anonymous_user(secure):
    cluster, _ = secure
    cluster.create_topic("private")
    with KafkaClient(cluster.bootstrap_servers["PLAINTEXT"]) as client:
        assert client.metadata("private").error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED


def test_a_listener_that_has_lost_its_authority_does_not_start_without_it(tmp_path):
    authority = Authority(tmp_path)
    own, ca = authority.server(), Path(authority.ca).read_text()
    listener = {"protocol": "SSL", "certificate": own.certificate, "key": own.key, "ca": ca, "client_auth": "required"}
    with Cluster(1, data=tmp_path / "data", listeners=[listener]) as cluster:
        directory = cluster.directory
    path_of(directory).unlink()
    with home(tmp_path) as place:
        try:
            result = place.barnabas("up", "--detach", "--data", str(directory))
        finally:
            place.barnabas("down", "--data", str(directory))
    assert result.code and "has lost its `ca`" in result.err
