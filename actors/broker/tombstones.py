"""Decides when a tombstone may be removed, so that no replica keeps the values that it deleted.

A removed tombstone cannot be copied any more. If a replica has an older value of the key but not the tombstone, it
would keep this value forever, and consumers would see it when the replica becomes the leader. In Kafka this happens to
a follower that was disconnected for longer than `delete.retention.ms`. Here, three rules prevent it:

- A leader removes a tombstone only when it is old enough *and* every replica whose broker is running has it, as its
  fetches in this leader epoch have proven. A slow replica delays the removal.
- A follower removes a tombstone only after its leader. Every answer contains `purged`, the offset below which
  tombstones may have been removed. So a new leader has removed no more than an earlier leader allowed.
- The leader does not wait for brokers that are down. When such a replica returns and its log ends below `purged`, the
  leader tells it to start a new log (`LeaderRole.check`), as if it were below the log start. The new copy cannot
  contain such values, because the leader removed them long before their tombstones. When nothing of the old log can
  come back after a crash (`Log.resetting`), the replica confirms this by repeating the leader's `purged`. From then on
  it delays the removal of tombstones until it has caught up.

The same rules protect transaction markers: a replica with a transaction's records and without its marker would give
them the outcome of the producer's next transaction. But a marker may stay far below `purged` while its records live,
and a replica that is still copying a new log has confirmed that offset already. So two more rules apply:

- A leader raises `purged` whenever it removes a marker. A copy that was interrupted meanwhile begins again.
- A copy that ends below `purged` with an open transaction also begins again when its leader changes or its broker
  starts (`Replica.follow`), because the new leader may have removed the marker as a follower.

Replicas in the ISR or ELR have every tombstone below the high watermark, so they are never reset.
"""

from __future__ import annotations

from ..metadata.image import MetadataImage
from ..replication.replica import Replica


def purge_below(replica: Replica, image: MetadataImage, me: int) -> int:
    """Return the offset from which on tombstones must stay in this replica."""
    leading = replica.leading
    if leading is None:
        return max(0, replica.log.purged) if replica.following is not None else 0
    state = image.partitions.get(replica.partition)
    if state is None:
        return 0
    others = [b for b in state.replicas if b != me and b in image.brokers and not image.brokers[b].fenced]
    ends = [leading.followers[b].end if b in leading.followers else -1 for b in others]
    return max(0, min([replica.hw, *ends]))
