"""The port for metrics with TLS and a login."""

import json
import subprocess
import sys
from base64 import b64encode
from contextlib import closing
from http.client import HTTPSConnection

import pytest

from barnabas import Cluster
from barnabas.client import acls_for
from support.certificates import client_context


@pytest.mark.parametrize(
    ("security", "statuses"), [pytest.param("tls", [200] * 4, marks=pytest.mark.long), ("login", [401, 401, 403, 200])]
)
def test_metrics_need_what_the_cluster_file_says_and_health_checks_no_login(tmp_path, security, statuses):
    data, file = tmp_path / "data", tmp_path / "cluster.toml"
    file.write_text(
        f'[cluster]\ndata = "{data}"\nsecure = true\nmetrics_security = "{security}"\n'
        '[[node]]\nid = 1\nactors = ["controller", "broker"]\naddress = "tcp://127.0.0.1:0"\nmetrics = "127.0.0.1:0"\n'
    )
    with Cluster(config=file, data=data) as cluster, cluster.admin() as admin:
        trust = client_context(str(data / "secrets" / "ca.pem"))

        def status(path, login=None):
            with closing(HTTPSConnection(cluster.metrics[1].removeprefix("https://"), context=trust)) as connection:
                connection.request(
                    "GET", path, headers={"Authorization": b"Basic " + b64encode(login)} if login else {}
                )
                return connection.getresponse().status

        for user in ("ann", "bob"):
            admin.create_user(user, "pw")
        admin.create_acls(acls_for("ann", "describe", cluster=True))
        for path in ("/metrics", "/metrics/cluster"):
            assert [status(path, login) for login in (None, b"ann:no", b"bob:pw", b"ann:pw")] == statuses
        assert status("/health/live") == 200
        subprocess.run([sys.executable, "-m", "barnabas", "health", "--node", "1", "--data", data], check=True)
        read_by_older_releases = json.loads((data / "cluster.json").read_text())["config"]
        assert "metrics_security" not in read_by_older_releases["cluster"]
        assert "metrics" not in read_by_older_releases["node"][0]
