"""Finds out whether the extra `registry` is installed, without importing its libraries."""

from importlib.util import find_spec

from ..directory.layout import ClusterRefused

MODULES = {
    "jsonschema": "jsonschema",
    "google-re2": "re2",
    "protobuf": "google.protobuf",
    "grpcio-tools": "grpc_tools",
    "googleapis-common-protos": "google.type",
}
"""A module of each package of the extra."""


def missing_libraries() -> list[str]:
    return [name for name, module in MODULES.items() if not (find_spec(module.partition(".")[0]) and find_spec(module))]


def need_libraries() -> None:
    """Raise ClusterRefused if a library is missing."""
    if missing := missing_libraries():
        raise ClusterRefused(
            f"the schema registry needs {', '.join(missing)}: install Barnabas with its extra `registry`"
        )
