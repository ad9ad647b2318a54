"""Replaces the class `KafkaContainer` of testcontainers. It runs one broker as a process, without a container."""

import warnings
from collections.abc import Mapping
from typing import Self

from ..client.internals.signatures import checked
from ..cluster.cluster import Cluster
from ..cluster.config.link_ports import LOOPBACK
from ..cluster.config.loading import local
from ..cluster.config.overrides import VARIABLES, with_kafka_ports, with_variables
from ..cluster.directory.layout import ClusterRefused
from ..transport.endpoints import host_and_port


@checked()
class KafkaContainer:
    """One broker on a free port. Arguments that only concern Docker, such as `image`, have no effect."""

    def __init__(
        self,
        image: str = "",
        port: int = 9093,
        wait_strategy_check_string: str = "",
        listener_name: str = "PLAINTEXT",
        security_protocol: str = "PLAINTEXT",
        *,
        env: Mapping[str, object] | None = None,
        **kwargs: object,
    ) -> None:
        if security_protocol != "PLAINTEXT":
            raise ValueError(f"security_protocol is {security_protocol!r}, but Barnabas supports only 'PLAINTEXT'")
        self.image = image
        self.port = port
        self.env = dict(env or {})
        self._host_port = 0  # 0: a free port
        self._cluster: Cluster | None = None  # None: not running

    def with_kraft(self) -> Self:
        """Change nothing: the broker never needs ZooKeeper."""
        return self

    def with_env(self, key: str, value: object) -> Self:
        """Set a broker config by its variable, such as KAFKA_NUM_PARTITIONS. `start` warns about ignored ones."""
        self.env[key] = value
        return self

    def with_bind_ports(self, container: int | str, host: int | str | None = None) -> Self:
        """Let the broker listen at the port `host` (None: at a free port). `container` must be `self.port`."""
        self._check_exposed(container)
        self._host_port = int(host or 0)
        return self

    def start(self, timeout: float = 30) -> Self:
        """Start the broker, and return when it serves. It waits as long as the start makes progress."""
        if self._cluster is not None:
            return self
        if ignored := sorted(name for name in self.env if name.startswith("KAFKA_") and name not in VARIABLES):
            warnings.warn(f"Barnabas ignores {', '.join(ignored)}", RuntimeWarning, stacklevel=2)
        config = with_variables(local(1), self.env)
        self._cluster = Cluster(config=with_kafka_ports(config, self._host_port) if self._host_port else config).start()
        return self

    def stop(self, force: bool = True, delete_volume: bool = True) -> None:
        """Stop the broker and delete its data. A second call does nothing."""
        if self._cluster is not None:
            self._cluster.stop()
            self._cluster = None

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()

    def get_bootstrap_server(self) -> str:
        """Return "HOST:PORT" for Kafka clients."""
        if self._cluster is None:
            raise ClusterRefused("this broker is not running: start it, or use it in a `with` statement.")
        return self._cluster.kafka

    def get_container_host_ip(self) -> str:
        """Return the host at which the broker listens."""
        return LOOPBACK

    def get_exposed_port(self, port: int | str) -> int:
        """Return the port at which the broker listens. `port` must be `self.port`."""
        self._check_exposed(port)
        return host_and_port(self.get_bootstrap_server())[1]

    def _check_exposed(self, port: int | str) -> None:
        if str(port).removesuffix("/tcp") != str(self.port):
            raise ValueError(f"port {port!r} is not exposed, expected {self.port}")
