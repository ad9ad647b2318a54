"""`pytest --kafka-doctor`."""

import pytest

from .fixtures import Fixtures


class Doctor:
    def __init__(self, config: pytest.Config, fixtures: Fixtures) -> None:
        fixtures.log_requests = True
