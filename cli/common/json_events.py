"""An earlier import path of `client/json_records.py`."""

from ...client.json_records import Headers, NoEvent, ParsedRecord, decode, encode

__all__ = ["Headers", "NoEvent", "ParsedRecord", "decode", "encode"]
