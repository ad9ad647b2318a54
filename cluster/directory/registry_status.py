"""The state of the schema registry, in `DATA/run/registry.status`, for `ps` and the dashboard."""

from contextlib import suppress
from typing import Literal

import msgspec

from .layout import FormattedCluster
from .process_registry import RUN, write_status_file

FILE = f"{RUN}/registry.status"


class RegistryStatus(msgspec.Struct, frozen=True):
    """The file keeps the last counts after the node has ended."""

    url: str
    state: Literal["waiting", "serving"] = "waiting"
    subjects: int = 0
    schemas: int = 0
    obstacle: str = ""  # why the start or a write waits

    def sentence(self) -> str:
        """Return the state in words, to follow the name of the node."""
        counts = (
            f"{self.subjects} subject{'s' * (self.subjects != 1)}, {self.schemas} schema{'s' * (self.schemas != 1)}"
        )
        doing = f"serves at {self.url}: {counts}" if self.state == "serving" else f"does not serve at {self.url} yet"
        return f"{doing}; {self.obstacle}" if self.obstacle else doing


def write_registry_status(formatted: FormattedCluster, status: RegistryStatus) -> None:
    write_status_file(formatted.directory / FILE, status)


def read_registry_status(formatted: FormattedCluster) -> RegistryStatus | None:
    """Return the newest state, or None if the cluster has no registry."""
    if formatted.registry is None:
        return None
    with suppress(OSError, msgspec.MsgspecError):
        return msgspec.json.decode((formatted.directory / FILE).read_bytes(), type=RegistryStatus)
    return RegistryStatus(formatted.registry)
