"""`schema list|show|register|check|delete`: work with the schemas of a registry."""

import argparse
import sys
from contextlib import suppress
from pathlib import Path

import msgspec

from ..client import user_text
from ..client.errors import BarnabasError
from ..registry.contexts import EVERY
from ..registry.errors import Code
from ..registry.formats.json_text import load
from ..registry.rest_client import Refused, StoredVersion, Verdict
from .common.arguments import WrongUsage
from .common.output import as_json, counted, numbers, table, wrapped
from .common.registry_options import registry_of
from .parsers.schemas import _TYPES

_SENT = {"schema", "schemaType", "references", "metadata", "ruleSet"}
_OF_BODIES = {*_SENT, "subject", "version", "id", "guid", "deleted", "ts"}


def run_list(arguments: argparse.Namespace) -> int:
    registry = registry_of(arguments)
    if arguments.subject is None:
        found = registry.call("GET", ["schemas"], list[StoredVersion], latestOnly=True, subjectPrefix=EVERY)
    else:
        found = [registry.version(arguments.subject, number) for number in registry.versions(arguments.subject)]
    if arguments.json:
        as_json([_facts(version) for version in found])
    elif found:
        table(("SUBJECT", "VERSION", "ID", "TYPE"), [list(_facts(version).values()) for version in found])
    else:
        print("the registry has no subjects")
    return 0


def _facts(version: StoredVersion) -> dict[str, object]:
    return {"subject": version.subject, "version": version.version, "id": version.id, "type": version.schema_type}


def run_show(arguments: argparse.Namespace) -> int:
    if arguments.id is not None and arguments.version is not None:
        raise WrongUsage("--version needs a subject: an id names one schema")
    registry = registry_of(arguments)
    if arguments.id is None:
        version = registry.version(arguments.subject, arguments.version)
        level = registry.call("GET", ["config", arguments.subject], dict[str, object], defaultToGlobal=True).get(
            "compatibilityLevel"
        )
        kind, text, references = version.schema_type, version.schema, version.references
        facts = _facts(version) | {"compatibility": level}
    else:
        stored = registry.with_id(arguments.id)
        kind, text, references = stored.schema_type, stored.schema, stored.references
        facts = {"id": arguments.id, "type": kind}
    if arguments.json:
        as_json(facts | {"references": references, "schema": text})
        return 0
    print(", ".join(f"{name} {value}" for name, value in facts.items()), file=sys.stderr)
    for reference in references:
        print(f"reference {reference.name}={reference.subject}:{reference.version}", file=sys.stderr)
    print(text.rstrip() if kind == "PROTOBUF" else msgspec.json.format(text))
    return 0


def _candidate(arguments: argparse.Namespace) -> dict[str, object]:
    """Return the body of a request with the schema."""
    try:
        text = user_text.read_user_file("/dev/stdin" if arguments.file == "-" else arguments.file)
    except user_text.NotText as error:
        raise BarnabasError(f"{arguments.file}: {error}") from None
    if (body := _saved_body(text)) is not None:
        kind = str(body.get("schemaType") or arguments.type or "avro").upper()
        if arguments.type and arguments.type.upper() != kind:
            raise WrongUsage(f"{arguments.file} is the body of a request with the schemaType {kind}: leave out --type")
        return body | {"schemaType": kind} | ({"references": arguments.reference} if arguments.reference else {})
    kind = arguments.type or _format_of(Path(arguments.file), text)
    return {"schema": text, "schemaType": kind.upper(), "references": arguments.reference}


def _saved_body(text: str) -> dict[str, object] | None:
    """Return the request if the file is one that was saved for curl, or an answer. No schema looks like that."""
    with suppress(ValueError):
        document = load(text, ValueError, "the schema")
        if isinstance(document, dict) and document.keys() <= _OF_BODIES:
            body = {name: value for name, value in document.items() if name in _SENT}
            if isinstance(body.get("schema"), str) or body.keys() & {"metadata", "ruleSet"}:
                return body
    return None


def _format_of(file: Path, text: str) -> str:
    kind = _TYPES.get(file.suffix.lower(), "avro")
    if kind == "json":
        with suppress(ValueError):  # the registry says what is wrong
            document = load(text, ValueError, "the schema")
            if isinstance(document, dict) and document.get("type") in ("record", "enum", "fixed"):
                return "avro"
    return kind


def run_register(arguments: argparse.Namespace) -> int:
    body, registry = _candidate(arguments), registry_of(arguments)
    path = ["subjects", arguments.subject]
    answer = registry.call("POST", [*path, "versions"], dict[str, object], body, normalize=arguments.normalize)
    if isinstance(number := answer.get("version"), int):
        version = registry.version(arguments.subject, number)
    else:  # an older registry answers only the id
        version = registry.call("POST", path, StoredVersion, body, normalize=arguments.normalize)
    if arguments.json:
        as_json(_facts(version))
    else:
        print(f"the schema is version {version.version} of {version.subject}, with the id {version.id}")
    return 0


def run_check(arguments: argparse.Namespace) -> int:
    body, registry = _candidate(arguments), registry_of(arguments)

    path = ["compatibility", "subjects", arguments.subject, "versions", *filter(None, [arguments.version])]
    verdict = registry.call("POST", path, Verdict, body, verbose=True, normalize=arguments.normalize)
    if arguments.json:
        as_json({"compatible": verdict.is_compatible, "problems": verdict.messages})
    else:
        print(f"the schema is {'' if verdict.is_compatible else 'not '}compatible with {arguments.subject}")
        for message in verdict.messages:
            print(wrapped(message, 2))
    return 0 if verdict.is_compatible else 1


def run_delete(arguments: argparse.Namespace) -> int:
    registry = registry_of(arguments)

    path = ["subjects", arguments.subject, *(["versions", arguments.version] if arguments.version else [])]

    def delete(*, permanent: bool) -> list[int]:
        if arguments.version:
            return [registry.call("DELETE", path, int, permanent=permanent)]
        return registry.call("DELETE", path, list[int], permanent=permanent)

    try:
        deleted = delete(permanent=False)  # the registry demands this before a permanent deletion
    except Refused as error:
        if not arguments.permanent or error.error_code not in (Code.SUBJECT_SOFT_DELETED, Code.VERSION_SOFT_DELETED):
            raise
    if arguments.permanent:
        deleted = delete(permanent=True)
    if arguments.json:
        as_json({"subject": arguments.subject, "versions": deleted, "permanent": arguments.permanent})
    else:
        how = " permanently" if arguments.permanent else ""
        print(f"deleted {counted(len(deleted), 'version')} of {arguments.subject}{how}: {numbers(deleted)}")
    return 0
