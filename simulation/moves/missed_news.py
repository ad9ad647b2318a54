"""Fault sequences in which a node misses some news: it gets a message late, or not at all.

Logs of replicas can diverge when one replica does not know a change: that another leader was elected, that a broker has
restarted, that the other replicas truncated records, or that a key was deleted. As in `ordered_faults`, each sequence
consists of a few ordinary faults whose order and delays matter, with random durations. Some sequences wait for an event
of an actor (`When`).
"""

from __future__ import annotations

from ...actors.events.broker import BecameLeader, Truncated
from ..fault import Draws, When, move
from ..nemesis import Nemesis
from ..network import both_ways
from .network import Clog, Cut
from .ordered_faults import SESSION_US, _apart, _between, _scene, _servers
from .processes import Crash, Pause, PowerLoss


@move
def stale_metadata(nemesis: Nemesis) -> Draws:
    """A replica gets no messages from the controllers for some time, but the controllers get its messages. Meanwhile
    another replica becomes the leader for a short time, or another replica restarts.
    """
    for leader, heirs in _scene(nemesis):
        deaf = leader if len(heirs) < 2 or nemesis.random.random() < 0.4 else heirs[-1]
        links = [(name, deaf) for name in nemesis.budget.controllers() if name != deaf]
        yield 0, _apart(f"stale_metadata {deaf}", links, _between(nemesis, 2, 5))
        at = _between(nemesis, 0.05, 0.5)
        if deaf == leader:
            down = _between(nemesis, 0.02, 0.3)
            lost = nemesis.random.random() < 0.5
            yield at, PowerLoss(heirs[0], down, nemesis.seed()) if lost else Crash(heirs[0], down)
            continue

        def back(heir: str = heirs[0]) -> Draws:
            yield _between(nemesis, 0.2, 1.2), Crash(heir, _between(nemesis, 0.5, 2))

        yield 0, When(BecameLeader, heirs[0], 3_000_000, back)
        yield at, Crash(leader, _between(nemesis, 0.02, 0.2))


@move
def lagging_follower_failover(nemesis: Nemesis) -> Draws:
    """The leader's messages do not reach one of its two followers. The clients stop writing, and the leader dies. The
    next leader may have fewer records than the other follower, and at first these two cannot communicate.
    """
    for leader, heirs in _scene(nemesis, 2):
        behind = heirs[0] if nemesis.random.random() < 0.8 else heirs[-1]
        ahead = [name for name in heirs if name != behind]
        apart = _between(nemesis, 0.01, 0.2)
        silence = _between(nemesis, 0.4, 1.2) if nemesis.random.random() < 0.7 else 0
        yield 0, _apart(f"lagging_follower_failover {behind}", [(leader, behind)], apart + silence)
        yield apart, _apart("lagging_follower_failover silence", both_ways(nemesis.clients, nemesis.servers), silence)
        dies = apart + silence + _between(nemesis, -0.02, 0.05)
        yield dies, Crash(leader, _between(nemesis, 0.5, 3))
        yield dies, _apart(f"lagging_follower_failover {behind}", both_ways([behind], ahead), _between(nemesis, 0.2, 2))


@move
def leader_cut_from_followers(nemesis: Nemesis) -> Draws:
    """A leader can communicate with clients and controllers, but not with the other replicas. So the records that it
    gets are not committed.
    """
    for leader, heirs in _scene(nemesis):
        for_us = _between(nemesis, 1.5, 6)
        yield 0, _apart(f"leader_cut_from_followers {leader}", both_ways([leader], heirs), for_us)
        if nemesis.random.random() < 0.5:
            yield _between(nemesis, 0.5, 3), Crash(leader, _between(nemesis, 0.1, 3))


@move
def crash_in_truncation(nemesis: Nemesis) -> Draws:
    """A leader is cut off from all servers, and still accepts writes. When it later truncates these records, it dies in
    the middle of this work, or loses power.
    """
    for leader, _ in _scene(nemesis):
        alone = SESSION_US + _between(nemesis, 0, 0.8)

        def killed(name: str = leader) -> Draws:
            after = int(nemesis.random.expovariate(1 / nemesis.random.choice((2_000, 50_000, 400_000))))
            down = _between(nemesis, 0.02, 0.3)
            lost = nemesis.random.random() < 0.3
            yield after, PowerLoss(name, down, nemesis.seed()) if lost else Crash(name, down)

        yield 0, When(Truncated, leader, alone + 2_000_000, killed)
        yield 0, _apart(f"crash_in_truncation {leader}", both_ways([leader], _servers(nemesis, leader)), alone)


@move
def delayed_leader_messages(nemesis: Nemesis) -> Draws:
    """All messages from a leader to one follower arrive late. Meanwhile the leader changes."""
    for leader, heirs in _scene(nemesis):
        follower = heirs[-1]
        span = _between(nemesis, 0.5, 4)
        yield 0, Clog(((leader, follower),), span)
        rest = _servers(nemesis, leader, follower)
        if nemesis.random.random() < 0.6:
            yield (
                0,
                Cut(f"delayed_leader_messages {leader}", tuple(both_ways([leader], rest)), SESSION_US + 700_000, True),
            )
        else:
            yield _between(nemesis, 0.1, 1), Pause(leader, SESSION_US + _between(nemesis, 0.2, 1.5))


@move
def long_follower_outage(nemesis: Nemesis) -> Draws:
    """A follower is down for a long time, and old records may be deleted before it returns. Sometimes the leader dies
    when the follower returns.
    """
    for leader, heirs in _scene(nemesis):
        away = _between(nemesis, 3, 7)
        yield 0, Crash(heirs[-1], away)
        if nemesis.random.random() < 0.3:
            yield away - _between(nemesis, 0, 0.5), Crash(leader, _between(nemesis, 0.1, 2))
