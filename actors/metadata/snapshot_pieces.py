"""Collects a metadata snapshot that arrives in pieces. The receiver requests one piece after the other.

The pieces name the end offset of their snapshot. If a piece belongs to another snapshot, the collection starts again:
the controller may have a newer one by now.
"""

from __future__ import annotations

from ..messages.metadata import MetadataSnapshot


class SnapshotPieces:
    """The pieces so far. The next request must name `end` and `position`; both are 0 before the first piece."""

    def __init__(self) -> None:
        self.end = 0
        self._data = bytearray()

    @property
    def position(self) -> int:
        """The number of bytes received."""
        return len(self._data)

    def add(self, piece: MetadataSnapshot) -> bool:
        """Add a piece. If it is not the next one, drop all pieces and return False."""
        if self.end != piece.end or piece.position == 0:
            self.end, self._data = piece.end, bytearray()
        if piece.position != len(self._data) or not len(piece.data):
            self.forget()
            return False
        self._data += piece.data.data
        return True

    def whole(self, piece: MetadataSnapshot) -> bytes | None:
        """Return the snapshot if this was its last piece, and forget the pieces."""
        if len(self._data) < piece.size:
            return None
        data = bytes(self._data)
        self.forget()
        return data

    def forget(self) -> None:
        """Drop all pieces and start again."""
        self.end, self._data = 0, bytearray()
