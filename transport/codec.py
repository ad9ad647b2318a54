"""Converts envelopes to frames and back, and checks all messages that arrive from outside.

A message on the wire is `[msgpack(Envelope)] [payload frame]*`. The envelope contains small payloads themselves. For
each large payload it contains the number of a separate frame. Sending and receiving a frame costs as much as copying 16
KB several times, and a response may have a hundred payloads.

Decoding checks the types of all fields, so the actors only have to check whether values make sense. Every failure is a
`ProtocolError`: it is the peer's fault, and never ends a node.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Union

import msgspec

from .. import __version__
from ..actors.kernel import Payload
from ..actors.messages.catalogue import wire_messages
from ..actors.messages.envelope import VERSION, Envelope
from ..storage.disk.interface import Buffer

MAX_HEADER = 16 << 20
"""The largest envelope in bytes, without payloads in separate frames. It must hold the offsets of the largest group.
"""

EMBEDDED = 16 << 10
"""Payloads up to this number of bytes are part of the envelope."""

EMBEDDED_ALL = 1 << 20
"""The most bytes of payloads inside one envelope. Further payloads get their own frames."""

MAX_FRAMES = 10_001
"""The most frames of one message: the envelope, and one payload for each partition that a broker may have."""


class ProtocolError(ValueError):
    """The frames are not a valid message. The text says what was expected and what was found."""


class AnotherVersion(ProtocolError):
    """The peer runs a release of Barnabas with another protocol, so this node cannot read its messages."""

    def __init__(self, version: int | str) -> None:
        known = "0.1.0" if version == 1 else str(version)
        self.version = known if _RELEASE.fullmatch(known) else "of an unknown version"
        super().__init__(f"it runs Barnabas {self.version}, and this is Barnabas {__version__}")


_RELEASE = re.compile(r"[0-9][0-9A-Za-z.+-]{0,30}")
"""The form of a version. Versions are checked because they come from outside and are written to logs."""


class _Start(msgspec.Struct, array_like=True):
    """The beginning of an envelope, which is the same in all releases."""

    version: int | str


REFUSAL = [msgspec.msgpack.encode([VERSION])]
"""The answer to a peer that runs another release. Every release can read this much of an envelope."""


_WIRE = tuple(wire_messages())


class _Wire(Envelope, frozen=True, array_like=True):
    """An envelope whose body is one of the messages that may arrive from outside."""

    body: Union[_WIRE]  # type: ignore[valid-type]  # noqa: UP007
    highest_level: int = 1  # release 0.2.0 does not send it


# Creating the first decoder of a struct makes msgspec collect data about the struct, and other threads see this data
# before it is complete. Two clients that started at the same moment failed because of this. So the decoder is created
# here once, when the module is imported.
msgspec.msgpack.Decoder(_Wire)


class Codec:
    """Encodes and decodes messages. Each thread needs its own codec, because a codec stores the frames of the current
    message.
    """

    def __init__(self) -> None:
        self._encoded_frames: list[Buffer] = []
        self._embedded_bytes = 0
        self._received_frames: Sequence[Buffer] = ()
        self._used_frames = 0
        self._encoder = msgspec.msgpack.Encoder(enc_hook=self._put)
        self._decoder = msgspec.msgpack.Decoder(_Wire, dec_hook=self._get)

    def encode(self, envelope: Envelope) -> list[Buffer]:
        """Return the frames of a message. Payloads are not copied."""
        self._encoded_frames = [b""]
        self._embedded_bytes = 0
        self._encoded_frames[0] = self._encoder.encode(envelope)
        return self._encoded_frames

    def decode(self, frames: Sequence[Buffer]) -> Envelope:
        """Return the message in these frames. Raises ProtocolError."""
        if not frames or len(frames) > MAX_FRAMES:
            raise ProtocolError(f"a message has 1 to {MAX_FRAMES} frames, this one has {len(frames)}")
        if len(frames[0]) > MAX_HEADER:
            raise ProtocolError(f"an envelope has at most {MAX_HEADER} bytes, this one has {len(frames[0])}")
        self._received_frames = frames
        self._used_frames = 0
        try:
            envelope = self._decoder.decode(frames[0])
        except msgspec.DecodeError as error:
            _check_version(frames[0])
            raise ProtocolError(f"not an envelope: {error}") from None
        except (RecursionError, UnicodeDecodeError) as error:
            raise ProtocolError(f"not an envelope: {type(error).__name__}") from None
        finally:
            self._received_frames = ()
        if envelope.version != VERSION:
            raise AnotherVersion(envelope.version)
        if self._used_frames != len(frames) - 1:
            raise ProtocolError(f"{len(frames) - 1} payload frames, but the envelope names {self._used_frames}")
        return envelope

    def _put(self, value: object) -> int | Buffer:
        if not isinstance(value, Payload):
            raise NotImplementedError(f"{type(value).__name__} is not part of any message")
        size = len(value.data)
        if size <= EMBEDDED and self._embedded_bytes + size <= EMBEDDED_ALL:
            self._embedded_bytes += size
            return value.data
        self._encoded_frames.append(value.data)
        return len(self._encoded_frames) - 1

    def _get(self, kind: type, value: object) -> Payload:
        if type(value) is bytes and kind is Payload:
            return Payload(value)
        if kind is not Payload or type(value) is not int or not 0 < value < len(self._received_frames):
            raise ValueError(f"no payload frame {value!r}")
        self._used_frames += 1
        return Payload(self._received_frames[value])


def _check_version(envelope: Buffer) -> None:
    """Raise AnotherVersion if the envelope is unreadable because it comes from another release."""
    try:
        version = msgspec.msgpack.decode(envelope, type=_Start).version
    except (msgspec.DecodeError, RecursionError, UnicodeDecodeError):
        return
    if version != VERSION:
        raise AnotherVersion(version) from None
