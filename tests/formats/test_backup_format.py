"""A backup of each format can be restored."""

from pathlib import Path

from barnabas import Cluster
from barnabas.actors.metadata.authorizer import AUTHORIZER, STANDARD_AUTHORIZER
from barnabas.client.acls import acls_for

ACLS = {AUTHORIZER: STANDARD_AUTHORIZER}


def test_a_backup_of_format_1_is_restored():
    """It also has a deleted, an aborted and an open record."""
    with Cluster.from_backup(
        Path(__file__).parent / "backup-1", brokers=1, isolation="thread", broker_configs=ACLS
    ) as cluster:
        with cluster.producer() as producer:
            producer.send("orders", b"new")
        found = [(record.offset, record.value) for record in cluster.records("orders")]
        assert found == [(1, b"plain"), (2, b"committed"), (8, b"new")]
        with cluster.admin() as admin:
            assert admin.group_offsets("billing") == {("orders", 0): 2}
            assert admin.describe_topics(["orders"])[0].configs["retention.bytes"] == "1000000"
            assert [user.name for user in admin.list_users()] == ["ann"]
            assert admin.list_acls() == acls_for("ann", "read", topic="orders")
            assert [quota.limits for quota in admin.list_quotas()] == [{"producer_byte_rate": 1e6}]
