"""Records on their way to the I/O thread: when it is woken, how many it takes at a time, and the limit of the
buffer.
"""

from __future__ import annotations

import threading

import pytest

from barnabas.actors.clients.record_columns import RecordColumns
from barnabas.client.errors import Closed
from barnabas.client.internals.send_buffer import RUN, PutResult, SendBuffer


def put(send_buffer: SendBuffer, count: int = 1, topic: str = "t", size: int = 1) -> list[PutResult]:
    return [send_buffer.put(topic, -1, None, b"x", number, size) for number in range(count)]


def test_the_first_record_of_a_burst_wakes_and_the_others_do_not() -> None:
    send_buffer = SendBuffer(1_000)
    assert put(send_buffer, 3) == [PutResult.WAKE, PutResult.TAKEN, PutResult.TAKEN]


def test_while_the_io_thread_comes_by_itself_nobody_wakes_it() -> None:
    send_buffer = SendBuffer(1_000)
    put(send_buffer)
    assert [len(command.rows.keys) for command in send_buffer.drain(again=True)] == [1]
    assert put(send_buffer, 2) == [PutResult.TAKEN, PutResult.TAKEN]
    assert [len(command.rows.keys) for command in send_buffer.drain(again=True)] == [2]


def test_once_it_has_found_nothing_it_is_woken_again() -> None:
    send_buffer = SendBuffer(1_000)
    put(send_buffer)
    send_buffer.drain(again=True)
    assert send_buffer.drain(again=True) == []
    assert put(send_buffer, 2) == [PutResult.WAKE, PutResult.TAKEN]


def test_who_does_not_come_again_is_woken_for_every_burst() -> None:
    send_buffer = SendBuffer(1_000)
    put(send_buffer)
    send_buffer.drain(again=False)
    assert put(send_buffer, 2) == [PutResult.WAKE, PutResult.TAKEN]


def test_a_large_burst_does_not_wait_for_the_next_look() -> None:
    send_buffer = SendBuffer(1 << 30)
    put(send_buffer)
    send_buffer.drain(again=True)
    wakes = [number for number, result in enumerate(put(send_buffer, 2 * RUN), 1) if result is PutResult.WAKE]
    assert wakes == [RUN]


def test_one_turn_takes_about_as_much_as_it_should_and_leaves_the_rest() -> None:
    send_buffer = SendBuffer(1 << 30)
    rows = RecordColumns([None] * 1_000, [b"x"] * 1_000, range(1_000), [1] * 1_000)
    for _ in range(10):
        send_buffer.put_all("t", -1, rows)
    counts = []
    while commands := send_buffer.drain(again=True):
        counts.append(sum(len(command.rows.keys) for command in commands))
    assert sum(counts) == 10_000
    assert max(counts) < 2 * RUN


def test_topics_and_partitions_stay_in_the_order_of_the_calls() -> None:
    send_buffer = SendBuffer(1_000)
    for topic in "aabba":
        put(send_buffer, topic=topic)
    assert [(run.topic, len(run.rows.keys)) for run in send_buffer.drain(again=True)] == [("a", 2), ("b", 2), ("a", 1)]


def test_there_is_room_again_when_outcomes_are_known() -> None:
    send_buffer = SendBuffer(10)
    assert put(send_buffer, 3, size=4) == [PutResult.WAKE, PutResult.TAKEN, PutResult.NO_ROOM]
    assert send_buffer.pending == 8
    send_buffer.freed += 4
    assert put(send_buffer, 2, size=4) == [PutResult.TAKEN, PutResult.NO_ROOM]


def test_a_record_larger_than_the_buffer_is_let_in_alone() -> None:
    send_buffer = SendBuffer(10)
    assert put(send_buffer, 2, size=100) == [PutResult.WAKE, PutResult.NO_ROOM]


def test_reserved_room_is_taken_once_and_can_be_given_back() -> None:
    send_buffer = SendBuffer(10)
    assert send_buffer.reserve(6)
    assert not send_buffer.reserve(6)
    send_buffer.put_all("t", 0, RecordColumns([None], [b"x"], ["a"], [6]), reserved=True)
    assert send_buffer.pending == 6
    assert send_buffer.reserve(4)
    send_buffer.give_back(4)
    assert send_buffer.pending == 6


def test_what_comes_after_the_end_is_refused_and_takes_no_room() -> None:
    send_buffer = SendBuffer(10)
    send_buffer.close()
    with pytest.raises(Closed):
        put(send_buffer)
    with pytest.raises(Closed):
        send_buffer.put_all("t", 0, RecordColumns([None], [b"x"], ["a"], [1]))
    assert send_buffer.pending == 0


def test_threads_that_put_at_the_same_time_lose_nothing_and_always_wake_someone() -> None:
    send_buffer, taken, woken = SendBuffer(1 << 30), 0, threading.Semaphore(0)
    threads = 4

    def work() -> None:
        for number in range(2_000):
            if send_buffer.put("t", -1, None, b"x", number, 1) is PutResult.WAKE:
                woken.release()

    workers = [threading.Thread(target=work) for _ in range(threads)]
    for worker in workers:
        worker.start()
    while taken < threads * 2_000:
        assert woken.acquire(timeout=10), "there are records, and nobody was woken"
        while commands := send_buffer.drain(again=True):
            taken += sum(len(command.rows.keys) for command in commands)
    for worker in workers:
        worker.join()
    assert send_buffer.pending == threads * 2_000
