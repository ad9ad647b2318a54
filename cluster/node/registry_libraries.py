"""Finds out whether the extra `registry` is installed, without importing its libraries."""

from importlib.util import find_spec

from ..directory.layout import ClusterRefused

MODULES = ("h11", "avro", "fastavro", "jsonschema", "jsoncompat", "google.protobuf", "grpc_tools")


def missing_libraries() -> list[str]:
    return [name for name in MODULES if not (find_spec(name.partition(".")[0]) and find_spec(name))]


def need_libraries() -> None:
    """Raise ClusterRefused if a library is missing."""
    if missing := missing_libraries():
        raise ClusterRefused(f"the schema registry needs {', '.join(missing)}: pip install 'barnabas[registry]'")
