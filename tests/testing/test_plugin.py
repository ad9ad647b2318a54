"""The pytest plugin, in small projects with a pytest process of their own. None may leave a process or a file."""

import json
import re
import signal
from contextlib import suppress
from subprocess import TimeoutExpired
from textwrap import dedent

import psutil
import pytest
from hypothesis import given
from hypothesis import strategies as st

from barnabas.testing.topics import unique_name
from support.real_clusters import eventually, home
from support.recipes import PLUGIN_INSTALLED, PYTEST


def begin(place, tests, *words, ini=""):
    (place.directory / "test_it.py").write_text(dedent(tests))
    (place.directory / "pytest.ini").write_text("[pytest]\n" + dedent(ini))
    return place.begin([*PYTEST, "--strict-markers", "-W", "error", "--basetemp=base", "-rA", *words])


def run(directory, tests, *words, ini=""):
    with home(directory) as place:
        process = begin(place, tests, *words, ini=ini)
        try:
            return "".join(process.communicate(timeout=300))
        except TimeoutExpired:
            for each in place.left():
                with suppress(psutil.NoSuchProcess):
                    each.send_signal(signal.SIGABRT)  # pytest then prints the stacks of all threads
            pytest.fail("".join(["the suite hangs:\n", *process.communicate(timeout=60)]))


SUITE = """
    import asyncio, sys
    import pytest
    from aiokafka import AIOKafkaProducer
    from confluent_kafka.admin import AdminClient
    from barnabas.cluster.launch.backends import NotPossible

    seen = []

    def metadata(servers):
        return AdminClient({"bootstrap.servers": servers}).list_topics(timeout=60)

    def test_ini_options_apply(kafka, kafka_topic):
        found = metadata(kafka)
        assert (len(found.brokers), len(found.topics[kafka_topic].partitions)) == (1, 2)
        seen.extend([kafka, kafka_topic])

    @pytest.mark.kafka_topic(partitions=5)
    def test_the_cluster_stays_and_the_topic_is_new(kafka, kafka_topic):
        assert kafka == seen[0] and kafka_topic != seen[1]
        assert {name: len(found.partitions) for name, found in metadata(kafka).topics.items()} == {kafka_topic: 5}

    def test_fixtures_work_inside_an_event_loop(request, kafka, kafka_reader):
        async def main():
            topic = request.getfixturevalue("kafka_topic")
            async with AIOKafkaProducer(bootstrap_servers=kafka) as producer:
                assert topic in metadata(kafka).topics
                assert (await producer.send_and_wait(topic, b"x")).offset == 0
            assert await kafka_reader.wait_for_async(topic, value="x") == kafka_reader.records(topic)
        asyncio.run(main())

    @pytest.mark.kafka_cluster(isolation="process")
    def test_breaks_everything(kafka_topic, kafka_cluster):
        assert kafka_cluster.isr(kafka_topic, 0) == [1, 2, 3]
        kafka_cluster.isolate(1), kafka_cluster.pause(2), kafka_cluster.kill(3)
        raise RuntimeError("on purpose")

    @pytest.mark.kafka_cluster(brokers=2, configs={"num.partitions": 4})
    def test_the_next_cluster_is_whole(kafka_cluster, kafka_topic, kafka_reader):
        assert kafka_reader is kafka_cluster
        assert (kafka_cluster.alive(), len(kafka_cluster.leaders(kafka_topic))) == ([1, 2], 4)
        with pytest.raises(NotPossible, match="thread"):
            kafka_cluster.process(1)

    def test_fails_later(kafka_topic):
        raise RuntimeError("on purpose")

    def test_our_modules_are_not_rewritten():
        assert "@pytest_ar" not in vars(sys.modules["barnabas.cluster.launch.supervisor"])

    @pytest.mark.kafka_cluster(broker=1)
    def test_wrong_keyword(kafka_cluster): ...

    @pytest.mark.kafka_cluster(configs={"num.partition": 1})
    def test_wrong_config(kafka_cluster): ...

    @pytest.mark.kafka_cluster(brokers=5)
    def test_marker_without_its_fixture(kafka): ...
"""


@pytest.fixture(scope="module")
def report(tmp_path_factory):
    ini = "kafka_brokers = 1\nkafka_isolation = thread\nkafka_configs =\n  num.partitions = 2\n"
    return run(tmp_path_factory.mktemp("suite"), SUITE, ini=ini)


@pytest.mark.parametrize(
    "name",
    [
        "ini_options_apply",
        "the_cluster_stays_and_the_topic_is_new",
        "fixtures_work_inside_an_event_loop",
        "the_next_cluster_is_whole",
        "our_modules_are_not_rewritten",
    ],
)
def test_a_test_with_the_fixtures_passes(report, name):
    assert f"PASSED test_it.py::test_{name}" in report, report


def test_the_report_of_a_failed_test_has_the_events_of_this_test(report):
    own, shared, _ = re.findall(r"- What kafka\w* did -+\n(.*?)\n[_=-]{3}", report, re.DOTALL)
    assert "test-breaks-everything-" in own and "because" in own
    assert "test-fails-later-" in shared and "test-ini-options" not in shared
    assert report.count("E       RuntimeError: on purpose") == 2


def test_wrong_markers_are_explained(report):
    assert "the marker has the argument 'broker', expected the keywords brokers, configs, isolation" in report
    assert "unknown broker config `num.partition`, did you mean `num.partitions`?" in report
    assert "cannot change the cluster that all tests share" in report
    assert "3 failed, 5 passed, 2 errors" in report


@pytest.mark.long
def test_the_ini_option_makes_both_fixtures_like_kafka(tmp_path):
    tests = """
        from confluent_kafka.admin import AdminClient, NewTopic
        def test_small_segments(kafka, kafka_cluster):
            for servers in (kafka, kafka_cluster.kafka):
                admin = AdminClient({"bootstrap.servers": servers})
                future = admin.create_topics([NewTopic("t", 1, config={"segment.bytes": "99"})])["t"]
                assert "like Kafka" in str(future.exception(60))
    """
    assert "1 passed" in run(tmp_path, tests, ini="kafka_like = kafka\nkafka_brokers = 1\nkafka_isolation = thread")


OWN_FIXTURES = """
    import os
    import pytest
    from confluent_kafka.admin import AdminClient
    from barnabas import Admin, Cluster
    from barnabas.testing import temporary_topic

    def topics(servers):
        return list(AdminClient({"bootstrap.servers": servers}).list_topics(timeout=60).topics)

    @pytest.fixture(scope="module")
    def own():
        with Cluster(1, isolation="thread") as cluster:
            yield cluster

    class TestAddresses:
        @pytest.fixture
        def kafka(self, own): return own.kafka
        def test_it(self, kafka_topic, kafka): assert topics(kafka) == [kafka_topic]
        def test_without_naming_kafka(self, kafka_topic, own): assert topics(own.kafka) == [kafka_topic]

    class TestCluster:
        @pytest.fixture
        def kafka(self, own): return own
        def test_it(self, kafka, kafka_topic): assert topics(kafka.kafka) == [kafka_topic]

    class TestSomethingElse:
        @pytest.fixture
        def kafka(self): return object()
        def test_refused(self, kafka, kafka_topic): ...

    def test_no_hidden_cluster_was_started():
        assert len(os.listdir("tmp")) == 1

    @pytest.mark.kafka_cluster(brokers=1)
    class TestOneClusterWithTwoNames:
        @pytest.fixture
        def kafka(self, kafka_cluster): return kafka_cluster.kafka
        def test_it(self, kafka, kafka_topic): assert topics(kafka) == [kafka_topic]

    class TestBuiltOnOurs:
        @pytest.fixture
        def kafka(self, kafka, kafka_topic): return {"servers": kafka}
        def test_it(self, kafka, kafka_topic): assert topics(kafka["servers"]) == [kafka_topic]
        def test_the_other_order(self, kafka_topic, kafka): assert topics(kafka["servers"]) == [kafka_topic]

    @pytest.mark.filterwarnings("ignore:.*fork")
    def test_in_a_forked_process(request, kafka, own):
        own.create_topic("parent")
        if os.fork() == 0:
            try:
                name = request.getfixturevalue("kafka_topic")
                with Admin(kafka) as admin, temporary_topic(own):
                    os._exit(admin.list_topics() != [name])
            finally:
                os._exit(2)
        assert os.wait()[1] == 0
"""


@pytest.mark.long
def test_the_topic_is_in_the_cluster_of_a_suites_own_fixture(tmp_path):
    report = run(tmp_path, OWN_FIXTURES, ini="kafka_brokers = 1\nkafka_isolation = thread")
    assert "8 passed, 1 error" in report, report
    assert (
        "in the cluster of the fixture `kafka`, whose value has the type object: let it return the addresses" in report
    )


def test_a_suite_without_the_fixtures_imports_only_the_plugin(tmp_path):
    tests = """
        import sys
        def test_modules():
            heavy = ("barnabas.", "zmq", "msgspec")
            if not hasattr(sys.modules.get("pdb"), "asyncio"):  # pytest imports pdb, which needs asyncio from 3.14 on
                heavy += ("asyncio",)
            assert {m for m in sys.modules if m.startswith(heavy)} == {"barnabas.testing", "barnabas.testing.plugin"}
    """
    assert "1 passed in" in run(tmp_path, tests)


@pytest.mark.skipif(not PLUGIN_INSTALLED, reason="this installation has no entry point for pytest: install it again")
def test_the_plugin_can_be_turned_off(tmp_path):
    assert "fixture 'kafka' not found" in run(tmp_path, "def test_it(kafka): ...", "-p", "no:barnabas")


@pytest.mark.long
def test_xdist_workers_can_share_one_cluster(tmp_path):
    tests = """
        from pathlib import Path
        from barnabas import Producer
        def test_it(kafka, kafka_topic, kafka_reader, worker_id):
            Path(worker_id).write_text(kafka)
            with Producer(kafka) as producer:
                producer.send(kafka_topic, worker_id)
            assert kafka_reader.wait_for(kafka_topic, value=worker_id) == kafka_reader.records(kafka_topic)
    """
    assert "2 passed" in run(tmp_path, tests, "-n2", "--dist=each", ini="kafka_shared = true\nkafka_brokers = 1")
    assert (tmp_path / "gw0").read_text() == (tmp_path / "gw1").read_text()


PATIENTS = """
    import pytest
    from confluent_kafka import Consumer, Producer, TopicPartition

    def write(servers, topic, **settings):
        producer = Producer({"bootstrap.servers": servers, **settings})
        producer.produce(topic, b"x", partition=0)
        assert producer.flush(60) == 0

    def test_feeds(kafka, kafka_topic):
        write(kafka, kafka_topic)
        consumer = Consumer({"bootstrap.servers": kafka, "group.id": kafka_topic, "fetch.wait.max.ms": 10})
        consumer.assign([TopicPartition(kafka_topic, 0, 0)])
        assert consumer.poll(60).value() == b"x"
        consumer.close()

    def test_writes(kafka, kafka_topic):
        write(kafka, kafka_topic)

    @pytest.mark.kafka_cluster(brokers=1)
    def test_own(kafka_cluster, kafka_topic):
        write(kafka_cluster.kafka, kafka_topic, acks=1)

    def test_asks(kafka, kafka_topic):
        Producer({"bootstrap.servers": kafka}).list_topics(kafka_topic + "-new", timeout=60)
"""


@pytest.mark.parametrize(
    "words",
    [
        "",
        pytest.param("-n2", marks=pytest.mark.long),
        pytest.param("-n2 -o kafka_shared=true", marks=pytest.mark.long),
    ],
)
def test_the_doctor_names_the_tests_of_its_findings_and_fails_the_run(tmp_path, words):
    ini = "kafka_brokers = 1\nkafka_isolation = thread\nkafka_doctor_skip = auto-created-topic"
    with home(tmp_path) as place:
        process = begin(place, PATIENTS, "--kafka-doctor", "--kafka-doctor-json=found.json", *words.split(), ini=ini)
        output = "".join(process.communicate(timeout=300))
    assert (process.returncode, "4 passed" in output) == (1, True), output
    assert "FINDING weak-acks: the client 'rdkafka' (confluent-kafka)" in output
    found = json.loads((tmp_path / "found.json").read_text())
    assert sorted((each["certain"], each["rule"], *each["tests"]) for each in found["findings"] + found["hints"]) == [
        (False, "no-idempotence", "test_it.py::test_feeds"),
        (True, "no-idempotence", "test_it.py::test_writes"),
        (True, "weak-acks", "test_it.py::test_own"),
    ]


def test_nothing_is_left_after_kill_9_of_pytest(tmp_path):
    tests = """
        import os, pytest
        @pytest.mark.kafka_cluster(brokers=1, isolation="thread")
        def test_it(kafka, kafka_cluster):
            assert len(os.listdir("tmp")) == 2
            os.kill(os.getpid(), 9)
    """
    with home(tmp_path) as place, begin(place, tests, ini="kafka_brokers = 1") as process:
        assert process.wait(300) == -9
        assert eventually(lambda: not place.left(), 60)


@given(st.text(max_size=300))
def test_any_name_of_a_test_gives_a_valid_topic_name(test):
    assert re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9-]{11,80}", unique_name(test))


@pytest.mark.long
@pytest.mark.parametrize(
    ("tests", "words"),
    [
        (
            """
            import pytest
            from barnabas import Admin, Cluster

            def test_first(kafka): pass

            @pytest.mark.kafka_cluster(brokers=1, registry=True)
            def test_own(kafka_cluster, schema_registry):
                assert kafka_cluster.registry != schema_registry

            def test_second(kafka, schema_registry):
                with Admin(kafka) as admin:
                    assert admin.describe_topics(["_schemas"]) and schema_registry.startswith("http://")

            class TestBuiltOnOurs:
                @pytest.fixture
                def kafka(self, kafka): return {"servers": kafka}

                def test_it(self, kafka, schema_registry): pass

            class TestAnotherCluster:
                @pytest.fixture
                def kafka(self):
                    with Cluster(1, isolation="thread") as cluster:
                        yield cluster.kafka

                def test_refused(self, kafka, schema_registry): pass
                def test_refused_through_its_topic(self, kafka_topic, schema_registry): pass
            """,
            ["2 failed, 4 passed", "but your fixture `kafka` names another cluster"],
        ),
        (
            """
            import pytest

            class TestWithTheirOwn:
                @pytest.fixture
                def schema_registry(self): return "a mock"

                def test_mock(self, kafka, schema_registry): pass

            def test_unforeseen(request): request.getfixturevalue("schema_registry")
            """,
            ["1 failed, 1 passed", "set the ini option kafka_registry = true"],
        ),
    ],
    ids=["ours", "theirs"],
)
def test_the_cluster_of_kafka_has_a_registry_if_a_test_names_our_fixture(tmp_path, tests, words):
    said = run(tmp_path, tests, ini="kafka_brokers = 1\nkafka_isolation = thread")
    assert all(each in said for each in words), said


# --- TLS, logins and ACLs

SECURE_SUITE = """
    import asyncio
    import pytest
    from aiokafka import AIOKafkaProducer
    from confluent_kafka.admin import AdminClient
    from kafka import KafkaProducer
    from barnabas.client import Admin, acls_for
    from barnabas.cluster.directory.own_secrets import own_access

    @pytest.fixture(scope="module")
    def admin(kafka, pytestconfig):
        with Admin(own_access(pytestconfig.pluginmanager.get_plugin("barnabas-fixtures").session_cluster())) as admin:
            admin.create_user("lasting", "password")
            admin.create_acls(acls_for("lasting", "read", topic="a"))
            admin.alter_quota({"producer_byte_rate": 1e9}, user="lasting")
            yield admin

    @pytest.mark.parametrize("attempt", [1, 2])
    def test_nothing_stays(attempt, admin, kafka, kafka_client_config):
        assert [user.name for user in admin.list_users()] == ["admin", "lasting"]
        assert admin.list_acls() == acls_for("lasting", "read", topic="a")
        assert [quota.limits for quota in admin.list_quotas()] == [{"producer_byte_rate": 1e9}]
        assert kafka_client_config("confluent-kafka", "alice")["bootstrap.servers"] == kafka
        admin.delete_acls(admin.list_acls())
        admin.create_acls(acls_for("alice", "write", topic="b"))
        admin.alter_quota({"producer_byte_rate": 5e8, "consumer_byte_rate": 5e8}, user="lasting")
        admin.alter_quota({"producer_byte_rate": 5e8}, client_id="")

    def test_the_first_user_sees_the_topic(kafka_topic, kafka_client_config):
        assert kafka_topic in AdminClient(kafka_client_config("confluent-kafka")).list_topics(timeout=60).topics
        static = kafka_client_config("confluent-kafka", "zoe", listener="sasl_plaintext")
        assert (static["sasl.password"], AdminClient(static).list_topics(timeout=60).topics) == ("hidden", {})

    def test_an_own_cluster_follows_the_ini_options(kafka_cluster, kafka_topic, kafka_client_config):
        producer = KafkaProducer(**kafka_client_config("kafka-python"))
        assert producer.send(kafka_topic, b"x").get(60).offset == 0
        producer.close()
        assert list(kafka_cluster.bootstrap_servers) == ["SASL_SSL", "SASL_PLAINTEXT"]

    @pytest.mark.kafka_cluster(brokers=1, secure=False, listeners=[{"name": "mine", "protocol": "SASL_PLAINTEXT"}])
    def test_a_marker_overrides_them(kafka_cluster, kafka_topic, kafka_client_config):
        async def main():
            async with AIOKafkaProducer(**kafka_client_config("aiokafka")) as producer:
                assert (await producer.send_and_wait(kafka_topic, b"x")).offset == 0
        asyncio.run(main())
        assert list(kafka_cluster.bootstrap_servers) == ["PLAINTEXT", "MINE"]
"""


@pytest.mark.long
def test_the_fixtures_give_secure_clusters_and_leave_no_users_acls_or_quotas(tmp_path):
    ini = """
        kafka_brokers = 1
        kafka_isolation = thread
        kafka_secure = true
        kafka_listeners = { protocol = "SASL_PLAINTEXT", users = { zoe = "hidden" } }
    """
    report = run(tmp_path, SECURE_SUITE, "-W", "ignore::DeprecationWarning", ini=ini)
    assert "\n5 passed in " in report, report


@pytest.mark.long
@pytest.mark.parametrize("ini", ["", 'kafka_listeners = { protocol = "SASL_PLAINTEXT", users = { zoe = "hidden" } }'])
def test_the_fixtures_need_no_authorizer(tmp_path, ini):
    tests = """
        from confluent_kafka.admin import AdminClient

        def test_it(kafka_topic, kafka_client_config):
            assert kafka_topic in AdminClient(kafka_client_config("confluent-kafka")).list_topics(timeout=60).topics
    """
    report = run(tmp_path, tests, ini=f"kafka_brokers = 1\nkafka_isolation = thread\n{ini}")
    assert "\n1 passed in " in report, report


@pytest.mark.long
def test_a_suites_own_kafka_may_name_a_secure_kafka_cluster(tmp_path):
    tests = """
        import pytest

        @pytest.fixture
        def kafka(kafka_cluster):
            return kafka_cluster.kafka

        @pytest.mark.kafka_cluster(brokers=1, isolation="thread", secure=True)
        def test_it(kafka, kafka_topic, kafka_cluster):
            assert kafka_cluster.leaders(kafka_topic)
    """
    report = run(tmp_path, tests)
    assert "\n1 passed in " in report, report


@pytest.mark.long
def test_a_test_may_leave_the_cluster_of_a_suites_own_kafka_down(tmp_path):
    tests = """
        import pytest
        from barnabas import Cluster

        @pytest.fixture
        def kafka():
            with Cluster(brokers=1, isolation="thread") as cluster:
                yield cluster

        def test_killed(kafka, kafka_topic, kafka_client_config):
            kafka.kill(1)

        def test_stopped(kafka, kafka_topic, kafka_client_config):
            kafka.stop()
    """
    report = run(tmp_path, tests, "-x")
    assert "\n2 passed in " in report, report


@pytest.mark.long
def test_a_wrong_listener_is_reported_without_its_text(tmp_path):
    report = run(tmp_path, "def test_it(kafka): pass", ini="kafka_listeners = { users = hidden")
    assert "line 1 of kafka_listeners is no TOML table" in report and "hidden" not in report


@pytest.mark.long
def test_workers_that_share_a_secure_cluster_remove_only_their_own_users(tmp_path):
    tests = """
        from pathlib import Path
        import pytest
        from barnabas.client import Admin
        from barnabas.cluster.directory.discovery import existing
        from barnabas.cluster.directory.own_secrets import own_access

        @pytest.fixture(scope="module")
        def admin(kafka, pytestconfig):
            with Admin(own_access(existing(Path(pytestconfig.workerinput["barnabas_directory"])))) as admin:
                yield admin

        def test_makes_users(admin, kafka_client_config):
            kafka_client_config("aiokafka", "own")
            admin.create_user("of-another-worker", "password")

        def test_finds_the_other_one(admin):
            assert [user.name for user in admin.list_users()] == ["admin", "of-another-worker"]
    """
    report = run(tmp_path, tests, "-n1", ini="kafka_brokers = 1\nkafka_secure = true\nkafka_shared = true")
    assert "2 passed in " in report, report
