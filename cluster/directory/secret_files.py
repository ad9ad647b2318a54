"""The names of the secret files of a secure cluster, in `DATA/secrets`."""

from pathlib import Path
from typing import NamedTuple

from ..config.settings import FIRST_USER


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

    @property
    def authority_key(self) -> Path:
        """The private key that signs the brokers' certificate, in PEM."""
        return self.directory / "ca.key"

    @property
    def cluster_key(self) -> Path:
        """The secret CURVE key of all nodes, in Z85."""
        return self.directory / "cluster.key"

    @property
    def password(self) -> Path:
        """The password with which the first user was created. The file does not follow later changes."""
        return self.directory / f"{FIRST_USER}.password"
