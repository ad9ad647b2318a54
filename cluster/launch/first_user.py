"""Creates the first user of a secure cluster, once. A later start does not undo its change or its deletion."""

import time
from contextlib import suppress

from ...actors.errors import ErrorCode
from ...client import Admin
from ...client.errors import BarnabasError, Refused
from ...transport.clock import monotonic
from ..config.settings import FIRST_USER
from ..directory.layout import ClusterRefused, FormattedCluster
from ..directory.own_secrets import read_secret, write_secret
from ..directory.secret_files import SecretFiles

CREATED_FILE = "first-user"  # in DATA; it has the id of the cluster. Not among the secrets, which other machines copy
LEVEL_PATIENCE = 10.0  # seconds for a cluster of an earlier release to raise its level


def lacks_first_user(formatted: FormattedCluster) -> bool:
    """Whether this start must create the user. Only machines with a controller do: no new machine can have one."""
    config = formatted.config
    if not config.cluster.secure or not any(formatted.is_here(node.id) for node in config.controllers):
        return False
    with suppress(OSError):
        return (formatted.directory / CREATED_FILE).read_bytes().strip() != formatted.cluster_id.encode()
    return True


def create_first_user(admin: Admin, formatted: FormattedCluster) -> bool:
    """Create the user with the password in its secret file. Return False if it exists. Raises ClusterRefused."""
    password = read_secret(SecretFiles(formatted.directory).password)
    try:
        new = _create(admin, password)
    except (BarnabasError, ValueError) as error:
        raise ClusterRefused(f"the user {FIRST_USER} cannot be created: {str(error).removesuffix('.')}.") from None
    note_first_user(formatted)
    return new


def note_first_user(formatted: FormattedCluster) -> None:
    """Keep later starts on this machine from creating the user. Raises ClusterRefused."""
    write_secret(formatted.directory / CREATED_FILE, formatted.cluster_id + "\n")


def _create(admin: Admin, password: str) -> bool:
    deadline = monotonic() + LEVEL_PATIENCE
    while True:
        try:
            admin.create_user(FIRST_USER, password)
        except Refused as refusal:
            if refusal.code is ErrorCode.DUPLICATE_RESOURCE:
                return False
            if refusal.code is not ErrorCode.UNSUPPORTED_VERSION or monotonic() > deadline:
                raise
        else:
            return True
        time.sleep(0.02)  # no request waits until the level is raised
