"""Keeps the secrets that a configuration has in its listeners out of `cluster.json`, in a file for the owner only."""

from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from ...transport.pem import is_pem_text
from ..config.settings import ClusterConfig, Listener
from .private_file import write_private
from .secret_files import SecretFiles

_Secrets = dict[int, dict[str, dict[str, Any]]]  # by node, by name of the listener, by key


def path_of(data: Path) -> Path:
    return SecretFiles(data).directory / "listeners.json"


def store_secrets(config: ClusterConfig) -> ClusterConfig:
    """Write the secrets to their file, and return the configuration without them. Raises OSError."""
    secrets: _Secrets = {}
    nodes = []
    for node in config.nodes:
        listeners = []
        for listener in node.listeners:
            if found := _secrets_in(listener):
                secrets.setdefault(node.id, {})[listener.name] = found
            listeners.append(replace(listener, **{key: getattr(Listener(), key) for key in found}))
        nodes.append(replace(node, listeners=tuple(listeners)))
    path = path_of(Path(config.cluster.data))
    if not secrets:
        path.unlink(missing_ok=True)
        return config
    path.parent.mkdir(mode=0o700, exist_ok=True)
    write_private(path, msgspec.json.encode(secrets))
    return replace(config, nodes=tuple(nodes))


def _secrets_in(listener: Listener) -> dict[str, Any]:
    texts = [key for key in ("certificate", "key", "ca") if is_pem_text(getattr(listener, key) or "")]
    return {key: value for key in (*texts, "key_password", "ca_password", "users") if (value := getattr(listener, key))}


def with_secrets(config: ClusterConfig) -> ClusterConfig:
    """Undo `store_secrets`. Another user than the owner gets no secrets. Raises OSError or msgspec.MsgspecError."""
    try:
        secrets = msgspec.json.decode(path_of(Path(config.cluster.data)).read_bytes(), type=_Secrets)
    except (FileNotFoundError, PermissionError):
        return config
    nodes = []
    for node in config.nodes:
        own = secrets.get(node.id, {})
        nodes.append(replace(node, listeners=tuple(replace(each, **own.get(each.name, {})) for each in node.listeners)))
    return replace(config, nodes=tuple(nodes))
