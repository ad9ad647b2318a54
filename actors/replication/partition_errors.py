"""Limits the effect of an error to the partition in which it happens.

Code that handles one partition catches every exception and passes it to a `PartitionFailed` function. If the log is
damaged, the broker reports this and copies the log again (`corrupt_logs`). After any other error, it takes its replica
of this partition offline (`offline_replicas`). All other partitions continue to work.
"""

from __future__ import annotations

from collections.abc import Callable

from ..kernel import Context
from ..messages.envelope import Partition

PARTITION_ERRORS: tuple[type[Exception], ...] = (Exception,)
"""The exceptions that are caught: errors of files, and also bugs. The replica's state in memory is then discarded as a
whole.
"""

PartitionFailed = Callable[[Partition, Exception, Context], None]
"""Handles such an exception. It raises the exception again if the whole node is concerned."""
