"""Writes the access file of a user, with a new key pair."""

import os
from dataclasses import replace
from pathlib import Path

from ..client import Admin
from ..client.access import Access
from ..transport.zmq_sockets.curve import CurveKeys
from .directory.layout import ClusterRefused
from .directory.own_secrets import write_secret


def export_access(access: Access, user: str, path: Path) -> None:
    """Register a new key for the user, and write its file. `access` must allow changes of users. Raises ClusterRefused,
    or the client's errors.
    """
    if access.keys is None:
        raise ClusterRefused("only a secure cluster has access files: start it with `barnabas up --secure`.")
    if os.path.lexists(path):
        raise ClusterRefused(f"{path} exists already: remove it, or choose another file.")
    keys = CurveKeys.new(access.keys.cluster)
    write_secret(path, replace(access, keys=keys, user=user).as_text())  # first, so that no key is without its file
    try:
        with Admin(access) as admin:
            admin.add_user_key(user, keys.public)
    except BaseException:
        path.unlink()
        raise
