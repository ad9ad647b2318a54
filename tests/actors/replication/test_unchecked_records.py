"""A follower has the uncommitted record x at an offset that its leader has deleted. No consumer ever gets x.

The leader cannot compare x with its own record there. The follower's power fails before its new log start is durable,
and the seed decides which of its writes are lost.
"""

import pytest

from support.scripts import Run

X_IS_UNCHECKED = """
    settle; crash b1; elect b2 epoch=1 isr=b2; append x to=b2 acks=1; settle; crash b2
    start b1; elect b1 epoch=2 isr={isr}; append a; settle
"""


def play(commands):
    run = Run()
    return [line for part in commands.replace("\n", ";").split(";") if part.strip() for line in run.run(part.strip())]


@pytest.mark.parametrize("seed", range(10))
def test_the_leader_does_not_forget_it_when_the_follower_restarts(seed):
    lines = play(
        f"""cluster brokers=2; {X_IS_UNCHECKED.format(isr="b1")}
        delete offset=1; settle; elect b1 epoch=3 isr=b1; append b; settle
        start b2; deliver b1; tick b1 ms=100; deliver b2; power b2 seed={seed}; start b2; settle; status
        tick b1 ms=100; settle; status"""
    )
    leader, follower, later_leader, later_follower = (line for line in lines if ": orders-0 [" in line)
    assert not ("x/1" in follower and leader.endswith("isr b1,b2"))
    assert later_leader.endswith("isr b1,b2")
    assert "[b/3], begins at 1" in later_follower


@pytest.mark.parametrize("seed", range(10))
def test_the_next_leader_can_still_find_it(seed):
    """b3 never learns the new log start, so it cannot ask b2 to delete x. It must see that the logs differ."""
    lines = play(
        f"""cluster brokers=3 isr=b1,b2 min=1; crash b3; {X_IS_UNCHECKED.format(isr="b1")}
        start b3; settle; append b; settle; crash b3; elect b1 epoch=3 isr=b1; delete offset=1; settle
        start b2; deliver b1; tick b1 ms=100; deliver b2; power b2 seed={seed}; crash b1
        start b3; elect b3 epoch=4 isr=b3; start b2; settle; tick b3 ms=100; settle; status"""
    )
    [follower] = [line for line in lines if line.startswith("b2 follows")]
    assert "x/1" not in follower
    assert "b/2" in follower
