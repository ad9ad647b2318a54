"""Lessons about replicas: which brokers have a record, when it is committed, and what a failure changes."""

from __future__ import annotations

import time
from itertools import pairwise
from pathlib import Path

from ...client import Consumer, Producer, SendFuture
from ...client.errors import BarnabasError
from ...client.tracer import Tracer
from .stage import PATIENCE, LessonStage, seconds, take, values


def replication(stage: LessonStage) -> None:
    """Every record is on three brokers. Followers fetch new records from the leader."""
    topic = stage.topic("learn-replication")
    leader = stage.cluster.leader(topic, 0)
    stage.will(
        f"""
        A partition has a leader (here broker {leader}), which serves producers and consumers. Its followers fetch new
        records from the leader. We write a hundred records and compare the three files. Then we trace one more
        record.
        """
    )
    stage.write(topic, [(None, f"event {number}") for number in range(100)])
    config = stage.cluster.formatted.config
    files = [config.data_of(node) / f"{topic}-0" / f"{0:020d}.log" for node in config.nodes]
    took = stage.until(lambda: len({path.read_bytes() for path in files}) == 1)
    stage.did(f"each of the three files has {files[0].stat().st_size} bytes")
    stage.check("the three copies are equal, byte for byte", took is not None)
    with Tracer(stage.cluster.access) as tracer:
        tracer.trace(topic)
        way = tracer.trace(topic)
    for step in way.steps:
        stage.did(f"{step.at_ms:.1f} ms: {step.sentence}")
    appended = {step.broker for step in way.steps if step.what == "appended"}
    stage.check("the leader and all followers reported the record", appended == {1, 2, 3})


def high_watermark(stage: LessonStage) -> None:
    """Only fully replicated records can be consumed."""
    topic = stage.topic("learn-high-watermark")
    leader = stage.cluster.leader(topic, 0)
    follower = _follower(stage, leader)
    stage.will(
        f"""
        Every in-sync replica has the records below the high watermark. Consumers get only those. We pause the
        follower on broker {follower} (SIGSTOP) and write a record with acks=1, so only the leader must have it. No
        consumer can read it until the follower has it too.
        """
    )
    with Consumer(stage.cluster.access, topic) as consumer:
        stage.write(topic, [(None, "before")])
        take(consumer, 1)
        stage.cluster.pause(follower)
        try:
            [(_, offset)] = stage.write(topic, [(None, "not yet everywhere")], acks=1)
            stage.did(f"the leader has acknowledged the record at offset {offset}; broker {follower} is stopped")
            early = take(consumer, 1, 1.0)
            stage.did(f"a consumer that waited for a second got {values(early) or 'nothing'}")
        finally:
            stage.cluster.resume(follower)
        late = take(consumer, 1)
    stage.did(f"broker {follower} continues, and the consumer got {values(late)}")
    stage.check("the consumer did not get the record while an in-sync replica lacked it", early == [])
    stage.check("the consumer got it when all in-sync replicas had it", values(late) == ["not yet everywhere"])


def acks(stage: LessonStage) -> None:
    """The application decides when a write is successful."""
    topic = stage.topic("learn-acks")
    leader = stage.cluster.leader(topic, 0)
    follower = _follower(stage, leader)
    stage.will(
        f"""
        acks=0: the producer does not wait. acks=1: the leader has the record. acks=all: every in-sync replica has
        it on disk. We pause the follower on broker {follower}. Now acks=all must wait until this follower leaves the
        in-sync replicas.
        """
    )
    choices: tuple[int | str, ...] = (0, 1, "all")
    producers = {choice: Producer(stage.cluster.access, acks=choice, linger_ms=0) for choice in choices}

    def times(what: str, of: tuple[int | str, ...]) -> dict[int | str, float]:
        took = {}
        for choice in of:
            began = time.monotonic()
            producers[choice].send(topic, f"acks={choice}").result(PATIENCE)
            took[choice] = time.monotonic() - began
        stage.did(f"{what}: " + ", ".join(f"acks={choice} took {seconds(span)}" for choice, span in took.items()))
        return took

    try:
        for producer in producers.values():
            producer.send(topic, "the first one makes connections").result(PATIENCE)
        times("all well", choices)
        stage.cluster.pause(follower)
        waited = times(f"broker {follower} stopped", (1, "all"))
        isr = stage.cluster.isr(topic, 0)
    finally:
        stage.cluster.resume(follower)
        for producer in producers.values():
            producer.close()
    stage.did(f"acks=all was answered when the in-sync replicas were {isr}")
    stage.check("acks=1 did not wait for the follower", waited[1] < 1.5, seconds(waited[1]))
    stage.check(
        "acks=all waited until the follower had left the in-sync replicas", waited["all"] > 1.5 and follower not in isr
    )


def in_sync(stage: LessonStage) -> None:
    """A replica that is too far behind leaves the in-sync replicas. It returns when it has caught up."""
    topic = stage.topic("learn-in-sync")
    leader = stage.cluster.leader(topic, 0)
    follower = _follower(stage, leader)
    stage.will(
        f"""
        In-sync replicas have all records of the leader. We kill broker {follower}: it leaves the in-sync replicas, and
        the others continue. We start it again: it fetches the records that it missed, and then rejoins the in-sync
        replicas.
        """
    )
    stage.cluster.kill(follower)
    out = stage.until(lambda: follower not in stage.cluster.isr(topic, 0))
    stage.did(f"{seconds(out)} after the kill the in-sync replicas are {stage.cluster.isr(topic, 0)}")
    stage.write(topic, [(None, f"missed {number}") for number in range(20)])
    began = time.monotonic()
    stage.cluster.restart(follower)
    back = stage.until(lambda: follower in stage.cluster.isr(topic, 0))
    stage.did(f"{seconds(time.monotonic() - began)} after it was started they are {stage.cluster.isr(topic, 0)}")
    stage.check("the dead broker left the in-sync replicas, and writes continued", out is not None)
    stage.check(
        "the broker is in sync again, and has the records that it missed", back is not None and _same(stage, topic)
    )


def failover(stage: LessonStage) -> None:
    """The leader dies, and another replica becomes leader."""
    topic = stage.topic("learn-failover")
    victim = stage.cluster.leader(topic, 0)
    stage.will(
        f"""
        Broker {victim} leads. A producer writes a record every 10 ms, and we kill broker {victim} (kill -9). The
        controller notices it and elects another in-sync replica. The producer sends unacknowledged records again, to
        the new leader.
        """
    )
    times: list[float] = []  # times of acknowledgements
    with Producer(stage.cluster.access, linger_ms=0) as producer:

        def told(future: SendFuture) -> None:
            if future.exception() is None:
                times.append(time.monotonic())

        for number in range(150):
            producer.send(topic, f"event {number}").add_done_callback(told)
            if number == 50:
                killed = time.monotonic()
                stage.cluster.kill(victim)
            time.sleep(0.01)
        producer.flush(PATIENCE)
    leader = stage.cluster.leader(topic, 0)
    gap = max((later - earlier for earlier, later in pairwise(times) if later > killed), default=None)
    stage.did(f"broker {leader} leads now; the longest time without an acknowledgement was {seconds(gap)}")
    stage.cluster.restart(victim)
    read = values(stage.read(topic, len(times)))
    stage.check("another broker leads", leader not in (-1, victim), f"broker {leader}")
    stage.check("every record was acknowledged", len(times) == 150, f"{len(times)} of 150")
    stage.check("all records are there, once and in order", read == [f"event {number}" for number in range(150)])


def minimum(stage: LessonStage) -> None:
    """With too few in-sync replicas the leader refuses writes."""
    topic = stage.topic("learn-minimum", min_insync_replicas="3")
    victim = _follower(stage, stage.cluster.leader(topic, 0))
    stage.will(
        """
        min.insync.replicas of a topic says how many replicas must be in sync for acks=all, here all three. When one
        broker is down, the leader refuses acks=all, because it cannot keep this promise. acks=1 still works.
        """
    )
    stage.cluster.kill(victim)
    try:
        stage.until(lambda: victim not in stage.cluster.isr(topic, 0))
        refused = ""
        with Producer(stage.cluster.access, delivery_timeout_ms=1_500) as producer:
            try:
                producer.send(topic, "too few").result(PATIENCE)
            except BarnabasError as error:
                refused = f"{type(error).__name__}: {error}"
        stage.did(f"acks=all: {refused or 'acknowledged'}")
        stage.write(topic, [(None, "the leader has it")], acks=1)
        stage.did("acks=1: acknowledged")
    finally:
        stage.cluster.restart(victim)
    stage.cluster.await_isr(topic, PATIENCE)
    again = stage.write(topic, [(None, "all three have it")])
    stage.did(f"broker {victim} is back, and acks=all was acknowledged at offset {again[0][1]}")
    stage.check("acks=all was refused while a replica was missing", bool(refused))
    stage.check(
        "acks=all works again when all replicas are back", values(stage.read(topic, 2))[-1:] == ["all three have it"]
    )


def _follower(stage: LessonStage, leader: int) -> int:
    """Return a node that neither leads the partition nor has the active controller, so that stopping it causes no
    election.
    """
    controller = stage.cluster.controller()
    return next(node for node in stage.cluster.nodes if node not in (leader, controller))


def _same(stage: LessonStage, topic: str) -> bool:
    """Return whether the three files of partition 0 become equal."""
    config = stage.cluster.formatted.config
    files: list[Path] = [config.data_of(node) / f"{topic}-0" / f"{0:020d}.log" for node in config.nodes]
    return stage.until(lambda: len({path.read_bytes() for path in files}) == 1) is not None
