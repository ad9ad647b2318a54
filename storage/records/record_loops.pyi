"""The functions of record_loops.c."""

from ..disk.interface import Buffer

SOURCE_CRC: int  # the lower 31 bits of the CRC-32 of the C file at the time of the build

def scan(body: Buffer, count: int, /) -> tuple[int, int, bool] | None:
    """Return the fields of a `Scan`. None if the records are invalid or unusual."""

def skip_earlier(body: Buffer, count: int, least: int, /) -> tuple[int, int]:
    """Skip up to `count` records with a timestamp delta below `least`. Return their number, and the position after
    them. It also stops before a record that is invalid or unusual.
    """
