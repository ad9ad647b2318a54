"""TLS at a listener whose broker is a stand-in."""

import shutil
import socket
import ssl
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from cryptography import x509

from barnabas.actors.messages.produce import Produce
from barnabas.transport.endpoints import host_and_port
from barnabas.transport.kafka.login.principal_rules import PrincipalRules
from barnabas.transport.kafka.login.settings import LoginSettings
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from barnabas.transport.tls_context import TlsSettings, server_contexts
from barnabas.transport.tls_stream import TlsStream
from support.certificates import Authority
from support.kafka_client import Closed, KafkaClient, batch, produce_request
from support.kafka_stand_in import StandIn, opened
from support.limits import allow_descriptors
from support.logins import log_in, over_tls
from support.real_clusters import eventually


def tls(authority, client_auth="none", broker=None, **settings):
    return opened(
        broker, login=LoginSettings(authority.server_contexts(ca=authority.ca, client_auth=client_auth), **settings)
    )


def principal(place, context):
    with over_tls(place.client(), context) as client:
        client.ask(ApiVersionsRequest())
        return [*place.listener.connections.by_route.values()][-1].session.identity.principal


def logged(place, words):
    return eventually(lambda: any(words in line for line in place.log))


def hello(authority):
    """Return the first bytes of a client."""
    outgoing = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        authority.client_context().wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="localhost").do_handshake()
    return outgoing.read()


@pytest.mark.parametrize(
    ("client_auth", "shown", "expected"),
    [
        ("none", True, "User:ANONYMOUS"),
        ("requested", False, "User:ANONYMOUS"),
        ("requested", True, "User:CN=alice,O=Shop"),
        ("required", True, "User:CN=alice,O=Shop"),
    ],
)
def test_a_certificate_gives_the_principal(authority, client_auth, shown, expected):
    with tls(authority, client_auth) as place:
        assert (
            principal(place, authority.client_context(authority.issue("CN=alice,O=Shop") if shown else None))
            == expected
        )


def test_rules_shorten_the_principal_and_refuse_other_certificates(authority):
    with tls(authority, "required", principal_rules=PrincipalRules("RULE:CN=(.*),O=Shop/$1/U")) as place:
        assert principal(place, authority.client_context(authority.issue("CN=alice,O=Shop"))) == "User:ALICE"
        with pytest.raises((Closed, OSError)):
            principal(place, authority.client_context(authority.issue("CN=eve")))
        assert logged(place, "no rule for principals gives a name to the client's certificate, 'CN=eve'")


def test_a_certificate_does_not_replace_the_login_of_sasl(authority):
    context = authority.client_context(authority.issue("CN=alice"))
    with tls(authority, "required", mechanisms=("PLAIN",), users={"bob": "b"}) as place:
        with over_tls(place.client(), context) as client, pytest.raises(Closed):
            client.produce("t", batch(b"x"))
        with over_tls(place.client(), context) as client:
            log_in(client, "PLAIN", "bob", "b")
            assert [*place.listener.connections.by_route.values()][-1].session.identity.principal == "User:bob"


def test_both_sides_learn_why_a_handshake_failed(loop, authority, tmp_path):
    other = Authority(tmp_path, "other")
    with tls(authority, "required") as place:
        for context, alert, cause in (
            (authority.client_context(), "certificate required", "has shown no certificate"),
            (authority.client_context(authority.issue("CN=a", days=-1)), "expired", "certificate has expired"),
            (authority.client_context(other.issue("CN=a")), "unknown ca", "no trusted authority has signed it"),
            (other.client_context(), "verify failed", "the client does not trust the authority"),
        ):
            with pytest.raises(ssl.SSLError, match=alert):
                principal(place, context)
            assert logged(place, cause)
        assert place.listener.state.counters.requests == 0


def test_only_the_enabled_versions_are_accepted(authority):
    context = authority.client_context()
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    with tls(authority) as place:
        assert principal(place, context)
    with opened(login=LoginSettings(authority.server_contexts(versions=("TLSv1.1", "TLSv1.3")))) as place:
        with pytest.raises(ssl.SSLError, match="protocol version"):
            principal(place, context)
        assert logged(place, "offers no version of TLS that this port accepts")


def test_a_client_without_tls_is_told_apart(authority):
    with tls(authority) as place, place.client() as client, place.client() as native:
        client.tell(ApiVersionsRequest())
        native.send(b"\xff" + bytes(8) + b"\x7f")
        assert client.is_closed() and native.is_closed()
        assert logged(place, "the client has no TLS, expected security.protocol=SSL")
        assert logged(place, "a native client is at the wrong port")


def test_a_new_certificate_applies_to_new_connections_and_a_broken_one_to_none(authority):
    def shown():
        with over_tls(place.client(), authority.client_context()) as client:
            return client.socket.getpeercert()["subject"][0][0][1]

    old, new, log = authority.server("CN=old"), authority.server("CN=new"), []
    settings = LoginSettings(server_contexts(TlsSettings(*old), "the port", log.append))
    with opened(login=settings) as place, over_tls(place.client(), authority.client_context()) as early:
        shutil.move(new.certificate, old.certificate)
        assert shown() == shown() == "old"
        Path(old.key).unlink()
        assert shown() == "old"
        shutil.move(new.key, old.key)
        assert shown() == "new"
        assert early.produce("t", batch(b"x")).base_offset == 7
    mismatch, missing, loaded = log
    assert mismatch.startswith("keeps using the old certificates of the port") and "another certificate" in mismatch
    assert "no such file" in missing
    assert loaded == "loaded the new certificates of the port"


def test_requests_without_acks_are_handled_although_the_client_closes_at_once(loop, authority):
    broker = StandIn()
    with tls(authority, broker=broker) as place:
        with over_tls(place.client(), authority.client_context()) as client:
            for _ in range(500):
                client.tell(produce_request("t", batch(bytes(1000)), acks=0))
        for _ in range(500):
            broker.hear_only(Produce)


def test_damaged_bytes_end_only_their_connection(authority):
    with tls(authority) as place, over_tls(place.client(), authority.client_context()) as client:
        with socket.socket(fileno=client.socket.detach()) as bare:
            bare.sendall(b"\x17\x03\x03\x00\x20" + bytes(32))
            assert eventually(lambda: not place.listener.connections.by_route)
        assert principal(place, authority.client_context())
        assert place.listener.state.counters.failed == 0


def test_a_stalled_handshake_counts_as_a_connection_until_its_time_is_over(authority):
    settings = LoginSettings(authority.server_contexts(), login_ms=700)
    with opened(login=settings, manual_clock=True, max_connections=1) as place, place.client() as stalled:
        stalled.send(hello(authority)[:-1])
        with place.client() as second:
            assert second.is_closed()
        place.advance(700)
        assert stalled.is_closed()
        assert logged(place, "the TLS handshake was not complete after 0.7 s")
        assert place.listener.state.counters.refused == 1


@pytest.mark.heavy
def test_two_thousand_stalled_handshakes_do_not_delay_a_client_that_is_logged_in(loop, authority, monkeypatch):
    """All their first messages are there before the request. The test counts the steps of handshakes before its
    response. Afterwards the stalled clients must cost nothing.
    """
    count, steps, at_request, shake_hands = 2000, [], [], TlsStream._shake_hands
    allow_descriptors(2 * count + 500)
    monkeypatch.setattr(TlsStream, "_shake_hands", lambda stream: (steps.append(1), shake_hands(stream)))
    broker, first = StandIn(), hello(authority)
    with (
        tls(authority, broker=broker, mechanisms=("PLAIN",), users={"a": "b"}, login_ms=600_000) as place,
        ExitStack() as stack,
    ):
        client = stack.enter_context(over_tls(KafkaClient(place.listener.address), authority.client_context()))
        log_in(client, "PLAIN", "a", "b")
        stalled = [
            stack.enter_context(socket.create_connection(host_and_port(place.listener.address))) for _ in range(count)
        ]
        assert place.counts("accepted", count + 1)
        write = TlsStream.write
        monkeypatch.setattr(TlsStream, "write", lambda *given: (at_request.append(len(steps)), write(*given)))

        def all_at_once(ctx):
            steps.clear()
            for each in stalled:
                each.sendall(first)
            return client.tell(produce_request("t", batch(b"x")))

        client.hear(place.running.look(all_at_once))
        assert at_request[0] <= 10
        for step in range(count):
            assert eventually(lambda step=step: len(steps) > step)
        assert client.produce("t", batch(b"x")).base_offset == 7
        assert len(steps) == count


def test_the_cause_names_an_authority_for_servers_only_and_the_choice_of_a_wrong_key(authority, tmp_path):
    narrow = Authority(tmp_path, "narrow", [x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.SERVER_AUTH])])
    login = LoginSettings(authority.server_contexts(ca=narrow.ca, client_auth="requested"))
    with opened(login=login) as place:
        for signer, words in ((narrow, "or that of an authority above it"), (authority, "cannot name its authorities")):
            with pytest.raises((OSError, Closed)):
                principal(place, authority.client_context(signer.issue("CN=a")))
            logged(place, words)
