"""The codec of messages: every message survives encoding and decoding, and other input raises only `ProtocolError`."""

from __future__ import annotations

import struct
import subprocess
import sys
import textwrap
from contextlib import suppress
from enum import Enum
from functools import cache
from importlib import import_module
from pkgutil import walk_packages
from types import UnionType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from barnabas import __version__, actors
from barnabas.actors.errors import ErrorCode
from barnabas.actors.kernel import Incarnation, Message, Payload
from barnabas.actors.messages.admin import AdminOutcome, AdminQuery, AdminRequest
from barnabas.actors.messages.catalogue import all_messages, wire_messages
from barnabas.actors.messages.consume import Consumed, ConsumedPartition
from barnabas.actors.messages.envelope import METADATA, VERSION, Envelope, PeerGone, RouteGone
from barnabas.actors.messages.produce import Produced, ProducedBatch
from barnabas.transport import codec
from barnabas.transport.codec import AnotherVersion, Codec, ProtocolError
from support.limits import at_limit
from support.seeds import examples

KINDS = wire_messages()
INTEGERS = st.integers(-(2**63), 2**63 - 1)


@cache
def anything(kind: Any) -> st.SearchStrategy[Any]:
    """Return a strategy for the values of a field's type."""
    kind = getattr(kind, "__supertype__", kind)
    origin, arguments = get_origin(kind), get_args(kind)
    if origin in (Union, UnionType):
        return st.one_of([anything(argument) for argument in arguments])
    if origin is list:
        return st.lists(anything(arguments[0]), max_size=3)
    if origin is dict:
        return st.dictionaries(anything(arguments[0]), anything(arguments[1]), max_size=3)
    if origin is tuple:
        if arguments[-1] is Ellipsis:
            return st.lists(anything(arguments[0]), max_size=3).map(tuple)
        return st.tuples(*map(anything, arguments))
    if origin is Literal:
        return st.sampled_from(arguments)
    if isinstance(kind, type) and issubclass(kind, Enum):
        return st.sampled_from(kind)
    if kind is Payload:
        return (st.binary(max_size=40) | st.just(bytes(codec.EMBEDDED + 1))).map(Payload)
    if hasattr(kind, "_fields"):
        return st.builds(kind, *[anything(field) for field in get_type_hints(kind).values()])
    if isinstance(kind, type) and issubclass(kind, msgspec.Struct):
        hints = get_type_hints(kind)
        return st.builds(kind, *[anything(hints[field]) for field in kind.__struct_fields__])
    simple: dict[Any, st.SearchStrategy[Any]] = {
        int: INTEGERS,
        bool: st.booleans(),
        str: st.text(max_size=8),
        bytes: st.binary(max_size=8),
        float: st.floats(allow_nan=False),
        type(None): st.none(),
    }
    return simple[kind]


def envelope(body: Message) -> Envelope:
    return Envelope(VERSION, "b1/broker", Incarnation(5), "broker", Incarnation(7), body)


def frames(body: Message) -> list[bytes]:
    return [bytes(frame) for frame in Codec().encode(envelope(body))]


BULK = b"batch" * codec.EMBEDDED  # too large for the envelope


def consumed(*records: bytes | bytearray) -> Consumed:
    return Consumed(1, [ConsumedPartition(METADATA, ErrorCode.NONE, 1, 0, Payload(data)) for data in records])


SOME = consumed(BULK)


# --- There and back ---


def test_every_message_says_who_may_send_it() -> None:
    silent = [kind.__name__ for kind in all_messages() if "sent_by" not in vars(kind)]
    admin = ["AdminQuery", "AdminRequest", "MetadataAnswer", "MetadataQuery", "QueryAnswer", "VoterChange"]
    assert silent == sorted([*admin, "GroupReply", "GroupRequest", "TransactionRequest"]), "only base classes need not"


@pytest.mark.parametrize("kind", [kind for kind in wire_messages() if issubclass(kind, AdminRequest | AdminQuery)])
def test_every_admin_request_names_an_answer_that_can_refuse_it(kind) -> None:
    error = ErrorCode.NOT_CONTROLLER
    answer = (
        kind.answer_type(7, error) if issubclass(kind, AdminQuery) else kind.answer_type.of(7, AdminOutcome(error), 1)
    )
    assert (answer.id, answer.error) == (7, error)
    assert type(answer) in KINDS
    assert answer.since_level <= kind.since_level


def test_no_message_for_the_network_is_defined_where_the_codec_does_not_look() -> None:
    for module in walk_packages(actors.__path__, "barnabas.actors."):
        import_module(module.name)
    assert {kind for kind in descendants(Message) if vars(kind).get("sent_by")} == set(KINDS)


def descendants(kind: type) -> list[type]:
    return [found for child in kind.__subclasses__() for found in (child, *descendants(child))]


@pytest.mark.long
@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.__name__)
@settings(max_examples=15, suppress_health_check=list(HealthCheck))
@given(data=st.data())
def test_every_message_survives(kind: type[Message], data: st.DataObject) -> None:
    message = data.draw(anything(kind))
    sent = envelope(message)
    received = Codec().decode([bytes(frame) for frame in Codec().encode(sent)])
    assert received.body == message
    assert (received.sender, received.incarnation, received.to, received.to_incarnation) == (
        *(sent.sender, sent.incarnation),
        *(sent.to, sent.to_incarnation),
    )


def test_large_payloads_travel_in_frames_of_their_own_and_are_not_copied() -> None:
    data = bytearray(BULK)
    encoded = Codec().encode(envelope(consumed(data, data)))
    assert len(encoded) == 3
    assert encoded[1] is data
    assert b"batch" not in bytes(encoded[0])


@pytest.mark.parametrize("kind", [bytes, bytearray, memoryview])
def test_small_payloads_travel_inside_the_envelope_up_to_a_mebibyte_in_all(kind: type) -> None:
    small = bytes(codec.EMBEDDED)
    fit = codec.EMBEDDED_ALL // codec.EMBEDDED
    encoded = Codec().encode(envelope(consumed(*[kind(small)] * (fit + 2), kind(b"x"))))
    assert [len(frame) for frame in encoded[1:]] == [codec.EMBEDDED, codec.EMBEDDED, 1]
    assert len(encoded[0]) <= codec.MAX_HEADER
    decoded = Codec().decode([bytes(frame) for frame in encoded])
    assert decoded.body == consumed(*[small] * (fit + 2), b"x")


def test_one_codec_serves_many_messages() -> None:
    both = Codec()
    for _ in range(3):
        assert both.decode([bytes(frame) for frame in both.encode(envelope(SOME))]).body == SOME


# --- What is not a message ---


@settings(max_examples=examples(300))
@given(junk=st.lists(st.binary(max_size=60), max_size=3))
def test_random_bytes_raise_only_protocol_errors(junk: list[bytes]) -> None:
    with pytest.raises(ProtocolError):
        Codec().decode(junk)


@settings(max_examples=examples(300))
@given(kind=st.sampled_from(KINDS), data=st.data(), place=st.integers(0, 10_000), byte=st.integers(0, 255))
def test_a_message_with_a_changed_byte_is_a_message_or_a_protocol_error(
    kind: type[Message], data: st.DataObject, place: int, byte: int
) -> None:
    changed = frames(data.draw(anything(kind)))
    head = bytearray(changed[0])
    head[place % len(head)] = byte
    with suppress(ProtocolError):
        received = Codec().decode([bytes(head), *changed[1:]])
        assert isinstance(received.body, tuple(KINDS))


@given(cut=st.integers(0, 10_000))
def test_a_message_that_is_cut_off_is_a_protocol_error(cut: int) -> None:
    head, *rest = frames(SOME)
    with pytest.raises(ProtocolError):
        Codec().decode([head[: cut % len(head)], *rest])


def test_no_frames_are_no_message() -> None:
    with pytest.raises(ProtocolError, match="this one has 0"):
        Codec().decode([])


@pytest.mark.parametrize(
    ("version", "named"),
    [(1, "0.1.0"), ("0.3.0", "0.3.0"), ("1.0.0rc1", "1.0.0rc1"), ("7\n\x1b[2J", "of an unknown version"), (2, "2")],
)
def test_another_release_is_named_also_if_its_messages_are_unknown(version: int | str, named: str) -> None:
    for rest in ([], ["b1/broker", 5, "broker", 7, ["Unheard"]], ["b1/broker", 5, "broker", 7, ["Reborn"]]):
        with pytest.raises(AnotherVersion) as refused:
            Codec().decode([msgspec.msgpack.encode([version, *rest])])
        assert str(refused.value) == f"it runs Barnabas {named}, and this is Barnabas {__version__}"


def test_a_payload_too_few_or_too_many_is_told() -> None:
    head, payload = frames(SOME)
    with pytest.raises(ProtocolError):
        Codec().decode([head])
    with pytest.raises(ProtocolError, match="2 payload frames, but the envelope names 1"):
        Codec().decode([head, payload, b"more"])


@at_limit("codec.MAX_HEADER")
def test_an_envelope_that_is_too_long_is_not_read() -> None:
    def with_reason(size: int) -> Message:
        return Produced(1, [ProducedBatch(METADATA, ErrorCode.NONE, reason="x" * size)])

    longest = with_reason(codec.MAX_HEADER - (len(frames(with_reason(1 << 20))[0]) - (1 << 20)))
    [frame] = frames(longest)
    assert len(frame) == codec.MAX_HEADER and Codec().decode([frame]).body == longest
    with pytest.raises(ProtocolError, match="at most"):
        Codec().decode([bytes(codec.MAX_HEADER + 1)])


@at_limit("codec.MAX_FRAMES")
def test_too_many_frames_are_not_read() -> None:
    most = frames(consumed(*[bytes(codec.EMBEDDED + 1)] * (codec.MAX_FRAMES - 1)))
    assert len(Codec().decode(most).body.partitions) + 1 == len(most) == codec.MAX_FRAMES
    with pytest.raises(ProtocolError, match=f"1 to {codec.MAX_FRAMES} frames"):
        Codec().decode([b""] * (codec.MAX_FRAMES + 1))


def test_deep_nesting_is_a_protocol_error() -> None:
    with pytest.raises(ProtocolError):
        Codec().decode([b"\x91" * 100_000])


@pytest.mark.parametrize("message", [PeerGone("b2", Incarnation(1)), RouteGone("@1"), AdminRequest(1, Incarnation(1))])
def test_local_messages_and_base_classes_cannot_come_from_outside(message: Message) -> None:
    with pytest.raises(ProtocolError):
        Codec().decode(frames(message))


def test_a_huge_length_costs_nothing() -> None:
    with pytest.raises(ProtocolError):
        Codec().decode([b"\xdd" + struct.pack(">I", 0xFFFFFFFF)])


def test_an_error_code_that_nobody_knows_is_a_protocol_error() -> None:
    strange = Consumed(1, [ConsumedPartition(METADATA, 12345)])  # type: ignore[arg-type]
    with pytest.raises(ProtocolError):
        Codec().decode(frames(strange))


def test_clients_that_begin_at_the_same_moment_decode() -> None:
    """msgspec shows the incomplete description of a struct to other threads, and a decoder that uses it fails."""
    program = """
        import sys, threading
        from barnabas.actors.messages.envelope import Envelope
        from barnabas.actors.messages.leadership import FetchLeadership
        from barnabas.transport.codec import Codec

        def begin():
            together.wait()
            codec = Codec()
            for _ in range(50):
                codec.decode(codec.encode(Envelope(1, "tcp://x/client", 1, "broker", 0, FetchLeadership(1, ["a"]))))

        sys.setswitchinterval(1e-6)
        together = threading.Barrier(40)
        threads = [threading.Thread(target=begin) for _ in range(40)]
        for thread in threads: thread.start()
        for thread in threads: thread.join()
    """
    done = subprocess.run([sys.executable, "-c", textwrap.dedent(program)], timeout=60, check=False)
    assert done.returncode == 0
