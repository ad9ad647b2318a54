"""Access files: the addresses and keys with which a client reaches a secure cluster.

`barnabas access export NAME` writes one. It is a JSON object, and as secret as a password.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from os import PathLike
from typing import TYPE_CHECKING

from .arguments import WrongValue
from .runtime import endpoints
from .user_text import NotText, expand_home, read_user_file

if TYPE_CHECKING:  # they load ZeroMQ
    from ..transport.zmq_sockets.curve import CurveKeys
    from ..transport.zmq_sockets.handshakes import Refusal

ACCESS_VARIABLE = "BARNABAS_ACCESS"
MAX_FILE_BYTES = 1 << 20  # a real file has about 1 KiB
_KEYS = ("cluster_key", "public_key", "secret_key")
_EXPORT = "`barnabas access export NAME`"


@dataclass(frozen=True)
class Access:
    """The addresses of a cluster, with the keys for it if it is secure. `Cluster.access` and `Access.read` return one.
    Clients take it as `access`, or in place of `bootstrap`.
    """

    bootstrap: str
    keys: CurveKeys | None = None  # None: the cluster is not secure
    user: str = ""  # only for people: the cluster finds the user by the key
    authority: str = field(default="", repr=False)  # the certificate that Kafka and HTTP clients trust, in PEM
    source: str = field(default="", compare=False)  # the file, for error messages
    impatient: bool = field(default=False, compare=False)  # a client that nodes refuse ends, and does not try again

    @classmethod
    def read(cls, path: str | PathLike[str]) -> Access:
        """Read an access file. Raises ValueError, whose message never quotes the file."""
        name = expand_home(os.fspath(path))
        if "secret_key" in name and not os.path.exists(name):
            raise WrongValue("expected the path of an access file, not its content")
        try:
            if os.path.getsize(name) > MAX_FILE_BYTES:
                raise WrongValue(f"it has more than {MAX_FILE_BYTES} bytes")
            return replace(_parse(read_user_file(name)), source=name)
        except OSError as error:
            problem = (error.strerror or "unreadable").lower()
        except (NotText, WrongValue) as error:
            problem = str(error)
        raise WrongValue(f"the access file {name} cannot be used: {problem}; {_EXPORT} writes one")

    def as_text(self) -> str:
        """Return the content of an access file, with the secret key. Raises ValueError if there are no keys."""
        if self.keys is None:
            raise WrongValue("a cluster that is not secure has no access files")
        import json

        keys = dict(zip(_KEYS, (self.keys.cluster, self.keys.public, self.keys.secret), strict=True))
        content = {"user": self.user, "bootstrap": self.bootstrap, **keys, "ca_certificate": self.authority}
        return json.dumps(content, indent=2) + "\n"


Bootstrap = str | Sequence[str] | Access
AccessFile = str | PathLike[str] | Access


def _parse(text: str) -> Access:
    import json

    from ..transport.zmq_sockets.curve import CurveKeys, is_key, public_key_of

    try:
        content = json.loads(text)
    except (ValueError, RecursionError) as error:
        line = f" in line {error.lineno}" if isinstance(error, json.JSONDecodeError) else ""
        raise WrongValue(f"it is not JSON{line}") from None
    if not isinstance(content, dict):
        raise WrongValue("it is not a JSON object")
    content = {"user": "", "ca_certificate": ""} | content
    for name in ("bootstrap", *_KEYS, "user", "ca_certificate"):
        if not isinstance(content.get(name), str):
            raise WrongValue(f'"{name}" is {"not a string" if name in content else "missing"}')
        if name in _KEYS and not is_key(content[name]):
            raise WrongValue(f'"{name}" is not a key of 40 characters in Z85')
    keys = CurveKeys(*(content[name] for name in _KEYS))
    if public_key_of(keys.secret) != keys.public:
        raise WrongValue('"public_key" does not belong to "secret_key"')
    try:
        endpoints(content["bootstrap"])
    except WrongValue:
        raise WrongValue('"bootstrap" is not HOST:PORT, or several with commas between') from None
    return Access(content["bootstrap"], keys, content["user"], content["ca_certificate"])


def chosen_access(bootstrap: Bootstrap | None, access: AccessFile | None) -> Access:
    """Combine the arguments of a client. `bootstrap` comes before the addresses of an access file."""
    if isinstance(bootstrap, Access):
        if access is None:
            return bootstrap
        bootstrap = bootstrap.bootstrap
    if access is None:
        access = os.environ.get(ACCESS_VARIABLE) or None
    if bootstrap is None and access is None:
        raise WrongValue(f"give bootstrap, as 'host:port', or an access file, as access= or in {ACCESS_VARIABLE}")
    found = Access("") if access is None else access if isinstance(access, Access) else Access.read(access)
    if bootstrap is None:
        return found
    return replace(found, bootstrap=",".join(endpoints(bootstrap)))


def refusal_sentence(access: Access, endpoint: str, refusal: Refusal) -> str:
    """Say why a node does not accept a client with this access, and what to do."""
    from ..transport.zmq_sockets.handshakes import Refusal

    source = access.source or "these keys"
    advice = {
        Refusal.NEEDS_KEY: f", and this client has no access file: write one with {_EXPORT}, and name it in access=, "
        f"--access or {ACCESS_VARIABLE}",
        Refusal.NOT_SECURE: f". Correct the address, or use this client without {source}",
        Refusal.OTHER_CLUSTER: f". Correct the address, or replace {source} with {_EXPORT}",
        Refusal.NO_NODE: ". Correct the address",
        Refusal.UNKNOWN_KEY: f": the key or its user was deleted. Replace {source} with {_EXPORT}",
    }
    if access.keys is not None and access.keys.public == access.keys.cluster:
        advice = {}  # the nodes' own key, which no export replaces
    return f"the node at {endpoint.removeprefix('tcp://')} {refusal.value}{advice.get(refusal, '')}"
