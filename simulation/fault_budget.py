"""The questions that the nemesis must ask before a fault that may lose data, and its reports afterwards.

`cluster_budget` has the answers for a cluster of brokers.
"""

METADATA = "metadata"
"""The directory of the metadata log."""


class Budget:
    """The budget of a simulated world without data: every machine may lose power, and no disk may be spoilt."""

    def may_lose_power(self, host: str) -> bool:
        """Return whether this machine may lose power. Otherwise only its process is killed."""
        return True

    def lost_power(self, host: str) -> None:
        """Note that this machine has lost power."""

    def may_spoil(self, host: str, path: str = "") -> bool:
        """Return whether flushed data in this file or directory may be damaged or lost."""
        return False

    def spoilt(self, host: str, path: str = "", for_us: int = 0) -> None:
        """Note that a fault damages flushed data for this time: in a file or directory, or anywhere on the disk."""

    def may_wipe(self, host: str) -> bool:
        """Return whether this host may restart with an empty, newly formatted disk."""
        return False

    def may_restore(self, host: str) -> bool:
        """Return whether this host may restart with an older copy of its disk."""
        return False

    def replaced(self, host: str) -> None:
        """Note that this host got an older or an empty disk."""

    def wiped(self, host: str) -> None:
        """Note that this host got a newly formatted data directory."""

    def copied(self, host: str) -> None:
        """Note that a backup of this host's disk was made."""

    def restored(self, host: str) -> None:
        """Note that this host got its last backup, and with it the id of the data directory of that time."""

    def honest(self, host: str) -> tuple[str, ...]:
        """Return the directories that are really flushed, even while the disk ignores other flushes."""
        return ()

    def client_died(self, host: str) -> None:
        """Note that the process of a client was killed, with all its unanswered requests."""

    def partitions(self) -> list[tuple[str, list[str]]]:
        """Return the hosts of each partition: its leader ("" if there is none) and its replicas."""
        return []

    def busy(self) -> list[tuple[str, list[str]]]:
        """Return the hosts of the partitions that contain records. Partitions of internal topics are listed twice, so
        that they are chosen more often.
        """
        return []

    def controllers(self) -> list[str]:
        """Return the hosts of the voters in the metadata quorum."""
        return []

    def may_grow(self) -> bool:
        """Return whether a workload may add partitions."""
        return True
