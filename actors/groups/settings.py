"""The settings of group coordinators: timeouts and limits."""

from __future__ import annotations

import msgspec

from ..messages.offsets import MAX_OFFSET_METADATA


class GroupCoordinatorSettings(msgspec.Struct, frozen=True):
    """Settings of a group coordinator. Times are in milliseconds."""

    session_ms: int = 10_000  # a member that sends no heartbeat for this time is removed
    grace_ms: int = 1_000  # the same after the member's connection has closed
    min_session_ms: int = 100  # the limits for the session timeout of classic members
    max_session_ms: int = 1_800_000
    join_delay_ms: int = 0  # how long a new classic group waits for more members
    retention_ms: int = 7 * 24 * 3_600_000  # how long offsets of a group without members are kept
    # How long a coordinator must have seen the group without members before it deletes offsets.
    observed_ms: int = 3_600_000
    small_group: int = 20  # up to this number of members, each change leads to a new assignment at once
    interval_per_member_ms: int = 1  # the pause between two assignments of a larger group, per member
    assignment_interval_ms: int = 0  # the least pause between two assignments of any group
    forgotten_ms: int = 600_000  # a group without members and offsets is deleted after this time, as in Kafka
    max_groups: int = 100_000  # per broker; they take about 150 MB of memory
    # Per group; with more, one assignment would take over 0.1 s and delay the broker's other work.
    max_members: int = 5_000
    classic_group_size: int | None = None  # a lower limit than `max_members`, for groups of one protocol
    consumer_group_size: int | None = None
    heartbeat_ms: int | None = None  # between two heartbeats of a member, if that is less than a third of its session
    offset_metadata_chars: int = MAX_OFFSET_METADATA

    def sized(self, members: int | None) -> GroupCoordinatorSettings:
        """Return the settings for groups that may have only so many members."""
        return msgspec.structs.replace(self, max_members=min(self.max_members, members or self.max_members))
