"""`reassign replicate`, and what `cluster describe` says about topics with few replicas."""

import json

from barnabas import Cluster
from barnabas.cli.main import main
from support.real_clusters import eventually

OF_ONE_NODE = {"offsets.topic.replication.factor": 1, "offsets.topic.num.partitions": 2, "min.insync.replicas": 1}


def test_one_command_gives_all_topics_their_replicas_but_those_that_want_few(capsys):
    with Cluster(brokers=3, isolation="thread", broker_configs=OF_ONE_NODE) as cluster, cluster.admin() as admin:

        def run(*words, code=0):
            assert main([*words, "--bootstrap", cluster.bootstrap]) == code
            return "".join(capsys.readouterr())

        def replicas():
            return {each.name: {len(part.isr) for part in each.partitions} for each in admin.describe_cluster().topics}

        admin.create_topic("orders", 2, 1)
        admin.create_topic("scratch", 1, 1, {"min.insync.replicas": "1"})
        admin.set_group_offsets("billing", {("orders", 0): 0})
        before = {"__consumer_offsets": {1}, "orders": {1}, "scratch": {1}}
        assert eventually(lambda: "__consumer_offsets, orders could have 3 replicas" in run("cluster", "describe"))

        assert "4 replicas need 4 brokers" in run("reassign", "replicate", "--to", "4", code=1)
        assert "no topic order:" in run("reassign", "replicate", "--topic", "order", code=1)
        assert "8 replicas would be copied" in run("reassign", "replicate", "--dry-run")
        assert replicas() == before

        run("reassign", "replicate", "--topic", "orders", "--to", "2", "--no-wait")
        said = run("reassign", "replicate")
        assert "of their own: scratch;" in said
        assert "one replica may still acknowledge a write to __consumer_offsets, orders" in said
        assert eventually(lambda: replicas() == before | {"__consumer_offsets": {3}, "orders": {3}})
        assert eventually(lambda: json.loads(run("cluster", "describe", "--json"))["few_replicas"] == [])
        assert eventually(lambda: "nothing to do" in run("reassign", "replicate", "--to", "2"))

        run("reassign", "replicate", "--topic", "scratch")
        assert eventually(lambda: replicas()["scratch"] == {3})
