"""The groups, topics and partitions in requests, and how a part of them is refused. Faults and ACLs both use this."""
