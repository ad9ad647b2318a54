"""The changes that `console --write` allows. Each function returns the URL of the page that shows its result."""

from collections.abc import Callable

from ...client import Producer
from ...client.arguments import WrongValue
from ...client.json_records import Headers
from ...cluster.node.registry_libraries import need_libraries
from ...registry.formats.schema import InvalidValue
from ...registry.framing import encoder
from ...storage.limits import MAX_BATCH
from ..common.configs import given
from ..groups import named_places, reset_position
from ..produce import parse_headers
from .forms import Form, url
from .pages import stored_record
from .sources import Sources

PATIENCE_MS = 10_000  # long enough for a failover


def send(sources: Sources, form: Form) -> str:
    key = _encoded(sources, form, "key") if form["key"] else None
    value = None if form["tombstone"] else _encoded(sources, form, "value")
    return _sent(
        sources, form, form["topic"], form.number("partition"), key, value, parse_headers(form.lines("header"))
    )


def resend(sources: Sources, form: Form) -> str:
    """Send the very bytes, with the present time. In its own topic, the record keeps its partition."""
    record = stored_record(sources, form)
    partition = record.partition if form["to"] == record.topic else None
    return _sent(sources, form, form["to"], partition, record.key, record.value, list(record.headers))


def create(sources: Sources, form: Form) -> str:
    partitions, replication = (-1 if (n := form.number(name)) is None else n for name in ("partitions", "replication"))
    configs = given([line.strip() for line in form.lines("config")])
    sources.admin.create_topic(form["topic"].strip(), partitions, replication, configs, PATIENCE_MS / 1000)
    return url("partitions", topic=form["topic"].strip())


def reset(sources: Sources, form: Form) -> str:
    admin, timeout = sources.admin, PATIENCE_MS / 1000
    places = named_places(admin, [form["topic"]], timeout) if form["topic"] else None
    offsets = admin.plan_reset(form["group"], reset_position(form["to"].strip()), places, timeout)
    admin.set_group_offsets(form["group"], offsets, timeout)
    return url("group", group=form["group"])


def _encoded(sources: Sources, form: Form, part: str) -> bytes:
    data, subject = form[part].encode(), form[f"{part}_subject"]
    if not subject:
        return data
    need_libraries()
    try:
        return encoder(sources.needed_registry(), subject, None)(data)
    except InvalidValue as error:
        raise WrongValue(f"the {part} does not fit the schema of {subject}: {error}") from None


def _sent(
    sources: Sources,
    form: Form,
    topic: str,
    index: int | None,
    key: bytes | None,
    value: bytes | None,
    headers: Headers,
) -> str:
    with Producer(
        sources.access,
        linger_ms=0,
        max_record_bytes=MAX_BATCH,
        delivery_timeout_ms=PATIENCE_MS,
        topic_timeout_ms=2_000,
        partitioner=form["partitioner"] or "murmur2_random",
    ) as producer:
        place = producer.send(topic, value, key, headers=headers, partition=index).result()
    return url("record", topic=topic, partition=place.partition, offset=place.offset, sent=1)


CHANGES: dict[str, Callable[[Sources, Form], str]] = {each.__name__: each for each in (send, resend, create, reset)}
