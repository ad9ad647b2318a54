"""The list of lessons. Later ones build on earlier ones."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from . import logs, replicas, together
from .stage import LessonStage


class Lesson(NamedTuple):
    """A lesson about one idea. `run` explains, executes and checks it."""

    name: str
    title: str
    run: Callable[[LessonStage], None]


LESSONS = [
    Lesson("log", "a log, not a queue", logs.log),
    Lesson("immutable", "records are immutable", logs.immutable),
    Lesson("expiry", "records expire, or stay for ever", logs.expiry),
    Lesson("order", "records with one key keep their order", logs.order),
    Lesson("hashing", "partitions are spread by consistent hashing", logs.hashing),
    Lesson("dumb-brokers", "brokers never look inside a record", logs.dumb),
    Lesson("replication", "every record is on three brokers; followers ask the leader", replicas.replication),
    Lesson("high-watermark", "only fully replicated records can be consumed", replicas.high_watermark),
    Lesson("acks", "the application decides when a write is successful", replicas.acks),
    Lesson("minimum", "with too few replicas, writes are refused", replicas.minimum),
    Lesson("in-sync", "slow replicas leave the in-sync replicas, and return later", replicas.in_sync),
    Lesson("failover", "the leader dies, and another replica becomes leader", replicas.failover),
    Lesson("controller", "an elected controller watches the brokers and elects leaders", together.controller),
    Lesson("streams", "every program is a producer, a consumer or both", together.streams),
    Lesson("groups", "members of a group share the partitions", together.groups),
    Lesson("progress", "a group stores how far it has read", together.progress),
    Lesson("transactions", "records in several topics count together or not at all", together.transactions),
]


def find(name: str) -> list[Lesson]:
    """Return the lesson of that name, or all lessons for "all". The list is empty if there is no such lesson."""
    return LESSONS if name == "all" else [lesson for lesson in LESSONS if lesson.name == name]
