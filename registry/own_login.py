"""The login of commands that have the data directory. Like the cluster's key, it may do everything."""

import hmac

from ..client.access import Access


def own_login(access: Access) -> bytes:
    """Return USER:PASSWORD for the holder of the cluster's key. The name is empty, as that of no user is."""
    assert access.keys is not None, "the cluster is secure"
    return b":" + hmac.new(access.keys.secret.encode(), b"schema registry", "sha256").hexdigest().encode()
