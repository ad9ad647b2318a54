"""The steps of the job for GitHub Actions run, with a free port in place of 9092."""

import os
import re
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from barnabas.cluster.config.shipped import CONFIGS
from support.real_clusters import home, own_ports

EXAMPLES = CONFIGS / "examples"


@pytest.mark.long
@pytest.mark.skipif(find_spec("pip") is None, reason="pip is not installed")
def test_the_steps_of_the_job_run(tmp_path):
    [free] = own_ports(1)
    steps = re.findall(r"run: (.*)", (EXAMPLES / "github-actions.yml").read_text().replace("9092", str(free.port)))
    (tmp_path / "requirements-test.txt").write_text("--no-index\nbarnabas\n")  # it is installed already
    (tmp_path / "npm").write_text(
        "#!/usr/bin/env python\nimport os, confluent_kafka\n"
        "producer = confluent_kafka.Producer({'bootstrap.servers': os.environ['KAFKA_BOOTSTRAP_SERVERS']})\n"
        "producer.produce('from-the-suite', b'x')\nassert producer.flush(60) == 0\n"
    )
    (tmp_path / "npm").chmod(0o755)
    with home(tmp_path) as place:
        path = os.pathsep.join([str(tmp_path), str(Path(sys.executable).parent), os.environ["PATH"]])
        env = {**place.env, "PATH": path, "RUNNER_TEMP": str(tmp_path)}
        env |= {"PIP_DISABLE_PIP_VERSION_CHECK": "1", "PIP_NO_DEPS": "1"}
        printed = [subprocess.check_output(["bash", "-ec", step], cwd=tmp_path, env=env, text=True) for step in steps]
    assert "from-the-suite" in printed[3] and "stopped 1 node" in printed[4]
