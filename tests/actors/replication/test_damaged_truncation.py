"""A follower that must truncate a log whose file was damaged while it ran."""

from support.scripts import Run


def test_it_reports_the_damage_and_copies_the_log_again():
    """Found by seed 637209984818461: it blamed the leader's records, and asked again without end."""
    run = Run()
    commands = "cluster; append a; settle; append b acks=1; crash b1; elect b2 epoch=1 isr=b2; append c acks=1 to=b2"
    for command in (*commands.split("; "), "start b1"):
        run.run(command)
    disk, path = run.world.machines["b1"].disk, "orders-0/00000000000000000000.log"
    disk.overwrite(path, 0, bytes(disk.size(path)))
    told = [line for command in ("deliver b2", "deliver b1") for line in run.run(command)]
    assert any("broker 1 found damaged data" in line for line in told), told
    run.run("settle")
    assert "[a/0 c/1]" in run.run("status")[0]
