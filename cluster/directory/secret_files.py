"""The names of the secret files of a secure cluster, in `DATA/secrets`."""

from pathlib import Path
from typing import NamedTuple


class SecretFiles(NamedTuple):
    """The files of the cluster with this data directory."""

    data: Path

    @property
    def directory(self) -> Path:
        return self.data / "secrets"

    @property
    def authority(self) -> Path:
        """The certificate that clients trust. It is the only file here that is no secret."""
        return self.directory / "ca.pem"

    @property
    def server(self) -> Path:
        """The private key and the certificate of all brokers and of the registry, in PEM."""
        return self.directory / "server.pem"
