"""Reads and writes secret files, and gives the nodes and the cluster's own clients their key."""

from pathlib import Path
from typing import TYPE_CHECKING

from ...client.access import Access
from ...client.user_text import NotText, read_user_file
from .layout import ClusterRefused, FormattedCluster
from .private_file import write_private
from .secret_files import SecretFiles

if TYPE_CHECKING:
    from ...transport.zmq_sockets.curve import CurveKeys


def read_secret(path: Path) -> str:
    """Return the text of one of these files, without white space around it. Raises ClusterRefused."""
    try:
        return read_user_file(path).strip()
    except OSError as error:
        problem = (error.strerror or "unreadable").lower()
    except NotText as error:
        problem = str(error)
    raise ClusterRefused(f"the secret file {path} cannot be read: {problem}.")


def write_secret(path: Path, text: str) -> None:
    """Replace one of these files. Raises ClusterRefused."""
    try:
        write_private(path, text.encode())
    except OSError as error:
        raise ClusterRefused(f"{path} cannot be written: {(error.strerror or 'unwritable').lower()}.") from None


def keep_private(path: Path) -> None:
    """Take all rights to a file or directory from others than its owner. Raises ClusterRefused."""
    try:
        if (mode := path.stat().st_mode) & 0o077:
            path.chmod(mode & 0o7700)
    except OSError as error:
        raise ClusterRefused(
            f"{path} cannot be closed to other users, as a secure cluster needs: "
            f"{(error.strerror or 'impossible').lower()}; let this user own it."
        ) from None


def cluster_keys(data: Path) -> "CurveKeys":
    """Return the key pair of the nodes of the secure cluster in this data directory. Raises ClusterRefused."""
    from ...transport.zmq_sockets.curve import CurveKeys, is_key, public_key_of

    path = SecretFiles(data).cluster_key
    secret = read_secret(path)
    if not is_key(secret):
        raise ClusterRefused(f"the secret file {path} is damaged, expected 40 characters of Z85: put back a copy.")
    public = public_key_of(secret)
    return CurveKeys(public, public, secret)


def own_access(formatted: FormattedCluster) -> Access:
    """Return the access for the cluster's own clients. In a secure cluster it has the key of the nodes."""
    if not formatted.config.cluster.secure:
        return Access(formatted.bootstrap)
    files = SecretFiles(formatted.directory)
    keys, authority = cluster_keys(formatted.directory), read_secret(files.authority) + "\n"
    return Access(formatted.bootstrap, keys, authority=authority)
