"""Turns the keys and values of records into Python objects, for tests: from JSON, or with a registered schema."""

import json
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from ..client import ConsumerRecord
from ..client.access import Access

if TYPE_CHECKING:
    from ..registry.framing import Decoder
    from ..registry.rest_client import RestClient


class Record(NamedTuple):
    """A `ConsumerRecord` whose key and value may be decoded. `decode_error` says why the value is still bytes."""

    topic: str
    partition: int
    offset: int
    timestamp: int
    key: Any
    value: Any
    headers: tuple[tuple[str, bytes | None], ...]
    decode_error: str = ""


class RecordDecoder:
    """Decodes with the registry at this URL. None: the cluster has no registry."""

    def __init__(self, access: Access, registry: str | None) -> None:
        self._schemas = None if registry is None else _schemas_at(registry, access)

    def decode(self, raw: ConsumerRecord) -> Record:
        """A key without a schema stays bytes, because "42" is usually a name. Raises if the registry fails."""
        record = Record(*raw)
        with suppress(ValueError):
            if raw.key is not None and (document := self._unframed(raw, "key")):
                record = record._replace(key=json.loads(document))
        if raw.value is None:
            return record
        try:
            document = self._unframed(raw, "value") or raw.value
            return record._replace(value=json.loads(document.decode()))
        except (json.JSONDecodeError, UnicodeDecodeError, RecursionError) as error:
            hint = "; the cluster has no registry" if self._schemas is None and raw.value.startswith(b"\0") else ""
            return record._replace(decode_error=f"it is not JSON ({error}){hint}")
        except ValueError as error:
            return record._replace(decode_error=str(error))

    def _unframed(self, raw: ConsumerRecord, part: str) -> bytes | None:
        """Return JSON, or None if the data names no schema. Raises ValueError if it does not fit its schema."""
        if self._schemas is None:
            return None
        from ..registry.formats.schema import InvalidValue

        try:
            found = self._schemas.decode_part(raw, part)
        except InvalidValue as error:
            raise ValueError(str(error)) from None
        return None if found is None else found[1]


def _schemas_at(url: str, access: Access) -> "Decoder":
    from ..registry.framing import Decoder

    return Decoder(own_registry(url, access))


def own_registry(url: str, access: Access) -> "RestClient":
    """Return a client that logs in with the cluster's own key."""
    import ssl

    from ..registry.own_login import own_login
    from ..registry.rest_client import RestClient

    client = RestClient(url)
    if client.has_tls:
        client.trust = ssl.create_default_context(cadata=access.authority)
        client.log_in(own_login(access))
    return client
