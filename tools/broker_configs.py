"""Compares the table of broker configs with Apache Kafka, and makes its lists for `tools/reference.py`.

python tools/broker_configs.py           # compares with the recorded configs of Kafka
python tools/broker_configs.py --record  # reads them from Kafka's jars first; needs Java 17 and Maven
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path
from textwrap import fill

from barnabas.actors.metadata.broker_config_table import TABLE, TOPIC_NAMES, Row, Verdict
from barnabas.bench.apache_kafka import VERSION, class_path
from barnabas.cluster.config.broker_configs import LIKE_KAFKA_DEFAULTS

RECORDED = Path(__file__).resolve().parent / "kafka_conformance" / "broker-configs.tsv"
VERSIONS = (VERSION, "3.9.1", "2.8.2")  # the last releases of the older major versions have the removed names

PROGRAM = """
import org.apache.kafka.common.config.ConfigDef;

public class Configs {
    public static void main(String[] arguments) throws Exception {
        var owner = Class.forName("kafka.server.KafkaConfig$");
        var getter = owner.getDeclaredMethod("configDef");
        getter.setAccessible(true);
        for (var key : ((ConfigDef) getter.invoke(owner.getField("MODULE$").get(null))).configKeys().values()) {
            var none = !key.hasDefault() || key.defaultValue == null;
            var value = none ? "null" : ConfigDef.convertToString(key.defaultValue, key.type);
            System.out.println(key.name + "\\t" + key.type.name().toLowerCase() + "\\t" + value);
        }
    }
}
"""


def record() -> None:
    """Write the name, type and default of each config, and the newest release that has it."""
    lines: dict[str, str] = {}
    with tempfile.TemporaryDirectory() as directory:
        source = Path(directory, "Configs.java")
        source.write_text(PROGRAM)
        for version in VERSIONS:
            command = ["java", "-cp", class_path(version), str(source)]
            for line in subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines():
                lines.setdefault(line.partition("\t")[0], f"{line}\t{version}\n")
    RECORDED.write_text("".join(lines[name] for name in sorted(lines)))


def recorded() -> dict[str, tuple[str, str | None, bool]]:
    """Return the type and the default of each config of Kafka, and whether Kafka has removed it."""
    rows = (line.split("\t") for line in RECORDED.read_text().splitlines())
    return {name: (kind, None if text == "null" else text, version != VERSION) for name, kind, text, version in rows}


def problems() -> list[str]:
    """Return a line for each config of Kafka that the table lacks, or has with other facts."""
    ours = {name: (row.kind, row.kafka_default, row.removed) for name, row in TABLE.items()}
    return [
        f"{name}: Kafka {facts}, table {ours.get(name)}"
        for name, facts in recorded().items()
        if facts != ours.get(name)
    ]


def _name(row: Row) -> str:
    return f"`{row.name}`" + ("†" if row.removed else "")


def _value(text: str | None) -> str:
    return f"`{text}`" if text else "none"


def _obeyed(rows: Iterable[Row]) -> str:
    lines = ["| config | default | effect | at run time |", "| --- | --- | --- | --- |"]
    for row in rows:
        effect = f"The default of `{TOPIC_NAMES[row.name]}`. {row.doc}" if row.name in TOPIC_NAMES else row.doc
        lines.append(f"| {_name(row)} | {_value(row.default)} | {effect} | {'yes' if row.dynamic else 'no'} |")
    return "\n".join(lines)


def _by_reason(rows: Iterable[Row]) -> str:
    names: dict[str, list[str]] = {}
    for row in rows:
        reason = row.doc.removeprefix("No effect: ")
        names.setdefault(reason[0].upper() + reason[1:], []).append(_name(row))
    items = (f"- {reason} {', '.join(found)}" for reason, found in names.items())
    return "\n".join(fill(item, 120, subsequent_indent="  ", break_on_hyphens=False) for item in items)


def _like_kafka() -> str:
    rows = (
        f"| `{name}` | {_value(TABLE[name].default)} | `{text}` |" for name, text in sorted(LIKE_KAFKA_DEFAULTS.items())
    )
    return "\n".join(["| config | default | like Kafka |", "| --- | --- | --- |", *rows])


def lists() -> dict[str, str]:
    """Return the generated parts of the page, by the names of their marks."""
    rows = [TABLE[name] for name in sorted(TABLE)]
    return {
        "like Kafka": _like_kafka(),
        "obeyed": _obeyed(row for row in rows if row.verdict is Verdict.OBEYED and not row.node),
        "nodes": _by_reason(row for row in rows if row.node),
        "refused": _by_reason(row for row in rows if row.verdict is Verdict.REFUSED),
        "harmless": _by_reason(row for row in rows if row.verdict is Verdict.HARMLESS),
    }


def main(arguments: list[str]) -> int:
    if "--record" in arguments:
        record()
    found = problems()
    print(*found, f"{len(recorded())} configs of Kafka: {len(found)} problems", sep="\n")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
