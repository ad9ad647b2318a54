"""A busy machine does not fill a node's log."""

from barnabas.cluster.node.slow_inputs import SlowInputs


def test_slow_inputs_get_one_line_a_minute_and_each_stall_gets_its_own():
    lines, times = [], iter([0, 1, 2, 3, 4, 62, 63])
    slow = SlowInputs(lines.append, lambda: next(times))
    for seconds in (0.021, 0.03, 0.03, 0.7, 0.03, 0.03, 0.04):
        slow.note("timers", seconds)
    assert lines == [
        "slow: timers took 21 ms",
        "slow: timers took 700 ms, after 2 more slow inputs since the last such line",
        "slow: timers took 40 ms, after 2 more slow inputs since the last such line",
    ]
