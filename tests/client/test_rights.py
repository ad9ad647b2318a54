"""Native clients of a secure cluster with three nodes, as users with too few ACLs."""

import asyncio
from itertools import count, islice

import pytest

from barnabas import Admin, AsyncAdmin, Cluster, Consumer, Producer
from barnabas.client import AclFilter, acls_for
from barnabas.client.errors import NotAuthorized, Refused
from barnabas.cluster.access_files import export_access
from barnabas.cluster.launch.readiness import await_metadata
from support.limits import many_descriptors
from support.real_clusters import eventually

pytestmark = [pytest.mark.xdist_group("rights"), many_descriptors]
NUMBERS = count()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(3, secure=True, isolation="thread") as cluster, cluster.admin() as admin:
        for topic in ("orders", "salaries"):
            admin.create_topic(topic, 1)
        with cluster.producer() as producer:
            for topic in ("orders", "salaries"):
                producer.send(topic, topic).result()
        yield cluster


class User:
    def __init__(self, cluster, admin, path):
        self.name, self.access, self.operator = f"user{next(NUMBERS)}", path, admin
        admin.create_user(self.name, "a password")
        export_access(cluster.access, self.name, path)

    def allow(self, operations, **resources):
        self.operator.create_acls(acls_for(self.name, operations, **resources))
        self.spread()

    def spread(self):
        """Wait until all brokers have the last change."""
        await_metadata(self.operator, 60)


@pytest.fixture
def user(cluster, tmp_path):
    with cluster.admin() as admin:
        yield User(cluster, admin, tmp_path / "access.json")


def test_a_producer_names_each_missing_acl(cluster, user):
    with Producer(access=user.access) as producer:
        with pytest.raises(NotAuthorized, match=f"User:{user.name} may not DESCRIBE topic 'orders'"):
            producer.send("orders", "no").result()
        user.allow("describe", topic="*")
        with pytest.raises(NotAuthorized, match="may not WRITE topic 'orders'"):
            producer.send("orders", "no").result()
        user.allow("write", topic="orders")
        refused, written = producer.send("salaries", "no"), producer.send("orders", "yes")
        assert written.result().offset > 0
        with pytest.raises(NotAuthorized, match="may not WRITE topic 'salaries'"):
            refused.result()
    cause = f"User:{user.name} at 127.0.0.1 may not WRITE topic 'salaries': no ACL allows it"
    assert eventually(lambda: any(cause in path.read_text() for path in cluster.directory.glob("*/events.jsonl")))


def test_a_member_needs_its_group_and_a_pattern_finds_only_visible_topics(user):
    user.allow("read", topic="orders")
    for options, what in (({"topics": "orders", "group": "billing"}, "group"), ({"topics": "salaries"}, "topic")):
        with Consumer(access=user.access, **options) as consumer, pytest.raises(NotAuthorized, match=f"{what} '"):
            consumer.poll(timeout=5)
    user.allow("read", group="billing")
    assigned = []
    with Consumer(access=user.access, group="billing", pattern=".*", on_assigned=assigned.extend) as consumer:
        assert consumer.poll(timeout=20)[0].value == b"orders"
        assert {place.topic for place in assigned} == {"orders"}
        consumer.commit()


@pytest.mark.parametrize("ends", ["acl", "user"])
def test_an_open_consumer_stops_when_its_right_ends(cluster, user, ends):
    user.allow("read", topic="salaries")
    with Consumer(access=user.access, topics="salaries") as consumer, cluster.producer() as producer:
        assert consumer.poll(timeout=10)
        if ends == "acl":
            user.operator.delete_acls([AclFilter(principal=f"User:{user.name}")])
        else:
            user.operator.delete_user(user.name)
        user.spread()
        producer.send("salaries", user.name).result()
        values = []
        with pytest.raises(NotAuthorized):
            values.extend(record.value for _ in range(3) for record in consumer.poll(timeout=10))
        assert user.name.encode() not in values


def test_an_admin_sees_and_changes_only_its_own(user):
    user.allow("all", topic="mine.", prefixed=True)
    with Admin(access=user.access) as admin:
        admin.create_topic("mine.1", 1)
        assert admin.list_topics() == ["mine.1"] and admin.list_groups() == []
        for call in (
            lambda: admin.create_topic("other"),
            lambda: admin.delete_topic("orders"),
            lambda: admin.describe_topics(["absent"]),
            lambda: admin.describe_group("billing"),
            lambda: admin.create_acls(acls_for(user.name, "all", topic="*")),
            lambda: admin.set_password("admin", "mine now"),
            admin.list_users,
        ):
            with pytest.raises(NotAuthorized, match=f"User:{user.name} may not"):
                call()
        admin.delete_topic("mine.1")
        user.operator.revoke_user_keys(user.name)
        user.spread()
        with pytest.raises(NotAuthorized, match="belongs to no user any more"):
            admin.list_topics()


def test_the_asyncio_admin_manages_users_acls_and_quotas(cluster):
    async def manage():
        async with AsyncAdmin(cluster.access) as admin:
            await admin.create_user("zoë", "pässwörd²")
            with pytest.raises(Refused, match="exists already"):
                await admin.create_user("zoë", "other")
            with pytest.raises(TypeError, match=r"password is a str, not bytes$"):
                await admin.set_password("zoë", b"secret")
            assert {each.name: each.super_user for each in await admin.list_users()}["zoë"] is False
            acls = acls_for("zoë", ["read", "DescribeConfigs"], topic="t", cluster=True)
            await admin.create_acls(acls)
            assert (await admin.explain_access("zoë", "describe", topic="t")).allowed
            assert await admin.list_acls(AclFilter(principal="User:zoë")) == sorted(acls)
            assert await admin.delete_acls(acls) == sorted(acls)
            await admin.alter_quota({"producer_byte_rate": 1000}, user="zoë")
            assert [quota.limits for quota in await admin.list_quotas()] == [{"producer_byte_rate": 1000}]

    asyncio.run(manage())


@pytest.mark.long
@pytest.mark.parametrize("idempotent", [True, False])
def test_a_user_over_its_quotas_loses_no_record_and_keeps_their_order(user, idempotent):
    user.operator.create_topic(user.name, 1)
    user.operator.alter_quota({"producer_byte_rate": 100_000, "consumer_byte_rate": 100_000}, user=user.name)
    user.allow(["read", "write"], topic=user.name)
    values = [b"%5000d" % number for number in range(50)]
    with Producer(access=user.access, batch_bytes=10_000, idempotent=idempotent) as producer:
        sent = [producer.send(user.name, value) for value in values]
        assert [each.result().offset for each in sent] == [*range(50)]
    with Consumer(access=user.access, topics=user.name, start="earliest") as consumer:
        assert [record.value for record in islice(consumer, 50)] == values
    user.operator.alter_quota({"producer_byte_rate": None, "consumer_byte_rate": None}, user=user.name)
