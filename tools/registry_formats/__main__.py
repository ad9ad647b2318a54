"""Compares the strict verdicts of the registry's formats with the public test data of Confluent and Apache Avro.

    python tools/registry_formats CHECKOUT_OF_CONFLUENTINC_SCHEMA_REGISTRY CHECKOUT_OF_APACHE_AVRO

It prints each case that differs, and a figure for each kind of data. The data is not part of this project. The part for
Avro needs a JDK 17 or later, and once Maven; without them it is skipped.
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Any

from barnabas.registry.formats import read
from barnabas.registry.formats.schema import InvalidSchema, Schema, Source

AVRO = "1.12.1"
JARS = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / f"apache-avro-{AVRO}" / "lib"
ARTIFACTS = (
    ("org.apache.avro", "avro", AVRO),
    ("org.junit.jupiter", "junit-jupiter-params", "5.13.4"),
    ("junit", "junit", "4.13.2"),
)
Results = Iterator[tuple[str, bool]]  # each case, and whether it agrees


def download_jars() -> None:
    coordinates = "<groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>".format
    needed = "".join(f"<dependency>{coordinates(*artifact)}</dependency>" for artifact in ARTIFACTS)
    head = f"<modelVersion>4.0.0</modelVersion>{coordinates('local', 'apache-avro', AVRO)}"
    JARS.parent.mkdir(parents=True, exist_ok=True)
    (JARS.parent / "pom.xml").write_text(f"<project>{head}<dependencies>{needed}</dependencies></project>")
    command = ["mvn", "-q", "-B", "dependency:copy-dependencies", "-DoutputDirectory=lib"]
    subprocess.run(command, cwd=JARS.parent, check=True)


def java(given: object = None, *arguments: str, classes: str = "") -> list[Any]:
    """Run Avro.java. Without arguments it prints each schema of the given list."""
    options = ["-XX:TieredStopAtLevel=1", "-Dfile.encoding=UTF-8", "-Dstdout.encoding=UTF-8"]
    options += ["-cp", os.pathsep.join(filter(None, (f"{JARS}/*", classes)))]
    command = ["java", *options, str(Path(__file__).with_name("Avro.java")), *arguments]
    ran = subprocess.run(command, input=json.dumps(given).encode(), capture_output=True, check=False)
    assert ran.returncode == 0, ran.stderr.decode()
    return [json.loads(line) for line in ran.stdout.splitlines()]


def changes(kind: str, folder: Path) -> Results:
    def opened(case: dict[str, Any], side: str) -> Schema:
        given = case[f"{side}_schema"]
        others = [
            Source(one["name"], one.get("dependency") or (folder / one["name"]).read_text())
            for one in case.get(f"{side}_dependencies", ())
            if "dependency" in one or not one["name"].startswith(("google/", "confluent/"))
        ]
        if isinstance(given, str) and given.endswith(".proto"):
            given = (folder / given).read_text()
        return read(kind, given if isinstance(given, str) else json.dumps(given), others, strict=True)

    for file in sorted(folder.glob("diff-*.json")):
        for case in json.loads(re.sub(r",(?=\s*\n\s*[]}])", "", file.read_text())):  # some lists end in a comma
            try:
                old, new = opened(case, "original"), opened(case, "update")
                found = new.objections_reading(old)
                invalid = old.objection or new.objection
            except InvalidSchema as error:
                found, invalid = [], str(error)
            agrees = not invalid and case["compatible"] != bool(found)
            yield f"{file.name}: {case['description']}: {invalid or found}", agrees


@cache
def avro_schema(text: str) -> Schema:
    return read("AVRO", text)


def avro_pairs(avro: Path) -> list[Any]:
    tests = avro / "lang/java/avro/src/test/java"
    files = [*tests.glob("org/apache/avro/TestSchemaCompatibility*.java")]
    files = [file for file in files if re.search(r"Stream<Arguments> data\(|_TEST_CASES =", file.read_text())]
    with tempfile.TemporaryDirectory() as classes:
        subprocess.run(
            ["javac", "-nowarn", "-cp", f"{JARS}/*", "-sourcepath", tests, "-d", classes, *files], check=True
        )
        return java(None, *(file.stem for file in files), classes=classes)


def verdicts(pairs: Iterable[Any]) -> Results:
    for reader, writer, reads, _ in pairs:
        yield f"{reader} reads {writer}", reads != bool(avro_schema(reader).objections_reading(avro_schema(writer)))


def look_ups(avro: Path) -> Results:
    """The canonical form lacks docs, defaults and aliases. So it must find a schema only if Java prints both alike."""
    text = (avro / "share/test/data/schema-tests.txt").read_text()
    cases = re.findall(r"^<<INPUT(?: (.*)|\n((?s:.*?))\nINPUT)\n<<canonical (.*)", text, re.MULTILINE)
    given, canonical = [line or lines for line, lines, _ in cases], [form for *_, form in cases]
    printed = java(given + canonical)
    for one, form, javas, javas_form in zip(given, canonical, printed, printed[len(given) :], strict=False):
        is_found = avro_schema(one).identity == avro_schema(form).identity
        yield one, is_found == (javas == javas_form) and avro_schema(one).text == javas


def report(name: str, results: Results) -> bool:
    cases = list(results)
    differing = [case for case, agrees in cases if not agrees]
    print(
        *(f"  differs: {case}\n" for case in differing),
        f"{name}: {len(cases) - len(differing)} of {len(cases)}",
        sep="",
    )
    return bool(cases) and not differing


def main() -> int:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    confluent, avro = map(Path, sys.argv[1:])
    passed = [
        report(kind, changes(kind, confluent / f"{provider}-provider/src/test/resources"))
        for kind, provider in (("JSON", "json-schema"), ("PROTOBUF", "protobuf"))
    ]
    if not shutil.which("javac") or not (JARS.exists() or shutil.which("mvn")):
        print("AVRO: skipped, since there is no `javac` or no `mvn` on the PATH")
    else:
        if not JARS.exists():
            download_jars()
        pairs = avro_pairs(avro)
        passed.append(report("AVRO, the pairs that its tests list", verdicts(pair for pair in pairs if pair[3])))
        passed.append(report("AVRO, all pairs of these schemas", verdicts(pairs)))
        passed.append(report("AVRO, look-up by the canonical form", look_ups(avro)))
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
