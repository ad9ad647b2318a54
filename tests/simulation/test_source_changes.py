"""The source change of every historic bug still fits the current code, changes it, and can be undone completely."""

from __future__ import annotations

from types import FunctionType

import pytest

from barnabas.actors.broker.reads import Reads
from barnabas.simulation.historic_bugs.bug_sources import BUG_SOURCES
from barnabas.simulation.historic_bugs.bug_table import BUGS
from barnabas.simulation.historic_bugs.bugs import injected
from barnabas.simulation.historic_bugs.source_changes import applied, reached


def functions(kind: type) -> dict[str, bytes]:
    """Return the current code of a class."""
    return {name: thing.__code__.co_code for name, thing in vars(kind).items() if isinstance(thing, FunctionType)}


@pytest.mark.parametrize("name", BUG_SOURCES)
def test_the_source_of_a_bug_fits_the_code_and_is_taken_back(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    from barnabas.simulation.historic_bugs import source_changes

    swapped: dict[FunctionType, object] = {}
    running = source_changes._running
    monkeypatch.setattr(source_changes, "_running", lambda codes: swapped.update(codes) or running(codes))
    for change in BUG_SOURCES[name]:
        swapped.clear()
        with applied([change]):
            during = {function: function.__code__ for function in swapped}
        assert len(during) == 1, "a change is in one function"
        [(function, was)] = during.items()
        stands = function.__code__
        assert (stands.co_code, stands.co_consts) != (was.co_code, was.co_consts)


def test_every_bug_of_the_table_has_its_source() -> None:
    assert {bug.name for bug in BUGS} <= BUG_SOURCES.keys()


def test_a_class_is_as_before_when_a_bug_has_gone() -> None:
    before = functions(Reads)
    with injected("read-uncommitted"):
        assert functions(Reads) != before
    assert functions(Reads) == before


def test_only_statements_that_run_are_reached() -> None:
    from barnabas.actors.metadata.elr_election import kept

    changes = {name: BUG_SOURCES[name] for name in ("first-back-leads", "deleted-records-have-no-epoch")}
    with reached(changes) as names:
        assert kept((), ()) == ()
        assert names == set()
        from barnabas.actors.metadata import elr_election
        from barnabas.actors.metadata.state import Claim

        elr_election._log(Claim(1, 0, 5), 0, None)
        assert names == {"deleted-records-have-no-epoch"}
