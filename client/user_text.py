"""Reads text as people save it. Every file and every input that a user brings is read here.

- A byte-order mark decides the encoding, and is removed. UTF-16 is also recognised without a mark.
- A line that is not UTF-8 is read as Windows-1252, unless it has control characters: then it is binary, and stays.
- Lines end with LF or CRLF. In a text without any LF, they end with CR.
"""

from __future__ import annotations

import codecs
import os
import re
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import chain

BINARY = "binary"  # in place of an encoding: change no byte
MAX_LINE_BYTES = 256 << 20  # more than the largest batch as base64. An input without line ends would fill the memory

_BEGINNINGS = {
    "utf-32-le": rb"\xff\xfe\0\0",
    "utf-32-be": rb"\0\0\xfe\xff",
    "utf-16-le": rb"\xff\xfe|([\t\n\r -~]\0){2}",
    "utf-16-be": rb"\xfe\xff|(\0[\t\n\r -~]){2}",
}
_CONTROLS = rb"[\0-\x08\x0e-\x1f]"
_NOT_WINDOWS_TEXT = rb"[\0-\x08\x0e-\x1f\x7f\x81\x8d\x8f\x90\x9d]"


class NotText(ValueError):
    """The input cannot be read. The message begins with the number of the line: "line 3 is ..."."""


def expand_home(path: str) -> str:
    """Replace a leading `~` as a shell does. A file whose name really begins with `~` comes first."""
    return os.path.expanduser(path) if path.startswith("~") and not os.path.lexists(path) else path


def read_user_file(path: str | os.PathLike[str]) -> str:
    """Return the text of a file, with LF between its lines. Raises OSError or NotText."""
    with open(expand_home(os.fspath(path)), "rb") as file:
        data = b"\n".join(chain.from_iterable(read_user_lines(iter(partial(file.read, 1 << 20), b""))))
    try:
        return data.decode()
    except UnicodeDecodeError as error:
        number = data.count(b"\n", 0, error.start) + 1
        raise NotText(f"line {number} is not text in UTF-8, UTF-16 or Windows-1252") from None


def read_properties(path: str | os.PathLike[str]) -> dict[str, str]:
    """Read a file of Java properties, such as `server.properties`. Raises OSError or NotText."""
    text = re.sub(r"(?m)^[ \t]*[#!].*", "", read_user_file(path))
    lines = re.findall(r"(?m)^[ \t]*([^\s=:]+)[ \t]*[=:]?(.*)", re.sub(r"\\\n[ \t]*", "", text))
    return {name: re.sub(r"\\([\\:= #!])", r"\1", value.strip()) for name, value in lines}


def read_user_lines(
    pieces: Iterable[bytes], encoding: str | None = None, on_guess: Callable[[int], object] = lambda number: None
) -> Iterator[list[bytes]]:
    """Yield lines in UTF-8 and without their ends, as soon as they are complete.

    None as `encoding` detects it; `on_guess` then gets the number of each line that is read as Windows-1252. Raises
    NotText after all earlier lines were yielded.
    """
    if encoding is None:
        encoding, pieces = _detected(iter(pieces))
    if encoding is not None and encoding != BINARY:
        pieces = _as_utf8(pieces, encoding)
    count = 0
    try:
        for block in _blocks(pieces):
            if encoding != BINARY:
                if not count and b"\n" not in block and not re.search(_CONTROLS, block):
                    block = block.replace(b"\r", b"\n")
                # Files that were joined have a mark at the start of each.
                block = block.replace(b"\r\n", b"\n").replace(b"\n" + codecs.BOM_UTF8, b"\n")
                block = block.removeprefix(codecs.BOM_UTF8)
            lines = block.split(b"\n")
            if not lines[-1]:
                lines.pop()
            if encoding is None and not _is_utf8(block):
                for at, line in enumerate(lines):
                    if not _is_utf8(line) and not re.search(_NOT_WINDOWS_TEXT, line):
                        on_guess(count + at + 1)
                        lines[at] = line.decode("cp1252").encode()
            count += len(lines)
            yield lines
    except UnicodeError:
        raise NotText(f"line {count + 1} is not text in {encoding}") from None
    except OverflowError:
        raise NotText(f"line {count + 1} has more than {MAX_LINE_BYTES} bytes") from None


def _detected(pieces: Iterator[bytes]) -> tuple[str | None, Iterator[bytes]]:
    """Return the encoding that the first bytes show (None: neither UTF-16 nor UTF-32), and all pieces."""
    head = b""
    for piece in pieces:
        head += piece
        if len(head) >= 4 or (b"\n" in head and not re.search(rb"[\0\xff]", head)):  # a short line was typed
            break
    found = next((name for name, beginning in _BEGINNINGS.items() if re.match(beginning, head)), None)
    return found, chain([head], pieces)


def _as_utf8(pieces: Iterable[bytes], encoding: str) -> Iterator[bytes]:
    decoder = codecs.getincrementaldecoder(encoding)()
    for piece in pieces:
        state = decoder.getstate()
        try:
            yield decoder.decode(piece).encode()
        except UnicodeError:  # go through the piece again, to yield everything before the mistake
            decoder.setstate(state)
            yield from (decoder.decode(bytes([byte])).encode() for byte in piece)
            raise
    yield decoder.decode(b"", final=True).encode()


def _blocks(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the same bytes, cut only after line ends. Raises OverflowError for a line that is too long."""
    begun = bytearray()
    for piece in pieces:
        end = piece.rfind(b"\n") + 1
        if end:
            if len(begun) + piece.find(b"\n") > MAX_LINE_BYTES:
                raise OverflowError
            yield b"".join((begun, piece[:end]))
            begun.clear()
        begun += piece[end:]
        if len(begun) > MAX_LINE_BYTES:
            raise OverflowError
    if begun:
        yield bytes(begun)


def _is_utf8(data: bytes) -> bool:
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return True
