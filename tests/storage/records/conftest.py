"""Runs the tests of a module with the C extension and without it."""

import pytest

from barnabas.storage.records import compiled

NEEDS_EXTENSION = pytest.mark.skipif(not compiled.IN_USE, reason="the C extension is not built")


@pytest.fixture(scope="module", params=["python", pytest.param("c", marks=NEEDS_EXTENSION)])
def both_versions(request):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(compiled, "IN_USE", request.param == "c")
        yield
