"""Replaces the class `KafkaContainer` of testcontainers. It runs one broker as a process, without a container.

It has every public method of that class. A method works, or has no effect because its purpose is met anyway, or raises
NotPossible because ignoring the call would mislead.
"""

import os
import re
import warnings
from collections.abc import Mapping
from contextlib import ExitStack, closing
from os import PathLike
from pathlib import Path, PurePosixPath
from typing import Any, NoReturn, Self, cast

from msgspec.structs import replace

from ..client.internals.signatures import checked
from ..client.user_text import read_user_file
from ..cluster.cluster import Cluster
from ..cluster.config.addresses import Endpoint, free_ports
from ..cluster.config.held_ports import HeldPorts
from ..cluster.config.link_ports import LOOPBACK
from ..cluster.config.settings import KAFKA_PORT, NO_KAFKA_PORT, ClusterConfig, NodeConfig
from ..cluster.container.container_data import name_cluster
from ..cluster.container.kafka_environment import Service, read_service
from ..cluster.container.kafka_listeners import PROTOCOLS
from ..cluster.container.kafka_variables import config_name
from ..cluster.directory.layout import LOG_FILE, ClusterRefused
from ..cluster.launch.backends import NotPossible
from ..cluster.launch.readiness import await_metadata
from ..cluster.launch.start_topics import set_passwords
from ..transport.endpoints import host_and_port
from .container_files import ContainerFiles, Mount

_NO_DOCKER = "the broker is a process on this machine, and there is no Docker"
_NO_FILES = "the broker has no file system of its own: give it files before the start, with `with_copy_into_container`"
_NO_NETWORK = f"the broker listens on {LOOPBACK}, where containers do not reach it: run the image of Barnabas for them"
_MISLEADING_OPTIONS = ("network", "transferables", "volumes")  # among those for Docker
_PLACES = {  # configs without an effect here: the broker has its own address and directory
    *("listeners", "host.name", "port", "advertised.listeners", "advertised.host.name", "advertised.port"),
    *("log.dir", "log.dirs", "metadata.log.dir"),
}

_ASSIGNMENT = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(\w+)[ \t]*=[ \t]*(?:"((?:\\.|[^"\\])*)"|'([^']*)'|(.*?))(?:[ \t]+#.*)?[ \t]*$""",
    re.MULTILINE,
)


class _NamedCluster(Cluster):
    """A temporary cluster with a chosen id."""

    cluster_id: str | None = None  # None: any

    def _configured(self, directory: Path) -> ClusterConfig:
        config = super()._configured(directory)
        name_cluster(config, self.cluster_id)
        return config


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
        volumes: object = None,
        transferables: object = None,
        **kwargs: object,
    ) -> None:
        if security_protocol not in PROTOCOLS:
            raise ValueError(f"security_protocol is {security_protocol!r}, expected one of: {', '.join(PROTOCOLS)}")
        self.image = image
        self.port = port
        self.listener_name = listener_name
        self.security_protocol = security_protocol
        self.env = dict(env or {})
        self._docker_options = kwargs
        self._host_port = 0  # 0: a free port
        self._cluster: Cluster | None = None  # None: not running
        self._stopped = False
        self._mounts: list[Mount] = []
        self._files: ContainerFiles | None = None  # None: not running
        for volume in cast(Any, volumes or ()):
            self.with_volume_mapping(*volume)
        for transferable in cast(Any, transferables or ()):
            self.with_copy_into_container(*transferable)

    # --- Before the start ---

    def with_env(self, key: str, value: object) -> Self:
        """Set a variable of the image, such as KAFKA_NUM_PARTITIONS. `start` reads them like `barnabas container`."""
        self.env[key] = value
        return self

    def with_envs(self, **variables: object) -> Self:
        """Set several variables."""
        self.env.update(variables)
        return self

    def with_env_file(self, env_file: str | PathLike[str]) -> Self:
        """Set the variables of a file with lines NAME=VALUE. Values may have quotes, ${NAME} and ${NAME:-DEFAULT}."""
        known = dict(os.environ)
        for name, double, single, plain in _ASSIGNMENT.findall(read_user_file(env_file)):
            text = re.sub(r'\\(["\\])', r"\1", double) or single or plain
            value = re.sub(r"\$\{(\w+)(?::-([^}]*))?\}", lambda found: known.get(found[1], found[2] or ""), text)
            self.env[name] = known[name] = value
        return self

    def with_cluster_id(self, cluster_id: str) -> Self:
        """Choose the id that the cluster tells its clients."""
        return self.with_env("CLUSTER_ID", cluster_id)

    def with_bind_ports(self, container: int | str, host: int | str | None = None) -> Self:
        """Let the broker listen at the port `host` (None: at a free port). `container` must be `self.port`."""
        self._check_exposed(container)
        port = str(host or 0).removesuffix("/tcp")
        if not (re.fullmatch("[0-9]{1,5}", port) and int(port) < 65536):
            raise ValueError(f"host is {host!r}, expected a port from 1 to 65535")
        self._host_port = int(port)
        return self

    def with_volume_mapping(self, host: str | PathLike[str], container: str, mode: object = "ro") -> Self:
        """Let the broker find certificates, password files and JAAS files at the path `container`."""
        self._mounts.append(Mount("volumes", Path(host).absolute(), PurePosixPath("/", container)))
        return self

    def with_copy_into_container(
        self, transferable: object, destination_in_container: str, mode: object = None
    ) -> Self:
        """The same for bytes, or for the path of a file or directory. A directory keeps its name in the destination."""
        if not isinstance(transferable, bytes | Path):
            raise TypeError(f"transferable has the type {type(transferable).__name__}, expected bytes or a Path")
        source = transferable if isinstance(transferable, bytes) else transferable.absolute()
        name = source.name if isinstance(source, Path) and source.is_dir() else ""
        self._mounts.append(Mount("transferables", source, PurePosixPath("/", destination_in_container, name)))
        return self

    # --- Start and stop ---

    def start(self, timeout: float = 30) -> Self:
        """Start the broker, and return when it serves. It waits as long as the start makes progress."""
        if self._cluster is not None:
            return self
        with ExitStack() as failure, closing(HeldPorts()) as ports:
            files = failure.enter_context(closing(ContainerFiles(self._mounts)))
            service = read_service(self._variables(), locate=files.locate, port=self.port)
            if ignored := sorted({*service.ignored, *self._misleading(), *files.unused()}):
                warnings.warn(f"Barnabas ignores {', '.join(ignored)}", RuntimeWarning, stacklevel=2)
            cluster = _NamedCluster(config=replace(service.config, nodes=(self._node(service, ports),)))
            cluster.cluster_id = service.cluster_id
            failure.enter_context(cluster)
            if service.users:
                with cluster.admin() as admin:
                    set_passwords(admin, service.users)
                    await_metadata(admin)
            failure.pop_all()
        self._cluster, self._files = cluster, files
        return self

    def _node(self, service: Service, ports: HeldPorts) -> NodeConfig:
        [node], [listener] = service.config.nodes, service.listeners
        place = Endpoint(LOOPBACK, self._host_port)
        if listener.protocol == "PLAINTEXT":
            return replace(node, kafka=place.plain)
        advertised = ""
        if listener.has_tls:  # certificates for testcontainers have this name
            [place] = free_ports([place], ports)
            advertised = f"localhost:{place.port}"
        return replace(
            node, kafka=NO_KAFKA_PORT, listeners=(replace(listener, address=place.plain, advertised=advertised),)
        )

    def _misleading(self) -> list[str]:
        """Return the variables and options that ask for an address, a directory or files that the broker lacks."""
        variables = (name for name, value in self.env.items() if name.startswith("KAFKA_") and value not in (None, ""))
        places = (name for name in variables if config_name(name) in _PLACES)
        return [*places, *filter(self._docker_options.get, _MISLEADING_OPTIONS)]

    def _variables(self) -> dict[str, str]:
        """Return the environment. By default it has the listeners of testcontainers, to which a protocol map refers."""
        given = {name: str(value) for name, value in self.env.items() if value is not None}
        name = self.listener_name.upper()
        ports = {"BROKER": KAFKA_PORT + (self.port == KAFKA_PORT), name: self.port}
        defaults = {"KAFKA_INTER_BROKER_LISTENER_NAME": "BROKER"}
        if self.security_protocol != "PLAINTEXT" or name in PROTOCOLS:
            defaults["KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"] = f"{name}:{self.security_protocol}"
        if "KAFKA_ADVERTISED_LISTENERS" not in given and "KAFKA_CFG_ADVERTISED_LISTENERS" not in given:
            defaults["KAFKA_LISTENERS"] = ",".join(f"{each}://:{port}" for each, port in ports.items())
        return defaults | given

    def stop(self, force: bool = True, delete_volume: bool = True) -> None:
        """Stop the broker and delete its data. A second call does nothing."""
        if self._cluster is not None:
            self._cluster.stop()
            self._cluster, self._stopped = None, True
        if self._files is not None:
            self._files.close()
            self._files = None

    def __enter__(self) -> Self:
        return self.start()

    def __exit__(self, *_: object) -> None:
        self.stop()

    # --- After the start ---

    @property
    def status(self) -> str:
        """One of "not_started", "running" and "exited"."""
        if self._cluster is None:
            return "exited" if self._stopped else "not_started"
        return "running" if self._cluster.alive() else "exited"

    def get_bootstrap_server(self) -> str:
        """Return "HOST:PORT" for Kafka clients."""
        return self._running().kafka

    def get_container_host_ip(self) -> str:
        """Return the host at which the broker listens."""
        return LOOPBACK if self._cluster is None else host_and_port(self.get_bootstrap_server())[0]

    def get_exposed_port(self, port: int | str) -> int:
        """Return the port at which the broker listens. `port` must be `self.port`."""
        self._check_exposed(port)
        return host_and_port(self.get_bootstrap_server())[1]

    def get_logs(self) -> tuple[bytes, bytes]:
        """Return the log of the node as standard output, and an empty standard error."""
        config = self._running().formatted.config
        return (config.data_of(config.nodes[0]) / LOG_FILE).read_bytes(), b""

    def _running(self) -> Cluster:
        if self._cluster is None:
            raise ClusterRefused("this broker is not running: start it, or use it in a `with` statement.")
        return self._cluster

    def _check_exposed(self, port: int | str) -> None:
        if str(port).removesuffix("/tcp") != str(self.port):
            raise ValueError(f"port {port!r} is not exposed, expected {self.port}")

    # --- Without an effect ---

    def with_kraft(self) -> Self:
        return self

    def with_name(self, name: str) -> Self:
        return self

    def with_command(self, command: object) -> Self:
        return self

    def with_exposed_ports(self, *ports: int | str) -> Self:
        return self

    def with_network_aliases(self, *aliases: str) -> Self:
        return self

    def with_tmpfs_mount(self, container_path: str, size: str | None = None) -> Self:
        return self

    def with_kwargs(self, **kwargs: object) -> Self:
        self._docker_options |= kwargs
        return self

    def maybe_emulate_amd64(self) -> Self:
        return self

    def waiting_for(self, strategy: object) -> Self:
        return self

    def configure(self) -> None:
        pass

    def tc_start(self) -> None:
        pass

    def reload(self) -> None:
        pass

    def get_container_info(self) -> None:
        pass

    # --- Impossible ---

    def with_network(self, network: object) -> NoReturn:
        _refuse("with_network", _NO_NETWORK)

    def copy_into_container(
        self, transferable: object, destination_in_container: object, mode: object = None
    ) -> NoReturn:
        _refuse("copy_into_container", _NO_FILES)

    def copy_from_container(self, source_in_container: object, destination_on_host: object) -> NoReturn:
        _refuse("copy_from_container", _NO_FILES)

    def create_file(self, content: object, path: object) -> NoReturn:
        _refuse("create_file", _NO_FILES)

    def exec(self, command: object) -> NoReturn:
        _refuse("exec", "there is no container to run it in: use an admin client, or KAFKA_CREATE_TOPICS for topics")

    def wait(self) -> NoReturn:
        _refuse("wait", "the broker runs until `stop` is called")

    def get_container_id(self) -> NoReturn:
        _refuse("get_container_id", _NO_DOCKER)

    def get_docker_client(self) -> NoReturn:
        _refuse("get_docker_client", _NO_DOCKER)

    def get_wrapped_container(self) -> NoReturn:
        _refuse("get_wrapped_container", f"{_NO_DOCKER}: `start` has waited for it, and Cluster can kill or pause it")


def _refuse(method: str, reason: str) -> NoReturn:
    raise NotPossible(f"`{method}` is not possible, since {reason}.")
