"""Stores backups in S3, with the library obstore. Only a command loads it, because it hangs after a fork."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from datetime import timedelta

from ...storage.disk.interface import Buffer
from .manifest import BackupError

_KEY, _SECRET = "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"
RETRY_S = 15


class S3Store:
    """obstore reads the other variables itself, such as AWS_ENDPOINT_URL and AWS_REGION."""

    def __init__(self, url: str) -> None:
        self.name = url
        found = re.fullmatch(r"s3://([a-z0-9][a-z0-9.-]+)((?:/[\w=-][\w.=-]*)*)/?", url, re.ASCII)
        if found is None:
            raise BackupError(f"{url!r} is not s3://BUCKET/PREFIX, with letters, digits and .-_= between the slashes.")
        if not (os.environ.get(_KEY) and os.environ.get(_SECRET)):  # obstore would ask the cloud's metadata service
            raise BackupError(f"{url} needs credentials: set {_KEY} and {_SECRET}.")
        try:
            from obstore import exceptions, store
        except ImportError:
            raise BackupError(f"{url} needs obstore: install Barnabas with its extra `s3`.") from None
        self._errors = exceptions
        with self._explained():
            self._bucket = store.S3Store(
                found[1],
                prefix=found[2].strip("/") or None,
                client_options={"allow_http": True, "timeout": timedelta(minutes=2)},
                retry_config={"retry_timeout": timedelta(seconds=RETRY_S)},
            )

    @contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except (self._errors.BaseError, OSError, ValueError) as error:
            text = str(error).partition("\n\nDebug source")[0]
            if code := re.search(r"<Code>(\w{1,60})</Code>", text):
                of_login = re.search(r"\b40[13] ", text)
                advice = f"check {_KEY}, {_SECRET} and their rights" if of_login else "check the bucket"
                raise BackupError(f"{self.name} is refused with {code[1]}: {advice}.") from None
            raise BackupError(f"{self.name} cannot be used: {text.rpartition(' - ')[2][:200]!r}.") from None

    def put(self, name: str, data: Buffer, *, replace: bool = False) -> bool:
        with self._explained(), suppress(self._errors.AlreadyExistsError):
            self._bucket.put(name, bytes(data), mode="overwrite" if replace else "create", use_multipart=False)
            return True
        return self.get(name) == data  # the answer to a first attempt was lost

    def get(self, name: str) -> bytes | None:
        with self._explained(), suppress(FileNotFoundError):
            return bytes(self._bucket.get(name).bytes())
        return None

    def sizes(self, folder: str) -> dict[str, int]:
        with self._explained():
            return {file["path"]: file["size"] for page in self._bucket.list(folder) for file in page}

    def delete(self, name: str) -> None:
        with self._explained(), suppress(FileNotFoundError):
            self._bucket.delete(name)

    def writing(self) -> AbstractContextManager[object]:
        """A lock would outlive a dead backup. So two backups both run, and `Place.finish` refuses the slower one."""
        return nullcontext()
