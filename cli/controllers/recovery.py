"""`controller recover`: reports what a recovery from a minority of the controllers may lose, and carries it out."""

import argparse
from typing import TYPE_CHECKING

from ...actors.messages.voters import AddVoter
from ...cluster.directory.discovery import existing
from ..common.arguments import data_of
from ..common.output import as_json

if TYPE_CHECKING:
    from ...cluster.launch.quorum_recovery import RecoveryPlan


def run_recover(arguments: argparse.Namespace) -> int:
    from ...cluster.launch.quorum_recovery import plan_recovery, recover

    formatted = existing(data_of(arguments))
    plan = plan_recovery(formatted)
    if not arguments.json:
        print(*_losses(plan), sep="\n", flush=True)
    if arguments.unsafe:
        recover(formatted, plan)
    if arguments.json:
        as_json(
            {
                "recovered": arguments.unsafe,
                "survivors": [
                    {"controller": each.node.id, "epoch": each.image.controller_epoch, "log_end": each.image.end}
                    for each in plan.survivors
                ],
                "lost_voters": plan.lost,
                "topics": sorted(plan.image.topic_ids),
                "unknown_logs": [*map(str, plan.unknown_logs)],
                "without_replica": plan.without_replica,
            }
        )
    elif arguments.unsafe:
        print("recovered: start the nodes, then let the other controllers vote with `barnabas controller add`")
        print("a partition gets a leader when all its brokers run again, with their logs or with empty disks")
    else:
        print("nothing was changed: to go on, add --unsafe on the machine with the highest epoch, then offset")
    return 0 if arguments.unsafe else 1


def _losses(plan: "RecoveryPlan") -> list[str]:
    lines = [
        f"controller {each.node.id} has the metadata up to epoch {each.image.controller_epoch}, offset {each.image.end}"
        for each in plan.survivors
    ]
    lines.append(f"topics in it: {', '.join(sorted(plan.image.topic_ids)) or 'none'}")
    if plan.lost:
        lines.append(
            f"voters that lose their votes: {', '.join(map(str, plan.lost))}; never start them with their old data"
        )
    lines += [
        "this may be lost:",
        "  later changes of topics, partitions, configs, users, ACLs and quotas; deleted ones return",
        "  acknowledged records that the replicas which return do not have",
        *(f"  all records of {name}, which has no replica left" for name in plan.without_replica),
        *(
            f"  {log}, which the metadata does not know: its broker renames it, and keeps it"
            for log in plan.unknown_logs
        ),
    ]
    if plan.image.level < AddVoter.since_level:
        lines.append(f"  the way back to an earlier release: the cluster gets level {AddVoter.since_level}")
    return lines
