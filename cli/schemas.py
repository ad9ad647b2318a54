"""`schema list|show|register|check|delete`: work with the schemas of a registry."""

import argparse
import sys
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from .common.arguments import Commands, Parser, WrongUsage, add_data, add_json, positive
from .common.output import as_json, counted, numbers, table, wrapped
from .common.registry_options import add_registry, registry_of, subject_name

if TYPE_CHECKING:
    from ..registry.records import Version

_TYPES = {".avsc": "avro", ".json": "json", ".proto": "protobuf"}
_LATEST = -1


def register(commands: Commands) -> None:
    verbs = commands.add_group("schema", help="list, show, register, check and delete the schemas of a registry")

    listing = verbs.add_parser(
        "list",
        help="list the subjects with their latest versions, or all versions of one subject",
        examples="""
            barnabas schema list
            barnabas schema list orders-value --json
        """,
    )
    listing.add_argument("subject", nargs="?", type=subject_name, metavar="SUBJECT", help="list its versions")
    listing.set_defaults(run=run_list)

    show = verbs.add_parser(
        "show",
        help="print a schema",
        examples="""
            barnabas schema show orders-value                           the latest version
            barnabas schema show orders-value --version 1 > old.avsc    only the schema goes to the file
            barnabas schema show --id 7 --json
        """,
    )
    which = show.add_mutually_exclusive_group(required=True)
    which.add_argument("subject", nargs="?", type=subject_name, metavar="SUBJECT", help="name of the subject")
    which.add_argument("--id", type=positive, metavar="N", help="the schema with this id")
    show.add_argument("--version", type=positive, metavar="N", help="default: the latest")
    show.set_defaults(run=run_show)

    adding = verbs.add_parser(
        "register",
        help="add a schema as the next version of a subject, unless the subject has it",
        examples="""
            barnabas schema register orders-value order.avsc
            barnabas schema register orders-value order.avsc --reference shop.Address=address:2
            barnabas schema register users-value - --type json < user.txt
        """,
    )
    _add_schema(adding)
    adding.set_defaults(run=run_register)

    check = verbs.add_parser(
        "check",
        help="say whether a subject would accept a schema, and exit with 1 if not",
        examples="""
            barnabas schema check orders-value order.avsc
            barnabas schema check orders-value order.proto --reference money.proto=money --json
        """,
    )
    _add_schema(check)
    check.add_argument(
        "--version", type=positive, metavar="N", help="compare with this one (default: as the subject's level says)"
    )
    check.set_defaults(run=run_check)

    delete = verbs.add_parser(
        "delete",
        help="delete a subject, or one of its versions",
        examples="""
            barnabas schema delete orders-value --version 1    its records can still be read
            barnabas schema delete orders-value --permanent
        """,
    )
    delete.add_argument("subject", type=subject_name, metavar="SUBJECT", help="name of the subject")
    delete.add_argument("--version", type=positive, metavar="N", help="only this version (default: all)")
    delete.add_argument("--permanent", action="store_true", help="also forget the schemas that its records need")
    delete.set_defaults(run=run_delete)

    for verb in (listing, show, adding, check, delete):
        add_json(verb)
        add_registry(verb)
        add_data(verb)
        verb.set_defaults(bootstrap=None, access=None)


def _add_schema(parser: Parser) -> None:
    parser.add_argument("subject", type=subject_name, metavar="SUBJECT", help="for the values of a topic: TOPIC-value")
    parser.add_argument("file", metavar="FILE", help="the schema; - is standard input")
    parser.add_argument(
        "--type",
        type=str.lower,
        choices=tuple(_TYPES.values()),
        help="default: json for *.json unless it defines an Avro type, protobuf for *.proto, otherwise avro",
    )
    parser.add_argument(
        "--reference",
        type=_reference,
        action="append",
        default=[],
        metavar="NAME=SUBJECT[:N]",
        help="a type, $ref or import of the schema, and the version that has it (default: latest); may be repeated",
    )
    parser.add_argument("--normalize", action="store_true", help="ignore an order that has no meaning")


def _reference(text: str) -> dict[str, object]:
    name, _, target = text.partition("=")
    subject, _, number = target.rpartition(":")
    if not name or not target:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=SUBJECT or NAME=SUBJECT:VERSION")
    if subject and (number.isdecimal() or number == "latest"):
        return {"name": name, "subject": subject, "version": _LATEST if number == "latest" else positive(number)}
    return {"name": name, "subject": target, "version": _LATEST}


def run_list(arguments: argparse.Namespace) -> int:
    registry = registry_of(arguments)
    from ..registry.records import Version

    if arguments.subject is None:
        found = registry.call("GET", ["schemas"], list[Version], latestOnly=True)
    else:
        known = registry.call("GET", ["subjects", arguments.subject, "versions"], list[int])
        found = [registry.version(arguments.subject, number) for number in known]
    if arguments.json:
        as_json([_facts(version) for version in found])
    elif found:
        table(("SUBJECT", "VERSION", "ID", "TYPE"), [list(_facts(version).values()) for version in found])
    else:
        print("the registry has no subjects")
    return 0


def _facts(version: "Version") -> dict[str, object]:
    return {"subject": version.subject, "version": version.version, "id": version.id, "type": version.schema_type}


def run_show(arguments: argparse.Namespace) -> int:
    if arguments.id is not None and arguments.version is not None:
        raise WrongUsage("--version needs a subject: an id names one schema")
    registry = registry_of(arguments)
    import msgspec

    from ..registry.records import Config

    if arguments.id is None:
        version = registry.version(arguments.subject, arguments.version)
        level = registry.call("GET", ["config", arguments.subject], Config, defaultToGlobal=True).compatibility_level
        kind, text, references = version.content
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
    from ..client import user_text
    from ..client.errors import BarnabasError

    try:
        text = user_text.read_user_file("/dev/stdin" if arguments.file == "-" else arguments.file)
    except user_text.NotText as error:
        raise BarnabasError(f"{arguments.file}: {error}") from None
    kind = arguments.type or _format_of(Path(arguments.file), text)
    return {"schema": text, "schemaType": kind.upper(), "references": arguments.reference}


def _format_of(file: Path, text: str) -> str:
    from ..registry.formats.json_text import load

    kind = _TYPES.get(file.suffix.lower(), "avro")
    if kind == "json":
        with suppress(ValueError):  # the registry says what is wrong
            document = load(text, ValueError, "the schema")
            if isinstance(document, dict) and document.get("type") in ("record", "enum", "fixed"):
                return "avro"
    return kind


def run_register(arguments: argparse.Namespace) -> int:
    body, registry = _candidate(arguments), registry_of(arguments)
    from ..registry.records import Version

    path = ["subjects", arguments.subject]
    registry.call("POST", [*path, "versions"], object, body, normalize=arguments.normalize)
    version = registry.call("POST", path, Version, body, normalize=arguments.normalize)
    if arguments.json:
        as_json(_facts(version))
    else:
        print(f"the schema is version {version.version} of {version.subject}, with the id {version.id}")
    return 0


def run_check(arguments: argparse.Namespace) -> int:
    body, registry = _candidate(arguments), registry_of(arguments)
    from ..registry.rest_client import Verdict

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
    from ..registry.errors import Code
    from ..registry.rest_client import Refused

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
