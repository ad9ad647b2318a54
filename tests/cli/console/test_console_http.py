"""The console over plain HTTP, at a cluster of threads. The server runs in a thread of this process."""

import asyncio
import json
import re
import threading
from contextlib import closing, contextmanager
from html import escape, unescape
from http.client import HTTPConnection
from urllib.parse import urlencode, urlsplit

import pytest

from barnabas import Cluster, Producer
from barnabas.cli.console import browsing
from barnabas.cli.console.forms import Form
from barnabas.cli.console.pages import PAGES
from barnabas.cli.console.server import ConsoleServer
from barnabas.cli.console.site import Site
from barnabas.cli.console.sources import Sources
from barnabas.client import Access
from barnabas.client.acls import acls_for
from barnabas.client.offset_ranges import RangeConsumer
from barnabas.cluster.access_files import export_access
from barnabas.registry.framing import encoder
from barnabas.registry.rest_client import RestClient
from barnabas.storage.records.batch import HEADER_SIZE, Record, encode_batch, parse_header, rebuild
from support.real_clusters import eventually


class Client:
    def __init__(self, url):
        _, self.address, self.root, *_ = urlsplit(url)

    def request(self, method, target, body=None, **headers):
        with closing(HTTPConnection(self.address, timeout=60)) as connection:
            connection.request(method, target, body, {name.replace("_", "-"): text for name, text in headers.items()})
            response = connection.getresponse()
            self.headers = response.headers
            return response.status, response.read().decode(errors="replace")

    def get(self, page, /, status=200, **fields):
        found, text = self.request("GET", f"{self.root}{page}?{urlencode(fields)}")
        assert found == status, text
        return text

    def post(self, page, /, **fields):
        return self.request("POST", self.root + page, urlencode(fields))

    def slices(self, **fields):
        """Yield the answers of a search or an export, to its end."""
        answer = {"search": "", "more": True}
        while answer.get("more", answer.get("unread")):
            yield (answer := json.loads(self.get("slice", search=answer["search"], **fields)))

    def orders(self, **fields):
        return numbers("".join(answer["html"] for answer in self.slices(topic="orders", **fields)))


def numbers(html):
    return [int(number) for number in re.findall(r"<pre>\norder (\d+)", html)]


@contextmanager
def console(access, registry=None, *, writes=False, watches=True):
    with closing(Sources(access, registry, watches=watches)) as sources, asyncio.Runner() as runner:
        server, over = ConsoleServer(Site(sources, writes=writes).answer), asyncio.Event()
        server.bind("127.0.0.1:0")
        runner.run(server.start())
        thread = threading.Thread(target=runner.get_loop().run_until_complete, args=[over.wait()])
        thread.start()
        try:
            yield Client(server.url)
        finally:
            runner.get_loop().call_soon_threadsafe(over.set)
            thread.join()
            server.close()


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=1, registry=True, isolation="thread") as running:
        yield running


@pytest.fixture(scope="module")
def web(filled):
    with console(filled.access, RestClient(filled.registry), writes=True) as client:
        yield client


# --- Search ---


def test_all_records_come_once_and_the_newest_first(web):
    pages = [numbers(answer["html"]) for answer in web.slices(topic="orders")]
    assert [number for page in pages for number in page] == list(range(299, -1, -1))
    assert max(map(len, pages)) == 50


@pytest.mark.parametrize(
    ("fields", "found"),
    [
        ({"key": "key-7"}, [207, 107, 7]),
        ({"text": "order 1"}, [*range(199, 99, -1), *range(19, 9, -1), 1]),
        ({"header": "n=0"}, [0]),
        ({"partition": 2, "until": "2023-11-14T22:13:35Z"}, [12, 7, 2]),
        ({"since": "2023-11-14T22:18:18Z"}, [299, 298]),
        ({"since": "1h"}, []),
    ],
)
def test_a_search_finds_what_fits(web, fields, found):
    assert web.orders(**fields) == found


def test_a_search_keeps_few_bytes_between_its_pages_and_loses_nothing(filled, monkeypatch):
    monkeypatch.setattr(browsing, "KEPT_BYTES", 1)
    with closing(Sources(filled.access, None, watches=False)) as sources:
        search, offsets = browsing.Browsing(sources, Form(topic="kinds")), []
        while search.has_older:
            offsets += [record.offset for record in search.older(1)]
            assert search.unread >= offsets[-1]
    assert offsets == [4, 3, 2, 1, 0]


def test_a_search_without_a_registry_says_that_it_cannot_decode(filled):
    with closing(Sources(filled.access, None, watches=False)) as sources:
        for topic, notes in {"kinds": [browsing.UNDECODED], "orders": []}.items():
            search = browsing.Browsing(sources, Form(topic=topic, text='"item"'))
            assert (search.older(), search.notes) == ([], notes)


def test_a_long_search_comes_in_slices_with_progress(web, monkeypatch):
    monkeypatch.setattr(browsing, "SLICE", 0)
    unread = [answer["unread"] for answer in web.slices(topic="orders", key="none")]
    assert unread == sorted(set(unread), reverse=True) and 0 == unread[-1] < unread[0] < 300


def test_values_are_decoded_searched_and_not_rounded(web):
    def page(**fields):
        return unescape(re.sub(r"<[^>]*>", "", "".join(each["html"] for each in web.slices(topic="kinds", **fields))))

    everything = page()
    for text in ('"item": "avro ink"', '"item": "proto ink"', "de ad be ef", ": 12345678901234567890123", ": 1.50"):
        assert text in everything
    assert "proto ink" in page(key="proto") and "avro ink" in page(text='"item":"avro')
    assert page(text='"item":"avro', raw=1) == ""


@pytest.mark.parametrize("compression", ["none", "zstd"])
def test_only_records_that_cannot_fit_are_skipped(web, filled, compression):
    """The records to find lie behind the first window, and the schema's id is large."""
    filled.create_topic(compression, 1)
    registry, subject = RestClient(filled.registry), ["subjects", "large", "versions"]
    registry.call("PUT", ["mode", "large"], dict, {"mode": "IMPORT"}, force=True)
    registry.call("POST", subject, dict, {"schema": '["long"]', "id": 0x7F010101, "version": 1})
    framed = encoder(registry, "large", 1)(b"4711")
    with Producer(filled.access, compression=compression, linger_ms=60_000) as producer:
        for value, key, headers in [(framed, None, ()), ("plain", "a key", ()), ("plain", None, {"name": b"1"})]:
            producer.send(compression, value, key, headers=headers)
        producer.send_many(compression, [(None, r'{"to":"Zo\u00EB"}'), *[(None, "filler")] * 200])
    for fields, count in [
        ({"text": "4711"}, 1),
        ({"text": "plain"}, 2),
        ({"text": '"to": "Zoë"'}, 1),
        ({"key": "a key"}, 1),
        ({"header": "name=1"}, 1),
    ]:
        assert sum(answer["found"] for answer in web.slices(topic=compression, **fields)) == count, fields


def test_a_range_ends_also_if_a_filter_leaves_only_earlier_records(filled):
    def first_record(index, batch):
        return rebuild(parse_header(batch), encode_batch([Record(None, b"")])[HEADER_SIZE:], 1)

    filled.create_topic("sifted", 1)
    with Producer(filled.access, linger_ms=60_000) as producer:
        producer.send_many("sifted", [(None, "filler")] * 3)
    with RangeConsumer(filled.access, "sifted", 1) as consumer:
        assert list(consumer.read({0: range(1, 3)}, 10, first_record)) == []


def test_an_export_has_the_lines_of_consume_with_the_oldest_first(web):
    text = "".join(answer["text"] for answer in web.slices(topic="orders", key="key-7", way="export"))
    assert [json.loads(line)["value"] for line in text.splitlines()] == ["order 7.", "order 107.", "order 207."]


def test_a_tail_gets_each_committed_record_once(web, filled):
    def newer():
        return numbers(json.loads(web.get("slice", search=search, way="newer"))["html"])

    filled.create_topic("live", 1)
    search = next(web.slices(topic="live"))["search"]
    with Producer(filled.access, transactional_id="live") as producer, producer.transaction() as transaction:
        transaction.send("live", "order 1").result()
        assert newer() == [] and "open transaction" in next(web.slices(topic="live"))["notes"][0]
        assert numbers(next(web.slices(topic="live", uncommitted=1))["html"]) == [1]
    assert eventually(lambda: newer() == [1]) and newer() == []


@pytest.mark.parametrize(
    ("page", "fields", "status", "sentence"),
    [
        ("slice", {"topic": "orders", "since": "soon"}, 400, "is not a time"),
        ("slice", {"topic": "orders", "since": "9999-12-31T23:59-23:00"}, 400, "out of range"),
        ("slice", {"topic": "orders", "partition": 3}, 404, "no partition 3"),
        ("slice", {"search": "forgotten"}, 404, "search again"),
        ("record", {"topic": "orders", "offset": 999}, 404, "no record at offset 999"),
        ("topics", {"page": "x"}, 400, "whole number"),
        ("group", {"group": "nobody"}, 404, "nobody"),
        ("schema", {"subject": "nothing"}, 404, "not found"),
        ("../server.py", {}, 404, "no such page"),
    ],
)
def test_a_mistake_gets_a_sentence(web, page, fields, status, sentence):
    assert sentence in web.get(page, status, **fields)


def test_a_version_shows_its_difference_to_the_one_before(web):
    page = web.get("schema", subject="kinds-value")
    assert re.search(r"<ins>[^<]*note", page) and not re.search(r"<ins>[^<]*item", page)
    assert re.search(r"<del>[^<]*note", web.get("schema", subject="kinds-value", version=1, against=2))


# --- Changes ---


def test_a_topic_is_created_and_gets_a_record_twice(web, filled):
    assert web.post("create", topic="new", partitions=4, config="retention.ms=1d") == (200, "partitions?topic=new")
    assert "86400000" in web.get("configs", topic="new")
    fields = {"topic": "new", "key": "k", "header": "a=1\r\nb=", "partition": 3, "value_subject": "kinds-value"}
    assert web.post("send", value="{}", **fields)[0] == 400
    assert web.post("send", value='{"item": "ink"}', **fields) == (200, "record?topic=new&partition=3&offset=0&sent=1")
    assert web.post("resend", topic="new", partition=3, offset=0, to="new")[0] == 200
    sent = (3, b"k", {"item": "ink", "note": ""}, (("a", b"1"), ("b", b"")))
    assert [(one.partition, *one[4:7]) for one in filled.records("new", decode=True)] == [sent, sent]


def test_a_group_is_reset_unless_it_has_members(web, filled, script):
    assert web.post("reset", group="idle", topic="orders", to="earliest")[0] == 200
    assert '<b id="lag">300</b>' in web.get("group", group="idle")
    assert web.post("reset", group=script, to="earliest")[0] == 400


def test_nothing_changes_without_write_or_with_get(web, filled):
    with console(filled.access) as reader, filled.admin() as admin:
        assert reader.post("create", topic="refused")[0] == 403 and 'method="post"' not in reader.get("topics")
        web.get("create", 404, topic="refused")
        assert "refused" not in admin.list_topics()


# --- Who gets what ---


def test_markup_of_users_stays_text_on_every_page(web, script):
    pages = [
        next(web.slices(topic="hostile", text="<script>"))["html"],
        web.get("record", topic="hostile", offset=0),
        web.get("records", topic="hostile", key=script, text=script, header=script),
        web.get("records", 404, topic=script),
        *(web.get(page) for page in ("cluster", "groups", "schemas")),
        web.get("send", topic="hostile"),
        web.get("group", group=script),
        web.get("schema", subject=script),
        web.get("schema", subject="kinds-value"),
    ]
    for page in pages:
        assert (
            escape("<script>") in page and "<script>" not in page and "<img src=x" not in page and "<b>\n" not in page
        )
    assert "default-src 'self'" in web.headers["Content-Security-Policy"]
    web.get("download", topic="hostile", offset=0)
    assert (web.headers["Content-Type"], web.headers["Content-Disposition"]) == (
        "application/octet-stream",
        "attachment",
    )


@pytest.mark.parametrize("request_line", ["GET topics", "GET console.js", "POST create?topic=foreign"])
def test_a_stranger_gets_nothing(web, request_line):
    method, page = request_line.split()
    own = web.root + page
    for target, headers in [
        (f"/{page}", {}),
        (f"{web.root[:-2]}/{page}", {}),
        (f"//{page}", {}),
        (own, {"Host": "foreign.example"}),
        (own, {"Host": "localhost.foreign.example", "Sec_Fetch_Site": "same-origin"}),
        (own, {"Origin": "http://foreign.example"}),
        (own, {"Origin": "http://127.0.0.1:1"}),
        (own, {"Origin": "null"}),
        (own, {"Sec_Fetch_Site": "same-site"}),
    ]:
        status, text = web.request(method, target, **headers)
        assert status == 403 and len(text) < 100 and web.root[1:-2] not in text, (target, headers)
    assert "foreign" not in web.get("topics")


def test_the_log_of_a_failure_lacks_the_token(web, monkeypatch, capsys):
    monkeypatch.setitem(PAGES, "topics", None)
    web.get("topics", 500)
    assert "/topics" in (said := capsys.readouterr().err) and web.root not in said


@pytest.mark.long
def test_a_user_sees_only_what_the_acls_allow(tmp_path):
    with Cluster(brokers=1, secure=True, isolation="thread", topics=["seen", "listed", "secret"]) as secure:
        with secure.admin() as admin, secure.producer() as producer:
            for topic in ("seen", "listed", "secret"):
                producer.send(topic, f"in {topic}").result()
                admin.reset_group(f"of-{topic}", "earliest", [topic])
            admin.create_user("ann", "a long password")
            rights = acls_for("ann", "read", topic="seen", group="of-seen") + acls_for(
                "ann", "describe", topic="listed"
            )
            admin.create_acls(rights)
        export_access(secure.access, "ann", tmp_path / "ann")
        with console(Access.read(tmp_path / "ann"), writes=True, watches=False) as ann:
            for page in ("cluster", "topics", "groups"):
                assert "seen" in (text := ann.get(page, internal=1)) and "secret" not in text
            assert "in seen" in next(ann.slices(topic="seen"))["html"] and "Partition 0" in ann.get(
                "partitions", topic="seen"
            )
            for page in ("slice", "record", "download", "configs"):
                for topic in ("listed", "secret"):
                    assert f"in {topic}" not in ann.get(page, 403, topic=topic)
            ann.get("group", 403, group="of-secret")
            assert ann.post("send", topic="seen", value="x")[0] == ann.post("create", topic="own")[0] == 403
