"""A pytest plugin: a thread, a process or a descriptor that outlives its module of tests fails that module.

A client that nobody closed has a thread or descriptors, or warns when it is collected, and warnings are errors.

A worker of xdist may leave a module and return to it. pytest ends the fixtures of the module each time, so each visit
is checked alone, and the error appears at the last test of the visit.
"""

import gc
import os
import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass, field
from time import monotonic, sleep

import psutil
import pytest
import zmq

from barnabas.transport.node_loop import loop_factory
from support.kafka_python_sockets import closing_forgotten_sockets
from support.marked_processes import marked

PATIENCE = 30
"""Seconds for what is about to end. Only a leak takes that long."""

PAUSE = 0.02
"""Seconds between two looks. No event tells that the thread of a C library has closed a descriptor."""

_VARIABLE, _WORKER = "LEAK_CHECK_WORKER", uuid.uuid4().hex
os.environ[_VARIABLE] = _WORKER  # marks each program that this worker starts, and its descendants


@dataclass(frozen=True)
class _Descriptor:
    number: int
    inode: int  # the number may have been closed and used again
    target: str = field(compare=False)


_Resource = threading.Thread | psutil.Process | _Descriptor

_known: set[_Resource] = set()
"""What lives on purpose, or has been reported."""


@contextmanager
def kept_on_purpose() -> Iterator[None]:
    """Threads, processes and descriptors of this block may outlive the module."""
    before = _resources()
    yield
    _known.update(_resources() - before)


def pytest_collection_finish() -> None:
    """Some libraries keep things from their first use to the end of the process."""
    zmq.Frame(b"starts the thread that frees messages which were sent without a copy", copy=False)
    if new_loop := loop_factory():
        new_loop().close()  # libuv has one pipe for all its loops
    _known.update(_resources())


@pytest.hookimpl(wrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef):
    with kept_on_purpose() if fixturedef.scope == "session" else nullcontext():
        return (yield)


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_teardown(item: pytest.Function) -> None:
    """pytest would hold the arguments of the last test until after the check, and those of no other test."""
    item.funcargs.clear()


@pytest.fixture(scope="module", autouse=True)
def _no_leaks(request: pytest.FixtureRequest) -> Iterator[None]:
    with closing_forgotten_sockets():
        yield
    deadline = monotonic() + PATIENCE
    while True:
        gc.collect()  # garbage warns now, and not in another module
        found = _resources()
        if found <= _known or monotonic() >= deadline:
            break
        _let_end(found - _known)
    gc.freeze()  # so a collection visits only the objects of one module
    leaks = sorted(map(_describe, found - _known))
    _known.clear()
    _known.update(found)
    if leaks:
        pytest.fail("\n  ".join([f"{request.path.name} has left behind:", *leaks]), pytrace=False)


def _resources() -> set[_Resource]:
    # Python never forgets the thread of a C library that has called it once.
    threads = [thread for thread in threading.enumerate() if not isinstance(thread, threading._DummyThread)]
    return {*threads, *psutil.Process().children(), *_orphans(), *_descriptors()}


def _orphans() -> Iterator[psutil.Process]:
    """Yield the marked processes without a marked parent. The others belong to a parent that may live on purpose."""
    found = {process.pid: process for process in marked(_VARIABLE, _WORKER)}
    for process in found.values():
        with suppress(psutil.Error):
            if process.ppid() not in found:
                yield process


def _descriptors() -> Iterator[_Descriptor]:
    for name in set(os.listdir("/dev/fd")) - {"0", "1", "2"}:  # pytest replaces the standard streams
        with suppress(OSError):  # the descriptor of the listing is closed again
            target = os.path.basename(os.path.realpath(f"/dev/fd/{name}"))
            yield _Descriptor(int(name), os.fstat(int(name)).st_ino, target)


def _let_end(resources: set[_Resource]) -> None:
    sleep(PAUSE)
    psutil.wait_procs([resource for resource in resources if isinstance(resource, psutil.Process)], 0)  # reaps them


def _describe(resource: _Resource) -> str:
    if isinstance(resource, threading.Thread):
        return f"the thread {resource.name}"
    if isinstance(resource, _Descriptor):
        return f"the descriptor {resource.number}: {resource.target}"
    with suppress(psutil.Error):
        return f"the process {resource.pid}: {' '.join(resource.cmdline())}"
    return f"the process {resource.pid}"
