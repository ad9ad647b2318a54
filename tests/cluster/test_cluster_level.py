"""The level of real clusters: new ones, pinned ones, and the ways to raise it."""

import json
from pathlib import Path

import pytest

from barnabas import Cluster
from barnabas.actors.errors import ErrorCode
from barnabas.bench.kafka_connection import Closed
from barnabas.cli.main import main
from barnabas.cluster.config import local
from barnabas.cluster.launch.readiness import await_metadata, catch_up
from barnabas.storage.disk.files import FileReader
from barnabas.storage.identity import read_identity
from barnabas.transport.kafka.messages.api_versions import ApiVersionsRequest
from barnabas.transport.kafka.messages.end_txn import KEY as END_TXN
from barnabas.transport.kafka.messages.end_txn import EndTxnRequest
from barnabas.transport.kafka.messages.init_producer_id import InitProducerIdRequest
from barnabas.transport.kafka.messages.produce import ProduceRequest
from barnabas.transport.kafka.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest
from support.kafka_client import KafkaClient
from support.real_clusters import eventually


def pinned(brokers: int = 3, data: Path | None = None) -> Cluster:
    return Cluster(config=local(brokers).with_level(1), data=data, isolation="thread")


def level_of(cluster: Cluster) -> int:
    with cluster.admin() as admin:
        return admin.describe_cluster().level


def formats(cluster: Cluster) -> set[int]:
    return {read_identity(FileReader(node)).level for node in cluster.directory.glob("node-?")}


def test_a_new_cluster_has_the_newest_level() -> None:
    with Cluster(brokers=3, isolation="thread") as cluster:
        assert level_of(cluster) == 2
        assert eventually(lambda: formats(cluster) == {3})


def test_a_pin_is_kept_until_a_cluster_file_without_it_is_started(tmp_path: Path) -> None:
    with pinned(1, tmp_path):
        pass
    with Cluster(brokers=1, data=tmp_path, isolation="thread") as cluster:
        assert (level_of(cluster), formats(cluster)) == (1, {2})
    assert "level" not in json.loads((tmp_path / "cluster.json").read_text())["config"]["cluster"], "0.2.0 refuses it"
    with Cluster(config=local(1), data=tmp_path, isolation="thread") as cluster:
        assert level_of(cluster) == 2


def test_the_command_needs_all_nodes_and_says_what_cannot_be_undone(capsys: pytest.CaptureFixture[str]) -> None:
    with pinned() as cluster:

        def upgrade(*options: str) -> tuple[int, str]:
            code = main(["cluster", "upgrade", "--bootstrap", cluster.bootstrap, *options])
            return code, "".join(capsys.readouterr())

        warning = "this cannot be undone: at level 2, releases before 0.3.0 cannot join it or open its data\n"
        cluster.kill(3)
        assert eventually(lambda: upgrade("--dry-run")[0] == 1)
        code, said = upgrade()
        assert code == 1 and "3 does not answer" in said
        cluster.restart(3)
        assert eventually(lambda: upgrade("--dry-run") == (0, f"the cluster can go from level 1 to level 2\n{warning}"))
        assert formats(cluster) == {2}
        assert upgrade() == (0, f"the cluster has gone from level 1 to level 2\n{warning}")
        assert eventually(lambda: formats(cluster) == {3})
        with cluster.admin() as admin:
            catch_up(admin)
            await_metadata(admin)
        assert upgrade() == (0, "the cluster has level 2 already\n")
        code, said = upgrade("--level", "1")
        assert code == 1 and "a level never falls" in said


def test_kafka_clients_see_and_raise_the_level_and_get_the_apis_of_it() -> None:
    with pinned() as cluster, KafkaClient(cluster.kafka.split(",")[2]) as client:

        def seen() -> tuple[dict[str, int], int, int | None]:
            """Return the features, and the newest versions of Produce and EndTxn."""
            answer = client.ask(ApiVersionsRequest("test", "1"))
            supported, newest = answer.supported_features[0], {api.api_key: api.max_version for api in answer.api_keys}
            assert (supported.name, supported.min_version, supported.max_version) == ("barnabas.level", 1, 2)
            features = {feature.name: feature.max_version_level for feature in answer.finalized_features}
            return features, newest[0], newest.get(END_TXN)

        def update(*levels: int, validate_only: bool = False) -> int:
            updates = [FeatureUpdateKey("barnabas.level", level) for level in levels]
            return client.ask(UpdateFeaturesRequest(10_000, updates, validate_only)).error_code

        assert eventually(lambda: update(2, validate_only=True) == ErrorCode.NONE)
        assert [update(3), update(0), update(2, 2)] == [
            *[ErrorCode.INVALID_UPDATE_VERSION] * 2,
            ErrorCode.INVALID_REQUEST,
        ]
        assert seen() == ({"barnabas.level": 1}, 11, None)
        for request in (EndTxnRequest("t"), ProduceRequest(acks=1)):
            with KafkaClient(cluster.kafka.split(",")[2]) as early, pytest.raises(Closed):
                early.ask(request)
        assert client.ask(InitProducerIdRequest("t")).error_code == ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        assert update(2) == ErrorCode.NONE
        assert seen() == ({"barnabas.level": 2, "transaction.version": 2, "kraft.version": 1}, 12, 5)
        assert client.ask(EndTxnRequest("t")).error_code == ErrorCode.NOT_COORDINATOR
