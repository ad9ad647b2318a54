"""The events that brokers write about their replicas."""

from __future__ import annotations

from ..kernel import Event


class BecameLeader(Event, frozen=True):
    """A broker started to lead a partition."""

    broker: int
    partition: str
    epoch: int
    end: int
    hw: int

    def sentence(self) -> str:
        return f"broker {self.broker} leads {self.partition} in epoch {self.epoch} from offset {self.end}"


class Truncated(Event, frozen=True):
    """A follower removed records that its leader does not have."""

    broker: int
    partition: str
    records: int

    def sentence(self) -> str:
        removed = "the last record" if self.records == 1 else f"the last {self.records} records"
        return f"broker {self.broker} removed {removed} of {self.partition}"


class BadRecords(Event, frozen=True):
    """A follower refused records from its leader: they were damaged, or did not continue the follower's log."""

    broker: int
    partition: str
    leader: int

    def sentence(self) -> str:
        return f"broker {self.broker} refused records of {self.partition} from broker {self.leader}"


class LogStartMoved(Event, frozen=True):
    """A broker deleted the oldest records of a partition: they had expired, or a client asked for it."""

    broker: int
    partition: str
    start: int
    before: int

    def sentence(self) -> str:
        return f"broker {self.broker} deleted the records of {self.partition} below offset {self.start}"


class ExpiryPaused(Event, frozen=True):
    """The wall clock of a broker jumped by more than a minute. For `log.retention.check.interval.ms`, this broker
    deletes no records because of their age and begins no compaction, so that you can correct the clock.
    """

    broker: int
    jump_ms: int
    pause_ms: int

    def sentence(self) -> str:
        return f"broker {self.broker} lets no records expire by age for {self.pause_ms} ms"


class LogBegunAnew(Event, frozen=True):
    """A follower deleted its copy of a partition, which it could not continue, and copies the leader's whole log."""

    broker: int
    partition: str
    start: int

    def sentence(self) -> str:
        return f"broker {self.broker} deleted its copy of {self.partition} and copies it again from offset {self.start}"


class LogCompacted(Event, frozen=True):
    """A broker compacted a partition: below `offset` only the last record of each key remains."""

    broker: int
    partition: str
    offset: int
    records_before: int
    records_after: int
    bytes_before: int
    bytes_after: int

    def sentence(self) -> str:
        left = f"{self.records_after} of {self.records_before} records remain"
        return f"broker {self.broker} compacted {self.partition} up to offset {self.offset}: {left}"


class CompactionFailed(Event, frozen=True):
    """A broker could not compact a partition. The log is unchanged, and the broker will try again."""

    broker: int
    partition: str

    def sentence(self) -> str:
        return f"broker {self.broker} could not compact {self.partition}"


class LogTailRemoved(Event, frozen=True):
    """A starting broker removed bytes from the end of a log, because they were no valid batch.

    After a crash this is usually an unfinished write, which nobody was promised. Damage to the newest records looks the
    same, and then the other replicas have them.
    """

    broker: int
    partition: str
    end: int
    size: int

    def sentence(self) -> str:
        return f"broker {self.broker} cut its log of {self.partition} at offset {self.end}, by {self.size} bytes"


class LogDamaged(Event, frozen=True):
    """A broker found damaged data in a log. It no longer serves this log."""

    broker: int
    partition: str

    def sentence(self) -> str:
        return f"broker {self.broker} found damaged data in its log of {self.partition}"


class ReplicaOffline(Event, frozen=True):
    """A broker cannot use its files of one partition. Another in-sync replica leads the partition, if there is one."""

    broker: int
    partition: str
    traceback: str = ""  # of a bug: please report it

    def sentence(self) -> str:
        return f"broker {self.broker} took its replica of {self.partition} offline"


class ReplicaOnline(Event, frozen=True):
    """A broker can use a replica again that was offline."""

    broker: int
    partition: str

    def sentence(self) -> str:
        return f"broker {self.broker} opened its replica of {self.partition} again"


class DiskFilled(Event, frozen=True):
    """A broker refuses writes because its disk is full. It still serves reads."""

    broker: int

    def sentence(self) -> str:
        return f"broker {self.broker} refuses writes"


class DiskHasRoom(Event, frozen=True):
    """A broker whose disk was full accepts writes again."""

    broker: int

    def sentence(self) -> str:
        return f"broker {self.broker} accepts writes again"


class MajorityLost(Event, frozen=True):
    """A broker reaches no majority of the controllers: too many of them are down, or the broker is cut off. It serves
    no partition. `since` is the time of the last message of an active controller, in milliseconds since 1970.
    """

    broker: int
    since: int

    def sentence(self) -> str:
        return f"broker {self.broker} reaches no majority of the controllers"


class MajorityRestored(Event, frozen=True):
    """A broker that had lost the majority of the controllers reaches it again."""

    broker: int

    def sentence(self) -> str:
        return f"broker {self.broker} reaches a majority of the controllers again"


class DirectoryNotRemoved(Event, frozen=True):
    """A broker could not remove the directory of a deleted partition. It tries again at each start."""

    directory: str

    def sentence(self) -> str:
        return f"the directory {self.directory} could not be removed"


class StrayLogSetAside(Event, frozen=True):
    """A broker renamed the directory of a log that the metadata does not know. An administrator may delete it."""

    broker: int
    directory: str

    def sentence(self) -> str:
        return f"broker {self.broker} renamed a log that the metadata does not know to {self.directory}"


class LogQuarantined(Event, frozen=True):
    """A broker renamed the directory of a damaged log, and copies the partition again from its leader."""

    broker: int
    partition: str
    directory: str

    def sentence(self) -> str:
        return f"broker {self.broker} renamed its damaged log of {self.partition} to {self.directory}"
