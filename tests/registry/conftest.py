"""One cluster with a registry for all tests of a file. Each test has subjects of its own."""

import uuid

import pytest

from barnabas import Cluster
from support.registry import Rest


@pytest.fixture(scope="module")
def registry_cluster():
    with Cluster(brokers=1, registry=True) as cluster:
        yield cluster


@pytest.fixture
def rest(registry_cluster):
    return Rest(registry_cluster.registry)


@pytest.fixture
def subject():
    return f"subject-{uuid.uuid4().hex[:12]}"
