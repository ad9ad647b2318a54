"""Commands import only the modules that they need, because imports take most of the time to the first output."""

import subprocess
import sys

import pytest

from barnabas import Cluster

pytestmark = pytest.mark.xdist_group("imports")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(1) as running:  # processes, because --data does not find threads
        running.create_topic("t")
        yield running


@pytest.mark.parametrize(
    ("words", "needless"),
    [
        ("topic list", {"barnabas.client.internals.consumer_core", "barnabas.storage.records.batch", "crc32c"}),
        ("consume t --to-end", {"barnabas.actors.clients.group_member", "barnabas.client.internals.producer_core"}),
    ],
)
@pytest.mark.parametrize("option", ["--data", "--bootstrap"])
def test_commands_for_scripts_import_only_what_they_need(cluster: Cluster, words, needless, option) -> None:
    code = "import sys, barnabas.cli.main as m; assert m.main() == 0; print(*sys.modules)"
    where = str(cluster.directory) if option == "--data" else cluster.bootstrap
    command = [sys.executable, "-c", code, *words.split(), option, where]
    loaded = set(subprocess.run(command, capture_output=True, text=True, check=True).stdout.split())
    assert "zmq" in loaded
    assert loaded & {*needless, "barnabas.cli.chaos", "barnabas.registry", "http.client", "rich", "tomllib"} == set()
    assert (
        loaded & {"barnabas.cluster.launch.supervisor", "barnabas.cluster.directory.formatting", "logging.handlers"}
        == set()
    )
    assert "barnabas.storage.disk.real" not in loaded
    assert "psutil" not in loaded or sys.platform != "linux"


def test_a_backup_imports_no_controller_and_no_other_command(cluster: Cluster, tmp_path) -> None:
    code = "import sys, barnabas.cli.main as m; assert m.main() == 0; print(*sys.modules)"
    command = [sys.executable, "-c", code, "backup", "create", str(tmp_path), "--data", str(cluster.directory)]
    loaded = set(subprocess.run(command, capture_output=True, text=True, check=True).stdout.split())
    assert "barnabas.cluster.backup.copier" in loaded
    assert loaded & {"barnabas.actors.controller.topics", "barnabas.cli.parsers.bench"} == set()
