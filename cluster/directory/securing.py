"""Prepares the data directory of a secure cluster, and keeps a secure cluster from becoming open by accident."""

import fcntl
import os
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path

from ..config.addresses import parse_address
from ..config.settings import ClusterConfig
from .layout import ClusterRefused, FormattedCluster, read_formatted
from .own_secrets import cluster_keys, keep_private, write_secret
from .secret_files import SecretFiles

PASSWORD_BYTES = 16
LOOPBACK = ("localhost", "127.0.0.1", "::1")


def is_secure(data: Path) -> bool:
    """Whether the cluster in this directory was secure at its last start. Without a runtime file, its key tells."""
    stored = read_formatted(data)
    return os.path.exists(SecretFiles(data).cluster_key) if stored is None else stored.config.cluster.secure


def check_switch(config: ClusterConfig, *, opening: bool) -> None:
    """Raise ClusterRefused if the cluster cannot be secure, or if it would become open although it is not `opening`."""
    data = Path(config.cluster.data).absolute()
    if not config.cluster.secure:
        if not opening and is_secure(data):
            raise ClusterRefused(
                f"the cluster in {data} is secure, but this configuration is not: say `secure = true` in [cluster], "
                "or open the cluster to everybody with --no-secure or Cluster(secure=False)."
            )
    elif config.level < 2:
        raise ClusterRefused("a secure cluster needs cluster level 2 for its users: remove `level` from [cluster].")
    elif find_spec("cryptography") is None:
        raise ClusterRefused("a secure cluster needs cryptography: install Barnabas with its extra `secure`")


def need_secrets(data: Path) -> None:
    """Raise ClusterRefused if a machine of a secure cluster lacks a file that must be the same on all machines."""
    files = SecretFiles(data)
    for path in (files.cluster_key, files.authority, files.password):
        if not os.path.exists(path):
            raise ClusterRefused(
                f"{path} is missing, and all machines of a secure cluster need the same secrets: copy the directory "
                f"{files.directory.name} from another machine. If no machine has it yet, add --make-secrets once."
            )


def make_secrets(config: ClusterConfig, hosts: tuple[str, ...] = ()) -> None:
    """Write the secret files that are missing, and renew the brokers' certificate if necessary. `hosts` are more
    addresses for it than the configuration has. Raises ClusterRefused.
    """
    from secrets import token_hex

    from ...transport.zmq_sockets.curve import CurveKeys
    from .certificates import make_authority, renew_server

    files = SecretFiles(Path(config.cluster.data).absolute())
    try:
        files.directory.mkdir(0o700, parents=True, exist_ok=True)
        lock = os.open(files.directory, os.O_RDONLY)
    except OSError as error:
        raise ClusterRefused(f"{files.directory} cannot be made: {(error.strerror or 'impossible').lower()}.") from None
    with _holding(lock):
        for path in (files.data, files.directory, *files.directory.iterdir()):
            keep_private(path)  # a copy may have lost its modes
        if not files.cluster_key.exists():
            write_secret(files.cluster_key, CurveKeys.new().secret + "\n")
        if not files.password.exists():
            write_secret(files.password, token_hex(PASSWORD_BYTES) + "\n")
        if not files.authority.exists():
            make_authority(files, config.cluster.name)
        renew_server(files, config.cluster.name, _hosts(config, hosts))
        os.fsync(lock)
    cluster_keys(files.data)


@contextmanager
def _holding(lock: int) -> Iterator[None]:
    """Lock the open directory of the secrets, and close it at the end. Several nodes may share one data directory."""
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield
    finally:
        os.close(lock)


def secure_directories(formatted: FormattedCluster) -> None:
    """Complete the secrets of a secure cluster, and close its directories to other users. Raises ClusterRefused."""
    config = formatted.config
    if not config.cluster.secure:
        return
    make_secrets(config, _places(formatted))
    for node in config.nodes:
        if formatted.is_here(node.id) and os.path.isdir(config.data_of(node)):
            keep_private(config.data_of(node))


def renew_certificate(formatted: FormattedCluster) -> None:
    """Renew the brokers' certificate if necessary, and make no other secret. Raises ClusterRefused and OSError."""
    from .certificates import renew_server

    config = formatted.config
    files = SecretFiles(Path(config.cluster.data).absolute())
    with _holding(os.open(files.directory, os.O_RDONLY)):
        renew_server(files, config.cluster.name, _hosts(config, _places(formatted)))


def _places(formatted: FormattedCluster) -> tuple[str, ...]:
    listeners = [listener for node in formatted.config.nodes for listener in formatted.listeners_of(node)]
    return tuple(place for listener in listeners for place in (listener.address, listener.advertised))


def _hosts(config: ClusterConfig, more: tuple[str, ...]) -> set[str]:
    """Return the names and IP addresses by which clients may reach a broker or the registry."""
    endpoints = [endpoint for node in config.nodes for endpoint in node.endpoints]
    endpoints += filter(None, map(parse_address, more))
    hosts = {socket.gethostname() if each.is_wildcard else each.host.strip("[]") for each in endpoints}
    return {host.lower() for host in (*hosts, *LOOPBACK) if host and host.isascii()}
