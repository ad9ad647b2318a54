"""The options of `backup`."""

from ..common.arguments import Commands, add_cluster, add_json, positive, seconds, whole
from . import on_demand
from .reassign import rate


def register(commands: Commands) -> None:
    verbs = commands.add_group("backup", help="back up a running cluster, and restore it")
    create = verbs.add_parser(
        "create",
        help="copy a running cluster, or what is new since the last backup",
        examples="""
            barnabas backup create /mnt/backups
            barnabas backup create s3://acme/barnabas --throttle 20MB
            barnabas backup create /mnt/orders --topic orders --topic payments
        """,
        notes="In a secure cluster it needs the data directory, or the access file of a super user.\n"
        "After an interruption, run the command again: it goes on.",
    )
    restore = verbs.add_parser(
        "restore",
        help="make a new cluster from a backup, or a new topic in a running one",
        examples="""
            barnabas backup restore /mnt/backups --data restored               then: barnabas up --data restored
            barnabas backup restore /mnt/backups --data restored --brokers 1
            barnabas backup restore /mnt/backups cluster.toml --id 2 --backup 7 --data /var/lib/barnabas
            barnabas backup restore /mnt/backups --topic orders --as orders-of-monday
        """,
        notes="It overwrites nothing. With --topic, the records get new offsets.",
    )
    listing = verbs.add_parser("list", help="list the backups", examples="barnabas backup list /mnt/backups")
    verify = verbs.add_parser(
        "verify",
        help="read all files of the backups, and check them",
        examples="barnabas backup verify /mnt/backups --backup 7",
        notes="The exit code is 1 if a backup is damaged.",
    )
    prune = verbs.add_parser(
        "prune",
        help="delete old backups, and the files that no backup needs",
        examples="barnabas backup prune /mnt/backups --keep 14",
    )
    for name, verb in {"create": create, "restore": restore, "list": listing, "verify": verify, "prune": prune}.items():
        verb.add_argument("place", metavar="PLACE", help="a directory, or s3://BUCKET/PREFIX")
        verb.set_defaults(run=on_demand("backup_restore" if verb is restore else "backup", f"run_{name}"))

    create.add_argument("--topic", action="append", default=[], help="only this topic; may be repeated")
    create.add_argument("--full", action="store_true", help="copy everything again, and use no earlier backup")
    create.add_argument("--throttle", type=rate, metavar="RATE", help="limit in bytes per second: 20MB")
    create.add_argument(
        "--timeout", type=seconds, default=30.0, metavar="SECONDS", help="give up without progress; default: 30"
    )

    restore.add_argument("config", nargs="?", metavar="CONFIG", help="the cluster file of the new cluster")
    restore.add_argument("--backup", type=positive, metavar="NUMBER", help="default: the newest")
    restore.add_argument("--brokers", type=positive, metavar="N", help="instead of CONFIG; default: 3")
    restore.add_argument("--id", type=whole, metavar="N", help="restore only this node of CONFIG, for `barnabas node`")
    restore.add_argument("--no-secure", action="store_true", help="let a secure cluster become an open one")
    restore.add_argument("--keep-old", action="store_true", help="set retention.ms to -1, so that old records stay")
    restore.add_argument("--topic", help="restore only this topic, into a running cluster")
    restore.add_argument("--as", dest="name", metavar="NAME", help="the name of the new topic; default: the same")

    verify.add_argument("--backup", type=positive, metavar="NUMBER", help="default: all")
    prune.add_argument("--keep", type=positive, required=True, metavar="N", help="the number of newest backups to keep")
    for verb in (create, restore):
        add_cluster(verb)
    for verb in (create, restore, listing, verify, prune):
        add_json(verb)
