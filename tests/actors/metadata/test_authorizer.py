"""Kafka's rules for ACLs. The index and the remembered decisions must agree with a search through all ACLs."""

from itertools import product
from random import Random

import pytest

from barnabas.actors.access_refusals import EVENTS, INTERVAL_S, AccessRefusals
from barnabas.actors.messages.acls import Acl, AclFilter, Operation, Pattern, Permission, ResourceType
from barnabas.actors.metadata import authorizer as module
from barnabas.actors.metadata.acl_index import AclIndex
from barnabas.actors.metadata.authorizer import Authorizer, Identity, Policy
from barnabas.client import acls_for
from support.seeds import seeds

TOPIC, GROUP = ResourceType.TOPIC, ResourceType.GROUP
NAMES = ["a", "ab", "abc", "b", "ba", "*", "*a"]
ASKED = [
    Operation[name]
    for name in ["READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"]
]
CLIENTS = [Identity(f"User:{user}", host) for user in ("ann", "bob", "root") for host in ("10.0.0.1", "10.0.0.2")]
ANN = CLIENTS[0]


def drawn(random):
    return Acl(
        random.choice((TOPIC, GROUP)),
        random.choice(NAMES),
        random.choice((Pattern.LITERAL, Pattern.PREFIXED)),
        random.choice(("User:ann", "User:bob", "User:*", "Group:ann")),
        random.choice(("*", "*", "10.0.0.1")),
        random.choice((Operation.ALL, *ASKED)),
        random.choice((Permission.ALLOW, Permission.ALLOW, Permission.DENY)),
    )


def obviously_allowed(acls, policy, client, operation, kind, name):
    if client.principal in policy.super_users:
        return True
    of_resource = [
        acl
        for acl in acls
        if acl.resource_type == kind
        and (name.startswith(acl.name) if acl.pattern == Pattern.PREFIXED else acl.name in (name, "*"))
    ]
    if not of_resource:
        return policy.allow_everyone
    own = [
        acl for acl in of_resource if acl.principal in (client.principal, "User:*") and acl.host in (client.host, "*")
    ]
    if any(acl.permission == Permission.DENY and acl.operation.name in ("ALL", operation.name) for acl in own):
        return False
    enough = {"ALL", operation.name}
    if operation.name == "DESCRIBE":
        enough |= {"READ", "WRITE", "DELETE", "ALTER"}
    if operation.name == "DESCRIBE_CONFIGS":
        enough.add("ALTER_CONFIGS")
    return any(acl.permission == Permission.ALLOW and acl.operation.name in enough for acl in own)


def authorizer_of(*groups, allow_everyone=False):
    index = AclIndex()
    for acl in (acl for group in groups for acl in group):
        index.add(acl)
    return Authorizer(index, Policy(frozenset({"User:root"}), allow_everyone))


@pytest.mark.parametrize("seed", seeds(2, 4))
def test_decisions_agree_with_the_obvious_rules_while_acls_come_and_go(seed):
    random, index, acls, outcomes = Random(seed), AclIndex(), set(), set()
    policy = Policy(frozenset({"User:root"}), allow_everyone=bool(seed % 2))
    authorizer = Authorizer(index, policy)
    questions = list(product(CLIENTS, ASKED, (TOPIC, GROUP), [*NAMES, "abcd", "c", ""]))
    for _ in range(150):
        acl = random.choice(sorted(acls)) if len(acls) > random.randrange(25) else drawn(random)
        (index.remove if acl in acls else index.add)(acl)
        acls ^= {acl}
        assert set(index) == acls and len(index) == len(acls)
        for question in random.sample(questions, 80):
            allowed = obviously_allowed(acls, policy, *question)
            assert authorizer.allows(*question) == allowed, (question, acls)
            assert (" may not " in authorizer.explain(*question)) != allowed
            outcomes.add(allowed)
        client, operation = random.choice(CLIENTS), random.choice(ASKED)
        names = [name + rest for name in ["", *NAMES] for rest in ("", "z") if name + rest != "*"]
        some = any(obviously_allowed(acls, policy, client, operation, TOPIC, name) for name in names)
        assert authorizer.allows_some(client, operation, TOPIC) == some
    assert outcomes == {True, False}


def test_a_filter_finds_through_the_index_what_it_finds_in_a_list():
    random, index, found = Random(1), AclIndex(), 0
    for acl in {drawn(random) for _ in range(200)}:
        index.add(acl)
    for _ in range(500):
        wanted = AclFilter(
            random.choice((TOPIC, ResourceType.ANY)),
            random.choice((None, "abcd", *NAMES)),
            random.choice(list(Pattern)),
            random.choice((None, "User:ann")),
        )
        assert index.matching(wanted) == sorted(filter(wanted.matches, index))
        found += len(index.matching(wanted))
    assert found


def test_match_selects_the_acls_that_apply_to_a_name():
    acls = [*acls_for("ann", "read", topic="or", prefixed=True), *acls_for("ann", "read", topic="*")]
    acls += [*acls_for("ann", "read", topic="orders"), *acls_for("ann", "read", topic="or")]
    assert [AclFilter(TOPIC, "orders", Pattern.MATCH).matches(acl) for acl in acls] == [True, True, True, False]
    assert [AclFilter(TOPIC, "or").matches(acl) for acl in acls] == [True, False, False, True]


def test_an_ipv6_address_matches_in_javas_spelling():
    authorizer = authorizer_of(acls_for("ann", "read", topic="t", host="0:0:0:0:0:0:0:1"))
    assert authorizer.allows(Identity("User:ann", "::1"), Operation.READ, TOPIC, "t")
    assert not authorizer.allows(Identity("User:ann", "::2"), Operation.READ, TOPIC, "t")


def test_a_network_matches_its_addresses():
    authorizer = authorizer_of(acls_for("ann", "read", topic="t", host="10.0.0.0/8"))
    hosts = ("10.9.0.1", "11.0.0.1", "::1", "")
    assert [host for host in hosts if authorizer.allows(Identity("User:ann", host), Operation.READ, TOPIC, "t")] == [
        "10.9.0.1"
    ]


@pytest.mark.parametrize(
    ("acls", "why"),
    [
        ([], "may not WRITE topic 'orders': no ACL allows it"),
        (
            acls_for("ann", "write", topic="orders", host="10.9.9.9") + acls_for("ann", "read", topic="orders"),
            "no ACL allows it; the nearest is \"allow User:ann to WRITE topic 'orders' from 10.9.9.9\"",
        ),
        (
            acls_for("ann", "all", topic="*") + acls_for("*", "write", topic="or", prefixed=True, deny=True),
            "may not WRITE topic 'orders': the ACL \"deny User:* to WRITE each topic that begins with 'or'\" says so",
        ),
    ],
)
def test_a_refusal_is_explained(acls, why):
    assert authorizer_of(acls).explain(ANN, Operation.WRITE, TOPIC, "orders").endswith(why)


def test_names_that_clients_invent_do_not_fill_the_memory(monkeypatch):
    monkeypatch.setattr(module, "REMEMBERED", 10)
    authorizer = authorizer_of()
    for name in [*map(str, range(25)), "x" * 1000]:
        authorizer.allows(ANN, Operation.READ, TOPIC, name)
    assert len(authorizer._decided) == 5


def test_refusals_become_events_at_a_limited_rate_and_stay_on_one_line():
    events, now = [], [0.0]
    refusals = AccessRefusals(events.append, lambda: now[0])
    for number in range(2 * EVENTS):
        refusals.report("login", "User:a\nb", "10.0.0.1", f"cause {number // 2}\x1b")
    refusals.report("login", "", "10.0.0.2", "one more")
    assert len(events) == EVENTS
    assert (events[0].principal, events[0].cause) == ("User:a\\nb", "cause 0\\x1b")
    now[0] += INTERVAL_S
    refusals.report("login", "", "10.0.0.2", "one more")
    assert sum(1 + event.omitted for event in events) == 2 * EVENTS + 2
