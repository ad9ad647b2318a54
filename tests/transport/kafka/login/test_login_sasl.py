"""Logins with SASL, at a listener whose broker is a stand-in."""

import json
import shutil
import threading
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import jwt
import pytest

from barnabas.actors.errors import ErrorCode
from barnabas.actors.messages.consume import Consume
from barnabas.actors.messages.produce import Produce
from barnabas.actors.messages.security import Scram
from barnabas.actors.metadata.records import UserChanged, UserDeleted
from barnabas.actors.metadata.scram_keys import credential_of_password
from barnabas.transport import passwords
from barnabas.transport.changing_files import Reloaded
from barnabas.transport.kafka.api_keys import APIS
from barnabas.transport.kafka.codec import Header, write_request
from barnabas.transport.kafka.login.bearer import TokenCheck, signing_keys
from barnabas.transport.kafka.login.settings import STRANGERS_BYTES, LoginSettings
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from barnabas.transport.kafka.messages.sasl_authenticate import SaslAuthenticateRequest
from barnabas.transport.kafka.messages.sasl_handshake import SaslHandshakeRequest
from barnabas.transport.kafka.supported_apis import served_versions
from barnabas.transport.passwords import false_credential
from support.certificates import TokenIssuer
from support.kafka_client import Closed, batch, produce_request
from support.kafka_stand_in import StandIn, fetch_request, opened
from support.limits import at_limit
from support.logins import log_in, over_tls, scram_final
from support.real_clusters import eventually

MECHANISMS = ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
PASSWORD = "hunter2"
KEYS = [credential_of_password(scram, PASSWORD.encode(), b"salt" * 5, 4100) for scram in Scram]
USERS = [UserChanged("alice", 1, KEYS), UserChanged("a,b=c", 2, KEYS), UserChanged("only512", 3, KEYS[1:])]
FAILED = ErrorCode.SASL_AUTHENTICATION_FAILED


@contextmanager
def sasl(broker=None, manual_clock=False, **settings):
    broker = broker or StandIn()
    broker.image.level = 2
    broker.image.apply(USERS, broker.image.end)
    defaults = {"mechanisms": MECHANISMS, "users": {"bob": PASSWORD}, "failure_delay_ms": 0}
    with opened(broker, login=LoginSettings(**defaults | settings), manual_clock=manual_clock) as place:
        yield place
        assert place.listener.state.counters.failed == 0
        assert PASSWORD not in " ".join(place.log)


def change(place, *records):
    image = place.listener.state.view.image
    place.running.look(lambda ctx: image.apply(list(records), image.end))


def principals(place):
    return [each.session.identity.principal for each in place.listener.connections.by_route.values()]


def writes(client):
    return client.produce("t", batch(b"x")).base_offset == 7


def produced(broker):
    return sum(isinstance(message, Produce) for _, message in broker.heard.queue)


def logged(place, words):
    return any(words in line for line in place.log)


def frames(*requests):
    """Return the bytes of requests in the newest versions."""
    apis = {f"{api.name}Request": api for api in APIS.values()}
    headers = [(apis[type(request).__name__], request) for request in requests]
    return b"".join(b"".join(write_request(Header(api, api.newest, 1, "test"), request)) for api, request in headers)


def plain(user, password):
    return SaslHandshakeRequest("PLAIN"), SaslAuthenticateRequest(f"\0{user}\0{password}".encode())


# --- Passwords


@pytest.mark.parametrize("version", [0, 1])
@pytest.mark.parametrize(("mechanism", "user"), [*((each, "a,b=c") for each in MECHANISMS), ("PLAIN", "bob")])
def test_a_login_gives_the_connection_its_principal(mechanism, user, version):
    with sasl() as place, place.client() as client:
        assert log_in(client, mechanism, user, PASSWORD, version).error_code == 0
        assert writes(client)
        assert principals(place) == [f"User:{user}"]


def test_a_token_without_a_header_may_be_shorter_than_a_request():
    with sasl(users={"a": "b"}) as place, place.client() as client:
        log_in(client, "PLAIN", "a", "b", version=0)
        assert writes(client)


@pytest.mark.parametrize(
    ("mechanism", "user", "password", "cause"),
    [
        ("PLAIN", "alice", PASSWORD + "x", "the password is wrong"),
        ("PLAIN", "bob", PASSWORD + "x", "the password of this static user is wrong"),
        ("PLAIN", "nobody", PASSWORD, "there is no such user"),
        ("SCRAM-SHA-512", "alice", "x", "the password is wrong"),
        ("SCRAM-SHA-256", "nobody", PASSWORD, "there is no such user"),
        ("SCRAM-SHA-256", "only512", PASSWORD, "the user has no password for this mechanism"),
        ("SCRAM-SHA-256", "bob", PASSWORD, "a static user can use only PLAIN"),
    ],
)
def test_only_the_operator_learns_why_a_login_failed(mechanism, user, password, cause):
    with sasl() as place, place.client() as client, place.client() as old:
        response = log_in(client, mechanism, user, password)
        assert (response.error_code, response.error_message) == (
            FAILED,
            "Authentication failed: Invalid username or password",
        )
        assert client.is_closed()
        assert logged(place, f"login of User:{user} at 127.0.0.1: PLAINTEXT: {mechanism}: {cause}")
        with pytest.raises(Closed):
            log_in(old, mechanism, user, password, version=0)


def test_an_unknown_user_gets_a_challenge_like_a_real_one():
    def salt_and_iterations(user):
        with place.client() as client:
            client.ask(SaslHandshakeRequest("SCRAM-SHA-256"))
            return client.ask(SaslAuthenticateRequest(f"n,,n={user},r=x".encode())).auth_bytes.split(b",")[1:]

    with sasl() as place:
        real, false, again, other = map(salt_and_iterations, ("alice", "nobody", "nobody", "another"))
    assert false == again != other
    assert (len(false[0]), false[1]) == (len(real[0]), real[1])


def test_a_user_cannot_compute_a_false_salt_and_all_nodes_give_the_same():
    def salt(*users):
        return false_credential("nobody", Scram.SHA_256, {user.name: user for user in users}, "public id").salt

    other = [credential_of_password(Scram.SHA_256, b"other", b"salt" * 5, 4100)]
    assert salt(UserChanged("alice", 1, KEYS)) != salt(UserChanged("alice", 1, other))
    later = UserChanged("later", 9, [credential_of_password(Scram.SHA_256, b"x", b"short", 4096)])
    assert salt(*USERS) == salt(later, *USERS), "a snapshot changes the order of the users"


def test_scram_accepts_a_repeated_nonce_but_no_replay():
    with sasl() as place, place.client() as client, place.client() as thief:
        for each in (thief, client):
            each.ask(SaslHandshakeRequest("SCRAM-SHA-256"))
            challenge = each.ask(SaslAuthenticateRequest(b"n,,n=alice,r=abc")).auth_bytes
        final, answer = scram_final("SCRAM-SHA-256", "n=alice,r=abc", challenge, PASSWORD, nonce_prefix="abc")
        assert client.ask(SaslAuthenticateRequest(final)).auth_bytes == answer
        assert thief.ask(SaslAuthenticateRequest(final)).error_code == FAILED


def test_the_answer_to_a_failed_login_waits_for_the_delay():
    with sasl(failure_delay_ms=3_600_000) as place, place.client() as client:
        client.send(frames(*plain("alice", "x")))
        assert eventually(lambda: logged(place, "the password is wrong"))
        place.turn()
        assert place.listener.state.counters.responses == 1


def test_others_are_served_while_a_password_is_checked_and_a_client_that_leaves_costs_no_check(monkeypatch):
    go_on, checked = threading.Event(), []
    monkeypatch.setattr(passwords, "password_fits", lambda _, password: checked.append(password) or go_on.wait(20))
    with sasl() as place, place.client() as first, place.client() as other:
        first.send(frames(*plain("alice", "first")))
        assert eventually(lambda: checked)
        with place.client() as gone:
            gone.send(frames(*plain("alice", "gone")))
            assert eventually(lambda: place.listener.state.counters.requests == 4)
        assert eventually(lambda: len(principals(place)) == 2)
        log_in(other, "PLAIN", "bob", PASSWORD)
        assert writes(other)
        change(place, UserDeleted("alice"))
        go_on.set()
        first.frame()
        assert b"Invalid username" in first.frame(), "the user was deleted during the check"
        log_in(other, "PLAIN", "only512", "last")
    assert checked == [b"first", b"last"]


# --- Before the login


def test_a_stranger_may_send_only_three_requests():
    broker = StandIn()
    with sasl(broker) as place:
        for key, versions in served_versions(2).items():
            if APIS[key].name not in ("ApiVersions", "SaslHandshake", "SaslAuthenticate"):
                with place.client() as client:
                    client.send((20).to_bytes(4) + key.to_bytes(2) + versions[0].to_bytes(2) + bytes(16))
                    assert client.is_closed()
        assert place.listener.state.counters.requests == 0
        assert logged(place, "sent Produce without a login, expected security.protocol=SASL_PLAINTEXT with PLAIN or")
        with place.client() as client:
            assert client.ask(ApiVersionsRequest()).error_code == 0


@pytest.mark.parametrize(
    ("before", "passes"),
    [
        ((), False),
        ((SaslHandshakeRequest("PLAIN"),), False),
        ((SaslHandshakeRequest("GSSAPI"), *plain("bob", PASSWORD)), False),
        (plain("bob", PASSWORD)[1:], False),
        (plain("alice", "x"), False),
        ((*plain("bob", "x"), *plain("bob", PASSWORD)), False),
        ((SaslHandshakeRequest("SCRAM-SHA-256"), SaslAuthenticateRequest(b"n,,n=alice,r=x")), False),
        (plain("alice", PASSWORD), True),
    ],
)
def test_a_request_that_is_sent_ahead_is_handled_only_after_a_good_login(before, passes):
    broker = StandIn()
    with sasl(broker) as place, place.client() as client:
        client.send(frames(*before, *[produce_request("t", batch(b"x"))] * 2))
        answers = 0
        with pytest.raises(Closed) if not passes else ExitStack():
            while answers < len(before) + 2:
                answers += bool(client.frame())
        place.turn()
        assert produced(broker) == (2 if passes else 0)


def test_an_unknown_mechanism_is_answered_with_the_known_ones():
    with sasl() as place, place.client() as client:
        response = client.ask(SaslHandshakeRequest("GSSAPI"))
        assert (response.error_code, response.mechanisms) == (ErrorCode.UNSUPPORTED_SASL_MECHANISM, list(MECHANISMS))
        assert client.is_closed()
        assert logged(place, "asks for the mechanism 'GSSAPI'")


def test_a_login_at_an_open_listener_is_reported():
    with opened() as place, place.client() as client:
        assert client.ask(SaslHandshakeRequest("PLAIN")).error_code == ErrorCode.ILLEGAL_SASL_STATE
        assert logged(place, "wants to log in with SASL, expected security.protocol=PLAINTEXT")


def test_a_client_with_tls_is_told_apart(authority):
    for listener, protocol in ((opened(), "PLAINTEXT"), (sasl(), "SASL_PLAINTEXT")):
        with listener as place, place.client() as client:
            with pytest.raises(OSError, match=r"EOF|reset"):
                over_tls(client, authority.client_context())
            assert logged(
                place,
                f"the client uses TLS, expected security.protocol={protocol}",
            )


@at_limit("LoginSettings.request_bytes")
def test_requests_are_small_until_the_login():
    most = LoginSettings().request_bytes
    with sasl() as place, place.client() as client, place.client() as greedy:
        client.send(most.to_bytes(4) + frames(ApiVersionsRequest())[4:].ljust(most, b"\0"))
        assert client.frame()
        greedy.send((most + 1).to_bytes(4))
        assert greedy.is_closed()
        assert logged(place, f"sasl.server.max.receive.size is {most}")
        log_in(client, "PLAIN", "bob", PASSWORD)
        assert client.produce("t", batch(bytes(2 * most))).base_offset == 7


@at_limit("settings.STRANGERS_BYTES")
def test_strangers_cannot_take_the_memory_of_known_clients():
    most = LoginSettings().request_bytes
    with sasl(login_ms=60_000) as place, place.client() as client:
        budget = place.listener.logins.budget
        with ExitStack() as stack:
            for _ in range(STRANGERS_BYTES // most + 10):
                stack.enter_context(place.client()).send(most.to_bytes(4) + b"x")
            assert eventually(lambda: len(budget.starved) == 9)
            assert (budget.buffered, place.listener.state.budget.buffered) == (STRANGERS_BYTES + most, 0)
            log_in(client, "PLAIN", "bob", PASSWORD)
            assert client.produce("t", batch(bytes(2 * most))).base_offset == 7
        assert eventually(lambda: budget.buffered == 0 == place.listener.state.budget.buffered and not budget.starved)


@at_limit("LoginSettings.login_ms")
def test_a_client_that_does_not_log_in_loses_its_connection():
    with sasl(manual_clock=True, login_ms=1000) as place, place.client() as known:
        log_in(known, "PLAIN", "bob", PASSWORD)
        with place.client() as stranger:
            stranger.ask(ApiVersionsRequest())
            place.advance(1000)
            assert stranger.is_closed()
        assert logged(place, "has not logged in within 1 s")
        assert writes(known)


# --- After the login


@pytest.mark.parametrize("again", [[], [UserChanged("alice", 99, KEYS)]], ids=["deleted", "created again"])
def test_the_connections_of_a_deleted_user_end(again):
    broker = StandIn(lambda message: None)
    with sasl(broker) as place, place.client() as idle, place.client() as polling, place.client() as other:
        log_in(idle, "PLAIN", "alice", PASSWORD)
        log_in(polling, "SCRAM-SHA-512", "alice", PASSWORD)
        log_in(other, "PLAIN", "only512", PASSWORD)
        polling.send(frames(fetch_request(), produce_request("t", batch(b"x"))))
        broker.hear_only(Consume)
        change(place, UserDeleted("alice"), *again, UserChanged("only512", 3, KEYS[:1]))
        assert idle.is_closed() and polling.is_closed()
        assert other.ask(ApiVersionsRequest()).error_code == 0, "a new password ends no connection"
        assert logged(place, "User:alice at 127.0.0.1: PLAINTEXT: the user was deleted")
        assert eventually(lambda: principals(place) == ["User:only512"])
        assert not produced(broker)
        assert list(place.listener.logins.of_users) == [("only512", 3)]


def test_a_session_ends_unless_the_client_logs_in_again():
    with sasl(manual_clock=True, reauth_ms=60_000) as place, place.client() as client, place.client() as lazy:
        for each in (client, lazy):
            assert log_in(each, "SCRAM-SHA-256", "alice", PASSWORD).session_lifetime_ms == 60_000
        place.advance(61_000)
        assert log_in(client, "SCRAM-SHA-256", "alice", PASSWORD).error_code == 0
        assert writes(client)
        with pytest.raises(Closed):
            writes(lazy)
        assert logged(place, "the session has expired")


def test_a_second_login_cannot_change_the_user_or_the_mechanism():
    with sasl() as place, place.client() as first, place.client() as second:
        for client in (first, second):
            assert log_in(client, "PLAIN", "bob", PASSWORD).session_lifetime_ms == 0
        assert log_in(first, "PLAIN", "alice", PASSWORD).error_code == FAILED
        assert second.ask(SaslHandshakeRequest("SCRAM-SHA-256")).error_code == ErrorCode.ILLEGAL_SASL_STATE
        assert first.is_closed() and second.is_closed()


# --- Tokens


def bearer(issuer):
    keys = Reloaded("keys", [issuer.jwks], lambda: signing_keys(Path(issuer.jwks).read_text(), "F"), print)
    return sasl(mechanisms=("OAUTHBEARER",), tokens=TokenCheck(keys, (issuer.AUDIENCE,), issuer.ISSUER, 30, "sub"))


def test_a_token_gives_the_principal_and_the_end_of_the_session(tmp_path):
    issuer = TokenIssuer(tmp_path)
    with bearer(issuer) as place, place.client() as client:
        assert 3_000_000 < log_in(client, "OAUTHBEARER", "", issuer.token("eve")).session_lifetime_ms <= 3_600_000
        assert writes(client)
        assert principals(place) == ["User:eve"]


def test_a_bad_token_is_refused_with_its_cause(tmp_path):
    issuer, other, now = TokenIssuer(tmp_path), TokenIssuer(tmp_path, "two"), int(time.time())
    claims = jwt.decode(issuer.token(), options={"verify_signature": False})
    causes = {
        issuer.token(exp=now - 60): "has expired",
        issuer.token(nbf=now + 600): "not valid yet",
        issuer.token(iat=None): "no claim `iat`",
        issuer.token(exp=str(now + 600)): "must be numbers",
        issuer.token(exp=None): "no claim `exp`",
        issuer.token(exp=10**400): "not a valid JWT",
        issuer.token(sub=None): "no claim `sub`",
        issuer.token(sub=""): "`sub` or `exp`",
        issuer.token(aud="other"): "another audience than kafka",
        issuer.token(iss="other"): "another issuer",
        other.token(): "no key in the JWKS file",
        other.token(key_id="one"): "signature of the token is wrong",
        jwt.encode(claims, None, "none"): "not signed",
        jwt.encode(claims, "k" * 32, "HS256", {"kid": "one"}): "no key in the JWKS file",
        "a.b.c": "not a valid JWT",
    }
    with bearer(issuer) as place:
        for token, cause in causes.items():
            with place.client() as client:
                response = log_in(client, "OAUTHBEARER", "", token)
                assert response.error_code == FAILED and cause in response.error_message
                assert logged(place, cause) and not logged(place, token)


def test_new_keys_apply_without_a_restart_and_a_broken_file_changes_nothing(tmp_path):
    def accepted(token):
        with place.client() as client:
            return log_in(client, "OAUTHBEARER", "", token).error_code == 0

    old, new = TokenIssuer(tmp_path), TokenIssuer(tmp_path, "two")
    with bearer(old) as place:
        for broken in ("{", "[]", json.dumps({"keys": [{"kty": "oct", "k": "AAAA"}]})):
            Path(old.jwks).write_text(broken)
            assert accepted(old.token())
        shutil.move(new.jwks, old.jwks)
        assert accepted(new.token()) and not accepted(old.token())
