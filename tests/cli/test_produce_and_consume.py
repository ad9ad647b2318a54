"""The commands `produce` and `consume`: input and output formats, partitions and offsets, times, and progress.

They run in this process, with one cluster of threads. Standard input is a file or, where it matters, a pipe or a
terminal.
"""

import json
import os
import pty
import re
import select
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path

import pytest

from barnabas import Cluster, Producer
from barnabas.cli.common.json_events import decode
from barnabas.cli.common.record_search import Search
from barnabas.cli.main import main
from barnabas.client import ConsumerRecord
from support.saved_text import FORMS

Run = Callable[..., tuple[int, str, str]]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(brokers=1, isolation="thread") as running:
        yield running


@pytest.fixture
def topic(cluster: Cluster, names: Iterator[int] = count()) -> str:  # noqa: B008  one row of names for all
    name = f"topic-{next(names)}"
    cluster.create_topic(name, partitions=2, configs={"retention.ms": "-1"})  # so that records may have old timestamps
    return name


@pytest.fixture
def run(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capfdbinary: pytest.CaptureFixture[bytes]
) -> Run:
    """Run a command. Return its exit code, its output and its messages."""
    monkeypatch.setenv("BARNABAS_BOOTSTRAP", cluster.bootstrap)

    def one(*words: object, given: bytes = b"") -> tuple[int, str, str]:
        path = tmp_path / "input"
        path.write_bytes(given)
        with path.open() as source:
            monkeypatch.setattr(sys, "stdin", source)
            code = main([str(word) for word in words])
        out, err = capfdbinary.readouterr()
        return code, out.decode(errors="backslashreplace"), err.decode()

    return one


def rows(printed: str) -> list[dict[str, object]]:
    return [json.loads(line) for line in printed.splitlines()]


# --- Shapes ---


def test_lines_with_keys_headers_and_nothing(run: Run, topic: str) -> None:
    code, out, said = run(
        *("produce", topic, "--key-separator", ":", "--header", "a=1", "--header", "b=", "--null", "", "--places"),
        given=b"ada:ink\r\nada:\nada:x:y",
    )
    assert (code, said) == (0, f"3 records written to {topic}\n")
    assert [row["offset"] for row in rows(out)] == [0, 1, 2]
    _, out, _ = run("consume", topic, "--from-beginning", "--to-end", "--json")
    assert [(row["key"], row["value"], row["headers"]) for row in rows(out)] == [
        ("ada", "ink", {"a": "1", "b": ""}),
        ("ada", None, {"a": "1", "b": ""}),
        ("ada", "x:y", {"a": "1", "b": ""}),
    ]


def test_the_whole_input_is_one_event_and_comes_back_byte_for_byte(run: Run, topic: str) -> None:
    data = bytes(range(256)) * 10
    assert run("produce", topic, "--whole", "--key", "bytes", given=data)[0] == 0
    _, out, _ = run("consume", topic, "--from-beginning", "--to-end", "--json")
    [row] = rows(out)
    assert "value" not in row
    assert run("produce", topic, "--json", given=out.encode())[0] == 0
    _, out, _ = run("consume", topic, "--from-beginning", "--to-end", "--json")
    first, second = rows(out)
    assert first["value_base64"] == second["value_base64"]
    assert decode(json.dumps(first).encode()).value == data


def test_json_lines_travel_from_topic_to_topic(run: Run, topic: str, cluster: Cluster) -> None:
    lines = [
        {"key": "a", "value": "text", "headers": {"h": "1"}, "timestamp": 1_767_603_600_000, "partition": 1},
        {"key": "b", "value": {"amount": 3}, "headers": [["h", "1"], ["h", None]], "partition": 0},
        {"value": None, "partition": 1},
    ]
    given = "\n".join(map(json.dumps, lines)).encode()
    assert run("produce", topic, "--json", "--keep-partitions", given=given)[0] == 0
    copy = f"{topic}-copy"
    cluster.create_topic(copy, partitions=2)
    _, out, _ = run("consume", topic, "--from-beginning", "--to-end", "--json")
    assert run("produce", copy, "--json", "--keep-partitions", given=out.encode())[0] == 0
    _, copied, _ = run("consume", copy, "--from-beginning", "--to-end", "--json")
    before = sorted(out.replace(topic, copy).splitlines())
    assert sorted(copied.splitlines()) == before
    found = {row["key"]: row for row in rows(copied)}
    assert (found["a"]["partition"], found["a"]["timestamp"]) == (1, 1_767_603_600_000)
    assert found["b"]["value"] == '{"amount":3}'
    assert found["b"]["headers"] == [["h", "1"], ["h", None]]
    assert found[None]["value"] is None


@pytest.mark.parametrize(
    ("line", "sentence"),
    [
        (b'{"key":', "line 2 is not JSON: Input data was truncated."),
        (b"{", "line 2 begins a JSON object of several lines, expected one on each line: `jq -c .` converts it."),
        (b"[", "line 2 begins a JSON array, expected one JSON object on each line: `jq -c '.[]'` converts it."),
        (b"1", 'line 2 is not a JSON object such as {"key": "ada", "value": "ink"}.'),
        (
            b'{"ky": "a"}',
            "line 2 has `ky`, expected some of: headers, key, key_base64, key_schema_id, offset, partition, timestamp, "
            "topic, value, value_base64, value_schema_id.",
        ),
        (b'{"value_base64": "*"}', "line 2 has a `value_base64` that is not base64."),
        (b'{"value": "a", "value_base64": "YQ=="}', "line 2 has both `value` and `value_base64`."),
        (b'{"timestamp": "now"}', "line 2 has a `timestamp` that is not a whole number."),
        (
            b'{"timestamp": 1772355600}',
            "line 2 is not a record: `timestamp` is milliseconds since 1970, not 1772355600: these are seconds, "
            "multiply them by 1000.",
        ),
        (b'{"headers": 3}', "line 2 has `headers` that are neither an object nor a list of [name, value]."),
    ],
)
def test_a_line_that_is_no_event_is_named_and_those_before_it_are_written(
    line: bytes, sentence: str, run: Run, topic: str
) -> None:
    code, _, said = run("produce", topic, "--json", given=b'{"value": "fine"}\n' + line + b"\n")
    assert (code, said.splitlines()) == (1, [f"barnabas: {sentence}", f"1 record written to {topic}"])


def test_all_lines_before_a_bad_one_are_written_and_counted(run: Run, topic: str, cluster: Cluster) -> None:
    given = b"".join(b"k:%d\n" % number for number in range(50_000)) + b"bad\nk:later\n"
    code, _, said = run("produce", topic, "--key-separator", ":", given=given)
    assert (code, said) == (1, f"barnabas: line 50001 has no key separator `:`.\n50000 records written to {topic}\n")
    with cluster.admin() as admin:
        assert sum(admin.list_offsets([(topic, 0), (topic, 1)]).values()) == 50_000


@pytest.mark.parametrize("options", [[], ["--whole"]])
def test_a_line_without_end_is_refused_before_memory_is_full(run: Run, topic: str, monkeypatch, options) -> None:
    monkeypatch.setattr("barnabas.client.user_text.MAX_LINE_BYTES", 100_000)
    code, _, said = run("produce", topic, *options, given=b"x" * 100_001)
    assert code == 1 and "more than 100000 bytes" in said


def written(run: Run, topic: str) -> list[tuple[bytes | None, bytes | None]]:
    printed = run("consume", topic, "--from-beginning", "--to-end", "--json")[1]
    return [decode(line.encode())[:2] for line in printed.splitlines()]


@pytest.mark.parametrize("form", FORMS)
def test_lines_are_the_same_records_however_they_were_saved(run: Run, topic: str, form: str) -> None:
    for options, text in (
        (["--key", "Zoë"], "5 €\n"),
        (["--key-separator", r"\t"], "Zoë\t5 €\n"),
        (["--json"], '{"key": "Zoë", "value": "5 €"}\n'),
    ):
        code, _, said = run("produce", topic, *options, given=FORMS[form](text * 2))
        assert (code, said.count("read as Windows-1252")) == (0, form == "Windows-1252")
    assert written(run, topic) == [("Zoë".encode(), "5 €".encode())] * 6


@pytest.mark.parametrize(
    ("options", "given", "values"),
    [
        ([], b"a\n\nb\n\n", [b"a", b"", b"b"]),
        ([], b"\n", [b""]),
        ([], b"a\rb\r", [b"a", b"b"]),
        ([], b"a\rb\nc\rd", [b"a\rb", b"c\rd"]),
        ([], b"\r\x01\x02", [b"\r\x01\x02"]),
        ([], b"\x08\xff\n", [b"\x08\xff"]),
        (["--null", ""], b"a\n\n", [b"a", None]),
        (["--encoding", "binary"], b"\xff\xfea\r\n\n", [b"\xff\xfea\r", b""]),
        (["--encoding", "cp1251"], "да\n".encode("cp1251"), ["да".encode()]),
    ],
)
def test_empty_lines_and_bytes_that_are_meant_stay(run: Run, topic: str, options, given, values) -> None:
    assert run("produce", topic, "--partition", 0, *options, given=given)[0] == 0
    assert [value for _, value in written(run, topic)] == values


def test_a_time_without_a_zone_is_utc_and_the_command_says_so(run: Run, topic: str) -> None:
    assert "is read as UTC" in run("produce", topic, "--time", "1970-01-21 00:00", given=b"x")[2]
    assert run("consume", topic, "--from-beginning", "--to-end", "--format", "{timestamp}")[1] == "1728000000\n"


def test_events_are_printed_as_a_format_says(run: Run, topic: str) -> None:
    run(
        "produce",
        topic,
        "--key",
        "k",
        "--header",
        "h=1",
        "--time",
        "2026-01-05T09:00:00.007Z",
        "--partition",
        1,
        given=b"v\n",
    )
    form = r"{topic} {partition} {offset} {timestamp} {time} {key}\t{value} {headers} {{}} \\"
    _, out, _ = run("consume", topic, "--from-beginning", "--to-end", "--format", form)
    assert out == f"{topic} 1 0 1767603600007 2026-01-05T09:00:00.007Z k\tv h=1 {{}} \\\n"
    assert run("consume", topic, "--from-beginning", "--to-end", "--key-separator", "=")[1] == "k=v\n"


# --- Places and times ---


def test_offsets_partitions_and_ends(run: Run, topic: str) -> None:
    for partition in (0, 1):
        lines = b"".join(b"%d-%d\n" % (partition, i) for i in range(10))
        run("produce", topic, "--partition", partition, given=lines)

    def read(*words: object) -> list[str]:
        code, out, said = run("consume", topic, *words)
        assert code == 0 and (not said or (not out and "--from-beginning" in said)), said
        return sorted(out.splitlines())

    assert len(read("--from-beginning", "--to-end")) == 20
    assert read("--offset", "-2", "--to-end") == ["0-8", "0-9", "1-8", "1-9"]
    assert read("--offset", "-99", "--to-end", "--partition", 1) == sorted(f"1-{i}" for i in range(10))
    assert read("--offset", 7, "--partition", 0, "--to-end") == ["0-7", "0-8", "0-9"]
    assert read("--offset", "latest", "--to-end") == []
    assert len(read("--partition", 0, "--partition", 1, "--from-beginning", "--to-end")) == 20
    assert len(read("--from-beginning", "-n", 3)) == 3
    assert read("--timeout", 0.2) == []


def test_times_choose_what_is_read(run: Run, topic: str) -> None:
    for hour in range(4):
        at = f"2026-01-05T0{hour}:00:00Z"
        run("produce", topic, "--partition", 0, "--time", at, given=b"%d\n" % hour)

    def read(*words: object) -> list[str]:
        return run("consume", topic, *words)[1].splitlines()

    assert read("--since", "2026-01-05T01:00:00Z", "--until", "2026-01-05T03:00:00Z") == ["1", "2"]
    assert read("--since", "2026-01-05T02:30:00+01:00", "--to-end") == ["2", "3"]
    assert read("--from-beginning", "--until", "1d") == ["0", "1", "2", "3"]
    assert read("--since", "1h", "--until", "30m") == []


def test_a_missing_topic_is_an_error_also_if_the_timeout_comes_before_the_consumer_says_so(
    run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("barnabas.cli.consume.KNOWN_AFTER", 0)
    monkeypatch.setattr("barnabas.cli.consume.TOPIC_TIMEOUT_MS", 0)
    sentence = "barnabas: there is no topic nothing: create it first, or check its name.\n"
    assert run("consume", "nothing", "--timeout", 1e-9) == (1, "", sentence)


def test_a_topic_or_partition_that_is_not_there(run: Run, topic: str) -> None:
    assert run("consume", "nothing", "--to-end")[2] == (
        "barnabas: there is no topic nothing: create it first, or check its name.\n"
    )
    sentence = f"barnabas: {topic} has 2 partitions, there is no partition 7.\n"
    assert run("consume", topic, "--partition", 7, "--to-end") == (1, "", sentence)
    assert run("produce", topic, "--partition", 7, given=b"x\n") == (1, "", sentence)


# --- People, and programs that go on ---


def barnabas(cluster: Cluster, *words: str) -> list[str]:
    return [sys.executable, "-m", "barnabas", *words, "--bootstrap", cluster.bootstrap]


def test_a_line_is_written_when_it_is_typed_and_its_place_is_told_at_once(cluster: Cluster, topic: str) -> None:
    with subprocess.Popen(
        barnabas(cluster, "produce", topic, "--places"),
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
    ) as produce:  # fmt: skip
        assert produce.stdin is not None
        assert produce.stdout is not None
        for number in range(2):
            produce.stdin.write(f"{number}\n")
            produce.stdin.flush()
            assert json.loads(produce.stdout.readline())["topic"] == topic
        produce.stdin.close()
        assert produce.wait(30) == 0


def test_a_failure_is_told_while_nothing_is_typed(cluster: Cluster) -> None:
    with subprocess.Popen(
        barnabas(cluster, "produce", "no-such-topic"),
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
    ) as produce:  # fmt: skip
        assert produce.stdin is not None
        produce.stdin.write("hello\n")
        produce.stdin.flush()  # the input stays open
        assert produce.wait(30) == 1
        assert produce.stderr is not None
        assert (
            produce.stderr.read() == "barnabas: there is no topic no-such-topic: create it first, or check its name.\n"
        )


@pytest.mark.long
def test_on_a_terminal_progress_is_shown_and_taken_away(cluster: Cluster, topic: str, tmp_path: Path) -> None:
    (tmp_path / "lines").write_text("a line\n" * 300_000)
    seen = on_terminal(
        f"{' '.join(barnabas(cluster, 'produce', topic))} < {tmp_path / 'lines'}; "
        f"{' '.join(barnabas(cluster, 'consume', topic, '--from-beginning', '--to-end'))} > {tmp_path / 'read'}"
    )
    assert re.search(r"\r\x1b\[Ksent [\d,]+ records, [\d.]+ MB, [\d,]+/s, [\d.]+ MB/s", seen), seen
    assert re.search(r"\r\x1b\[Kread [\d,]+ records", seen), seen
    assert f"300000 records written to {topic}" in seen
    assert (tmp_path / "read").read_text() == (tmp_path / "lines").read_text()


def test_without_a_terminal_nothing_but_words_is_written(run: Run, topic: str) -> None:
    code, out, said = run("produce", topic, given=b"a line\n" * 100_000)
    assert (code, out, said) == (0, "", f"100000 records written to {topic}\n")
    assert "\x1b" not in run("consume", topic, "--from-beginning", "--to-end")[1]


def on_terminal(line: str) -> str:
    """Run a line of shell in its own terminal. Return the text that was visible."""
    pid, terminal = pty.fork()
    if pid == 0:
        os.execvp("bash", ["bash", "--norc", "-c", line])
    seen, deadline = b"", time.monotonic() + 60
    while time.monotonic() < deadline and select.select([terminal], [], [], 60)[0]:
        try:
            data = os.read(terminal, 4096)
        except OSError:  # it has ended
            break
        if not data:
            break
        seen += data
    os.close(terminal)
    os.waitpid(pid, 0)
    return seen.decode(errors="replace")


# --- Search ---


@pytest.fixture(scope="module")
def orders(cluster: Cluster) -> str:
    cluster.create_topic("orders", partitions=1)
    with cluster.producer() as producer:
        producer.send("orders", json.dumps({"name": "Zoë"}), "4711", headers=[("source", b"web"), ("source", b"a=b")])
        producer.send("orders", "Zoë buys ink", "47110", headers={"source": b"shop", "empty": None})
        producer.send("orders", None, "4711")
        producer.send("orders", "ink.", "")
        producer.send("orders", "inks")
    return "orders"


@pytest.mark.parametrize(
    ("options", "offsets"),
    [
        (["--key", "4711"], "0 2"),
        (["--key", ""], "3"),
        (["--header", "source"], "0 1"),
        (["--header", "source=web", "--header", "source=a=b"], "0"),
        (["--header", "empty"], "1"),
        (["--header", "empty="], ""),
        (["--grep", "Zoë"], "0 1"),
        (["--grep", "ink."], "3"),
        (["--grep", "ink", "-n", "2"], "1 3"),
        (["--grep", "Zoë", "--key", "47110", "--header", "source"], "1"),
    ],
)
def test_a_search_prints_the_records_that_fit(run: Run, orders: str, options: list[str], offsets: str) -> None:
    code, out, said = run("consume", orders, "--from-beginning", "--to-end", "--format", "{offset}", *options)
    assert (code, out.split(), said) == (0, offsets.split(), "")


@pytest.mark.parametrize(
    ("text", "value", "fits"),
    [
        ("Zoë 😀", rb"Zo\u00EB \uD83D\ude00", True),
        ("a/b&c+", rb"a\/b\u0026c\u002B", True),
        ('"to": "Zoë"', rb'{"to":"Zo\u00eb"}', True),
        ('"to":"Zoë"', '{"to": "Zoë"}'.encode(), True),
        ('say "a"\n', rb'"say \"a\"\n"', True),
        (r"C:\new", rb"C:\new", True),
        (r"C:\new", rb'"C:\\new"', True),
        ("\udcff", b"\xff", True),
        ("Zoë", rb"Zo\u00cb", False),
        ("a: b", b"a:b", False),
        ("\\" * 60 + "x", b"\\" * 200, False),
    ],
)
def test_a_text_fits_each_spelling_in_json(text: str, value: bytes, fits: bool) -> None:
    record = ConsumerRecord("orders", 0, 0, 0, None, value, ())
    assert Search(None, [], text).found([record], None) == [record] * fits


def test_a_search_for_a_framed_key_names_decode(run: Run, cluster: Cluster, topic: str) -> None:
    with cluster.producer() as producer:
        producer.send(topic, "plain", b"\0\0\0\0\1\x084711")
    assert "--decode" in run("consume", topic, "--from-beginning", "--to-end", "--key", "4711")[2]


def test_a_group_that_searches_continues_after_the_last_printed_record(run: Run, orders: str) -> None:
    words = ("consume", orders, "--from-beginning", "--group", "searching", "--grep", "ink", "-n", 1)
    assert [run(*words)[1], run(*words)[1]] == ["Zoë buys ink\n", "ink.\n"]


def test_an_empty_end_names_from_beginning_only_if_the_topic_has_records(run: Run, orders: str, topic: str) -> None:
    assert "--from-beginning" in run("consume", orders, "--to-end")[2]
    assert run("consume", topic, "--to-end") == (0, "", "")


# --- Copies ---


def test_keys_go_where_librdkafka_puts_them_and_a_copy_that_moves_them_says_so(run: Run, cluster: Cluster) -> None:
    import confluent_kafka

    def partitions(topic: str) -> dict[bytes | None, set[int]]:
        records = cluster.records(topic)
        return {key: {record.partition for record in records if record.key == key} for key in set(keys)}

    keys = [*(b"key %d" % number for number in range(30)), b"\xff\0", *[b"", None] * 12]
    for name in ("theirs", "moved", "ours"):
        cluster.create_topic(name, partitions=5)
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.kafka, "sticky.partitioning.linger.ms": 0})
    for key in keys:
        producer.produce("theirs", b"x", key)
    assert producer.flush(30) == 0
    del producer
    theirs = partitions("theirs")
    lines = run("consume", "theirs", "--from-beginning", "--to-end", "--json")[1].splitlines()
    keyed = "\n".join(line for line in lines if json.loads(line).get("key", True)).encode()

    [warning, _] = run("produce", "moved", "--json", given=keyed)[2].splitlines()
    assert "--keep-partitions" in warning and "--partitioner consistent_random" in warning
    assert run("produce", "ours", "--json", "--partitioner", "consistent_random", given=keyed)[2].count("\n") == 1
    with Producer(cluster.access, partitioner="consistent_random", linger_ms=0) as ours:
        for key in [b"", b"", None, None]:
            ours.send("ours", b"x", key).result()
    found = partitions("ours")
    for spread in (theirs, found):
        assert len(spread.pop(b"")) > 1 and len(spread.pop(None)) > 1
    assert found == theirs


@pytest.mark.parametrize(
    ("line", "named", "remedy"),
    [
        (b'{"timestamp": 1000000000000}', "--time 0s", ["--time", "0s"]),
        (b'{"value": {"n": 1}, "value_schema_id": 1}', "--schema SUBJECT", None),
        (b'{"key": 1, "key_schema_id": 1}', "--key-schema SUBJECT", None),
        (b'{"key": "ada", "partition": 7}', "at least 8 partitions", ["--partition", "0"]),
    ],
)
def test_a_copy_that_differs_gets_one_warning(run: Run, cluster: Cluster, line, named, remedy) -> None:
    cluster.create_topic(name := f"copy-{line.hex()}", partitions=1)
    code, _, said = run("produce", name, "--json", given=b"\n".join([line] * 3))
    assert (code, said.count(named), said.splitlines()[1:]) == (0, 1, [f"3 records written to {name}"])
    if remedy:
        assert run("produce", name, "--json", *remedy, given=line)[2] == f"1 record written to {name}\n"
