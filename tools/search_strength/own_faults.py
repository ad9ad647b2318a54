"""Faults under "Data safety" in the changelog of 0.3.0, as changes that take their repairs back."""

from barnabas.simulation.historic_bugs.bug_sources import BUG_SOURCES
from barnabas.simulation.historic_bugs.source_changes import Change

OWN_FAULTS: dict[str, list[Change]] = {
    "snapshot-not-durable": [  # commit 7d599d1e
        Change("actors.quorum.log", "self.load(self._newest, ctx.disk, written)", "self.load(self._newest, ctx.disk)"),
        Change(
            "actors.quorum.log",
            "written = ctx.disk.replace(path, ctx.disk.read(path, 0, ctx.disk.size(path) or 0))",
            "pass",
        ),
    ],
    "committed-while-loading": [  # commit 5cedaab8
        Change(
            "actors.quorum.log",
            "that it replaces\n            return self.log.start\n",
            "that it replaces\n            return self.log.end\n",
        )
    ],
    "voter-stays-outside": [  # commit 48329163
        Change("actors.quorum.raft", "self.epoch and (self.leading or not vote.pre)", "self.epoch and not vote.pre")
    ],
    "epoch-without-records": [  # commit 01de0abc
        Change("storage.log.segment_chain", "epochs_outdated = recovered.dropped_epoch", "epochs_outdated = False")
    ],
    "epoch-without-room": [  # commit d636bf05
        Change("storage.log.log", "self.epochs_outdated = True", "pass")
    ],
    "missing-log-is-proof": [  # commit d12cb3ad
        Change(
            "actors.controller.partition_elections",
            "found is not None and not found.cut",
            "found is None or not found.cut",
        )
    ],
    "first-batch-overtaken": [  # commit 3232f78f
        Change("actors.broker.writes", "self.guard.await_first_batch(partition, header, ctx.now)", "pass")
    ],
    "skipped-batch": [  # commit e74585c5
        Change(
            "storage.log.reading",
            '        return found or b""',
            "        if found == b'' and chain.compacted and segment.end < limit:\n"
            "            return self.read(segment.end, max_bytes, limit=limit, min_one=min_one)\n"
            '        return found or b""',
        )
    ],
    "release-before-commits": [  # commit 347de4c4
        Change(
            "actors.clients.consumer_coordinator",
            "self._commits.release(partitions, ctx)",
            "self.member.released(partitions, ctx)",
        )
    ],
    "conversion-drops-topic": [  # commit 8f7215d9
        Change("actors.groups.migration", "if indexes and name not in topics.by_name:", "if False:")
    ],
    "drop-requests-at-close": list(BUG_SOURCES["drop-requests-at-close"]),
}
