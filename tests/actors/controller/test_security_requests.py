"""The controller's decisions about users, ACLs and quotas, and their place in snapshots."""

import base64
import hmac
from itertools import count

import pytest
from msgspec.structs import replace

from barnabas.actors.controller import security
from barnabas.actors.controller.records_to_events import events_of_records
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Incarnation
from barnabas.actors.messages.acls import AclFilter, Operation, Pattern
from barnabas.actors.messages.security import (
    AlterQuota,
    AlterUser,
    CreateAcls,
    DeleteAcls,
    DeleteUser,
    ListUsers,
    QuotaEntity,
    Scram,
)
from barnabas.actors.metadata.authorizer import AUTHORIZER, STANDARD_AUTHORIZER, Identity
from barnabas.actors.metadata.image import MetadataImage
from barnabas.actors.metadata.records import AclsChanged, LevelRaised, QuotaChanged, UserChanged
from barnabas.actors.metadata.scram_keys import credential_of_password
from barnabas.client import acls_for
from support.administered import Administered
from support.limits import at_limit

CREDENTIAL = credential_of_password(Scram.SHA_256, b"pencil", b"salt", 4096)
[READ] = acls_for("ann", "read", topic="orders")
KEY = "k" * 40
NUMBERS = count(1)


@pytest.fixture
def cluster():
    cluster = Administered()
    cluster.image.static_configs = {AUTHORIZER: STANDARD_AUTHORIZER}
    cluster.image.apply([LevelRaised(2)], cluster.image.end)
    return cluster


def ask(cluster, kind, *arguments, **options):
    return cluster.ask(kind(next(NUMBERS), Incarnation(1), *arguments, **options))


def test_the_keys_of_scram_are_those_of_the_example_in_rfc_7677():
    salt, nonce = "W22ZaJ0SNY7soEsUEjb6gQ==", "rOprNGfwEbeRWgbNEkqO"
    both = nonce + "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
    credential = credential_of_password(Scram.SHA_256, b"pencil", base64.b64decode(salt), 4096)
    said = f"n=user,r={nonce},r={both},s={salt},i=4096,c=biws,r={both}".encode()
    signature = base64.b64encode(hmac.digest(credential.server_key, said, "sha256"))
    assert signature == b"6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="


def test_a_user_keeps_its_creation_through_changes_but_not_through_a_deletion(cluster):
    users = cluster.image.security.users
    assert ask(cluster, AlterUser, "ann", [CREDENTIAL], exists=False).error is ErrorCode.NONE
    created = users["ann"].created
    assert ask(cluster, AlterUser, "ann", [CREDENTIAL], exists=False).error is ErrorCode.DUPLICATE_RESOURCE
    ask(cluster, AlterUser, "ann", key=KEY)
    assert (users["ann"].created, cluster.image.security.keys) == (created, {KEY: "ann"})
    assert ask(cluster, AlterUser, "bob", key=KEY).error is ErrorCode.UNACCEPTABLE_CREDENTIAL
    ask(cluster, DeleteUser, "ann")
    assert not users and not cluster.image.security.keys
    ask(cluster, AlterUser, "ann", [CREDENTIAL])
    assert users["ann"].created > created
    ask(cluster, AlterUser, "ann", deleted=[Scram.SHA_256])
    assert not users


@pytest.mark.parametrize(
    ("kind", "arguments", "error"),
    [
        *((AlterUser, (name, [CREDENTIAL]), "UNACCEPTABLE_CREDENTIAL") for name in ("", "*", "ANONYMOUS", "a\nb")),
        (AlterUser, ("ann", [replace(CREDENTIAL, iterations=4095)]), "UNACCEPTABLE_CREDENTIAL"),
        (AlterUser, ("ann", [replace(CREDENTIAL, stored_key=b"")]), "UNACCEPTABLE_CREDENTIAL"),
        (AlterUser, ("ann", [], [Scram.SHA_512]), "RESOURCE_NOT_FOUND"),
        (AlterUser, ("ann", [], [], "short"), "UNACCEPTABLE_CREDENTIAL"),
        (DeleteUser, ("ann",), "RESOURCE_NOT_FOUND"),
        *(
            (CreateAcls, ([READ, replace(READ, **wrong)],), "INVALID_REQUEST")
            for wrong in ({"name": ""}, {"principal": "ann"}, {"pattern": Pattern.MATCH}, {"operation": Operation.ANY})
        ),
        (AlterQuota, (QuotaEntity(), {"producer_byte_rate": 1.0}), "INVALID_REQUEST"),
        (AlterQuota, (QuotaEntity("ann"), {"speed": 1.0}), "INVALID_REQUEST"),
        *(
            (AlterQuota, (QuotaEntity("ann"), {"producer_byte_rate": rate}), "INVALID_REQUEST")
            for rate in (0.0, 1.5, float("nan"), float("inf"))
        ),
    ],
)
def test_a_wrong_request_changes_nothing(cluster, kind, arguments, error):
    assert ask(cluster, kind, *arguments).error.name == error
    assert cluster.image.security.as_records() == []


def test_nothing_is_stored_below_its_level_and_no_acl_without_an_authorizer():
    cluster = Administered()
    assert ask(cluster, AlterUser, "ann", [CREDENTIAL]).error is ErrorCode.UNSUPPORTED_VERSION
    assert ask(cluster, CreateAcls, [READ]).error is ErrorCode.SECURITY_DISABLED


def test_a_repeated_deletion_names_the_same_acls_and_deletes_no_later_one(cluster):
    ask(cluster, CreateAcls, [READ, READ])
    deletion = DeleteAcls(0, Incarnation(2), [AclFilter(principal="User:ann")])
    assert cluster.ask(deletion).acls == [READ]
    ask(cluster, CreateAcls, [READ])
    assert cluster.ask(deletion).acls == [READ]
    assert list(cluster.image.security.acls) == [READ]


def test_a_quota_keeps_the_limits_that_a_change_does_not_name(cluster):
    entity, quotas = QuotaEntity("", "export"), cluster.image.security.quotas
    ask(cluster, AlterQuota, entity, {"producer_byte_rate": 9.0, "request_percentage": 0.5})
    ask(cluster, AlterQuota, entity, {"producer_byte_rate": None})
    ask(cluster, AlterQuota, entity, {"request_percentage": 7.0}, validate_only=True)
    assert quotas == {entity: {"request_percentage": 0.5}}
    ask(cluster, AlterQuota, entity, {"request_percentage": None})
    assert quotas == {}


def test_a_snapshot_has_users_acls_and_quotas(cluster):
    ask(cluster, AlterUser, "ann", [CREDENTIAL], key=KEY)
    ask(cluster, CreateAcls, [READ])
    for entity in (QuotaEntity("ann"), QuotaEntity(None, ""), QuotaEntity("", "x")):
        ask(cluster, AlterQuota, entity, {"consumer_byte_rate": 5.0})
    loaded = MetadataImage.from_snapshot(cluster.image.to_snapshot())
    loaded.static_configs = cluster.image.static_configs
    for part in ("users", "keys", "quotas"):
        assert getattr(loaded.security, part) == getattr(cluster.image.security, part)
    assert loaded.authorizer.allows(Identity("User:ann", "::1"), READ.operation, READ.resource_type, "orders")
    assert loaded.state_hash() == cluster.image.state_hash()


def test_no_key_is_in_an_event_a_listing_or_a_traceback(cluster):
    record = UserChanged("ann", 1, [CREDENTIAL])
    events = events_of_records(cluster.image, [record], 0, "a test")
    cluster.image.apply([record], cluster.image.end)
    shown = repr((events, record, security.list_users(cluster.image, ListUsers(1))))
    assert "ann" in shown and repr(CREDENTIAL.stored_key) not in shown and "salt" not in shown


@at_limit("security.MAX_USERS", "security.MAX_KEYS", "security.MAX_QUOTAS", "security.MAX_NAME_CHARS")
def test_users_keys_and_quotas_are_limited(cluster):
    image, rate = cluster.image, {"producer_byte_rate": 1.0}
    image.apply([UserChanged(f"u{n}", 1, [CREDENTIAL]) for n in range(security.MAX_USERS - 1)], image.end)
    image.apply([QuotaChanged(QuotaEntity(f"u{n}"), rate) for n in range(security.MAX_QUOTAS - 1)], image.end)
    longest = "x" * security.MAX_NAME_CHARS
    assert ask(cluster, AlterUser, longest + "x", [CREDENTIAL]).error is ErrorCode.UNACCEPTABLE_CREDENTIAL
    for name, error in ((longest, ErrorCode.NONE), ("more", ErrorCode.POLICY_VIOLATION), ("u1", ErrorCode.NONE)):
        assert ask(cluster, AlterUser, name, [CREDENTIAL]).error is error
        assert ask(cluster, AlterQuota, QuotaEntity(name), rate).error is error
    errors = [ask(cluster, AlterUser, "u1", key=f"{n:040}").error for n in range(security.MAX_KEYS + 1)]
    assert errors == [ErrorCode.NONE] * security.MAX_KEYS + [ErrorCode.POLICY_VIOLATION]


@pytest.mark.long
@at_limit("security.MAX_ACLS")
def test_acls_are_limited(cluster):
    image = cluster.image
    image.apply([AclsChanged([replace(READ, name=f"t{n}") for n in range(security.MAX_ACLS - 1)])], image.end)
    assert ask(cluster, CreateAcls, [READ]).error is ErrorCode.NONE
    assert ask(cluster, CreateAcls, [replace(READ, name="more")]).error is ErrorCode.POLICY_VIOLATION
    assert ask(cluster, DeleteAcls, [AclFilter(host=f"10.0.0.{n}") for n in range(99)]).error.name == "POLICY_VIOLATION"
    assert len(MetadataImage.from_snapshot(image.to_snapshot()).security.acls) == security.MAX_ACLS
    exact = [AclFilter(READ.resource_type, f"t{n}") for n in range(5_000)]
    assert len(ask(cluster, DeleteAcls, exact).acls) == 5_000


@at_limit("security.MAX_SALT_BYTES")
def test_the_salt_is_limited(cluster):
    for more, error in ((0, ErrorCode.NONE), (1, ErrorCode.UNACCEPTABLE_CREDENTIAL)):
        credential = replace(CREDENTIAL, salt=bytes(security.MAX_SALT_BYTES + more))
        assert ask(cluster, AlterUser, "ann", [credential]).error is error


def test_the_keys_of_a_user_end_with_its_last_password(cluster):
    other = credential_of_password(Scram.SHA_512, b"pencil", b"salt", 4096)
    ask(cluster, AlterUser, "ann", [CREDENTIAL, other], key=KEY)
    ask(cluster, AlterUser, "ann", deleted=[Scram.SHA_512])
    ask(cluster, AlterUser, "ann", [other], deleted=[Scram.SHA_256])
    assert cluster.image.security.keys == {KEY: "ann"}
    ask(cluster, AlterUser, "ann", deleted=[Scram.SHA_512])
    assert not cluster.image.security.users and not cluster.image.security.keys
