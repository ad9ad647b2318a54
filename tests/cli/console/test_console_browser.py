"""The console in headless Chromium. All tests share one browser, one console and one cluster."""

import json
from urllib.parse import urlencode

import pytest

from barnabas import Cluster
from support.browser import CHROMIUM, chromium
from support.consoles import console_process
from support.real_clusters import eventually

pytestmark = [pytest.mark.long, pytest.mark.skipif(CHROMIUM is None, reason="there is no `chromium` on the PATH")]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(brokers=3, registry=True) as running:
        yield running


@pytest.fixture(scope="module")
def session(filled):
    with console_process("--data", filled.directory, "--write") as (url, _), chromium() as browser:
        yield url, browser


@pytest.fixture
def visit(session):
    url, browser = session

    def opened(page, **fields):
        browser.open(f"{url}{page}?{urlencode(fields)}")
        return browser

    yield opened
    assert browser.problems == []


def test_the_keyboard_finds_a_record_by_its_key_and_the_export_has_it(visit, tmp_path):
    page = visit("records", topic="orders")
    page.type("/", *"key-7", "Enter")
    page.sees("3 records · searched 300 of 300", "#status")
    page.type("j", "j", "Enter")
    page.sees("order 107.", "[open] dl")
    page.call("Page.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path))
    page.click("#export")
    assert eventually((file := tmp_path / "orders.jsonl").exists)
    assert [json.loads(line)["key"] for line in file.read_text().splitlines()] == ["key-7"] * 3


def test_avro_protobuf_and_binary_values_are_readable_and_a_tail_shows_new_ones(visit, cluster):
    page = visit("records", topic="kinds")
    for text in ('{"item":"avro ink"}', '"item":"proto ink"', "de ad be ef", "tombstone"):
        page.sees(text, "#records")
    page.click("#tail")
    with cluster.producer() as producer:
        producer.send("kinds", "just arrived")
    page.sees("just arrived", "#records summary")


def test_a_search_can_be_stopped_and_continued(visit):
    page = visit("records", topic="orders")
    page.sees("50 records", "#status")
    page.run(  # each request gets one record, and the user stops after the first
        """const real = fetch;
        window.fetch = (url) => {
            document.querySelector('#stop').click();
            return real(url.replace('count=50', 'count=1'));
        };
        document.querySelector('#more').click();
        window.fetch = real"""
    )
    page.wait("/^51 records.*stopped$/.test(document.querySelector('#status').innerText)")
    page.click("#more")
    page.sees("101 records", "#status")


def test_markup_stays_text_also_when_a_form_sends_it(visit, script):
    page = visit("send", topic="hostile")
    page.run(f"document.querySelector('[name=value]').value = {json.dumps(script)}")
    page.click("button.primary")
    page.sees(script, "dl")
    for name, fields in {"records": {"topic": "hostile"}, "group": {"group": script}}.items():
        visit(name, **fields).sees(script, "#records, #top")
        assert page.run("!window.hit && !document.querySelector('main script, main img')")


def test_lag_falls(visit, cluster):
    with cluster.admin() as admin:
        admin.reset_group("billing", "earliest", ["orders"])
        page = visit("group", group="billing")
        assert page.text("#lag") == "300"
        admin.reset_group("billing", "latest")
    page.wait("document.querySelector('#lag').innerText == '0'")
    assert page.run("[...document.querySelector('polyline').points].map(point => point.y).join()").endswith("0,100")


def test_a_killed_leader_is_replaced_and_the_page_survives_the_whole_cluster(visit, cluster):
    def shows_leader(node):
        row = "[...document.querySelectorAll('.picture tr')].find(row => row.cells[0].innerText.startsWith('kinds'))"
        page.wait(f"{row}.querySelector('.leader').closest('td').cellIndex == {node}")

    page = visit("cluster")
    shows_leader(old := cluster.leader("kinds", 0))
    cluster.kill(old)
    assert eventually(lambda: cluster.leader("kinds", 0) not in (old, -1))
    shows_leader(cluster.leader("kinds", 0))
    page.sees(f"after broker {old}", "#events")
    for node in {1, 2, 3} - {old}:
        cluster.kill(node)
    page.sees("The cluster does not answer", "#trouble")
    for node in (1, 2, 3):
        cluster.restart(node)
    page.wait("document.querySelector('#trouble').innerText == '' && !document.querySelector('.down')")
    page.sees("3 of 3", "#figures")
