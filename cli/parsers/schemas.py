"""The options of `schema`."""

import argparse

from ..common.arguments import Commands, Parser, add_data, add_json, positive
from ..common.registry_options import add_registry, subject_name
from . import on_demand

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
    listing.set_defaults(run=on_demand("schemas", "run_list"))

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
    show.set_defaults(run=on_demand("schemas", "run_show"))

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
    adding.set_defaults(run=on_demand("schemas", "run_register"))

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
    check.set_defaults(run=on_demand("schemas", "run_check"))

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
    delete.set_defaults(run=on_demand("schemas", "run_delete"))

    for verb in (listing, show, adding, check, delete):
        add_json(verb)
        add_registry(verb)
        add_data(verb)
        verb.set_defaults(bootstrap=None, access=None)


def _add_schema(parser: Parser) -> None:
    parser.add_argument("subject", type=subject_name, metavar="SUBJECT", help="for the values of a topic: TOPIC-value")
    parser.add_argument(
        "file", metavar="FILE", help="the schema, or a request with it as for curl; - is standard input"
    )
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
