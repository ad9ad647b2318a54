"""Faults of a single partition's files, such as missing permissions or a bad directory. The rest of the disk works."""

from __future__ import annotations

from ...actors.broker.log_directories import key_of
from ...storage.disk.memory import Refusable
from ..fault import Draws, Fault, Micros, move, seconds
from ..nemesis import Nemesis

OPERATIONS: tuple[Refusable, ...] = ("create", "read", "truncate", "replace", "delete", "rename", "flush")


class UnusableFiles(Fault, frozen=True):
    """For some time, one operation fails on the files of one partition.

    If a broker starts while reads fail, it treats the unreadable data as lost.
    """

    host: str
    directory: str
    operation: Refusable
    for_us: Micros

    def strike(self, nemesis: Nemesis) -> bool:
        disk = nemesis.disk(self.host)
        if not disk.list(self.directory):
            return False
        if self.operation == "read":
            if not nemesis.budget.may_spoil(self.host, self.directory):
                return False
            nemesis.budget.spoilt(self.host, f"{self.directory}/", self.for_us)
        disk.refuse(self.operation, self.directory)
        nemesis.world.at(self.for_us, disk.heal_refusals)
        return True

    def sentence(self) -> str:
        return f"{self.host}: nothing can {self.operation} in {self.directory} for {seconds(self.for_us)}"


@move
def unusable_files(nemesis: Nemesis) -> Draws:
    name = nemesis.chosen(nemesis.servers)
    directories = [found.rstrip("/") for found in nemesis.disk(name).list("") if key_of(found.rstrip("/"))]
    if directories:
        operation = nemesis.random.choice(OPERATIONS)
        for_us = nemesis.exponential(2_000_000) + 100_000
        yield 0, UnusableFiles(name, nemesis.chosen(directories), operation, for_us)
