"""Finds the line of a key in a TOML document.

`tomllib` does not report lines, but an error message without a line makes people search. `key_lines` reads a text that
`tomllib` has already accepted, so it need not check the syntax. It reads headers and keys, and skips values. It does
not list keys inside inline tables; for these, `line_of` returns the line of the nearest enclosing key or table.
"""

import tomllib

KeyPath = tuple[str | int, ...]
"""For example, ("node", 1, "address") is the key `address` of the second [[node]]."""


def line_of(path: KeyPath, lines: dict[KeyPath, int]) -> int | None:
    """Return the line of `path`, or of the nearest enclosing key or table. None if none of them has a line."""
    while path and path not in lines:
        path = path[:-1]
    return lines.get(path)


def key_lines(text: str) -> dict[KeyPath, int]:
    """Return the line of every key and header in a valid TOML text, counted from 1."""
    return _Walk(text).lines


class _Walk:
    def __init__(self, text: str) -> None:
        self.text = text
        self.at = 0
        self.table: KeyPath = ()  # the table to which the next keys belong
        self.arrays: dict[KeyPath, int] = {}  # array of tables -> the number of its tables so far
        self.lines: dict[KeyPath, int] = {}
        self._skip_blank("\r\n")
        while self.at < len(text):
            if text[self.at] == "[":
                self._header()
            else:
                self._assignment()
            self._skip_blank("\r\n")

    def _header(self) -> None:
        line = self._line()
        is_array = self.text.startswith("[[", self.at)
        self.at += 2 if is_array else 1
        *around, last = self._key()
        path = (*self._resolve(around), last)
        if is_array:
            self.lines.setdefault(path, line)
            index = self.arrays.get(path, 0)
            self.arrays[path] = index + 1
            path = (*path, index)
        self.at += 2 if is_array else 1
        self.table = path
        self.lines.setdefault(path, line)

    def _assignment(self) -> None:
        line = self._line()
        parts = self._key()
        for count in range(1, len(parts) + 1):
            self.lines.setdefault((*self.table, *parts[:count]), line)
        self.at += 1  # the equals sign
        self._skip_value()

    def _resolve(self, parts: list[str]) -> KeyPath:
        """Return the path of a header. A header below an array of tables belongs to the array's last table."""
        path: KeyPath = ()
        for part in parts:
            path = (*path, part)
            if path in self.arrays:
                path = (*path, self.arrays[path] - 1)
        return path

    def _key(self) -> list[str]:
        """Read a dotted key, and stop at the `=` or `]` after it."""
        parts: list[str] = []
        while True:
            self._skip_blank()
            start = self.at
            if self.text[start] in "\"'":
                self._skip_string()
                parts.append(str(tomllib.loads(f"key = {self.text[start : self.at]}")["key"]))
            else:
                while self.text[self.at] not in " \t.=]":
                    self.at += 1
                parts.append(self.text[start : self.at])
            self._skip_blank()
            if self.text[self.at] != ".":
                return parts
            self.at += 1

    def _skip_value(self) -> None:
        """Skip a value, and stop at the end of its last line."""
        depth = 0
        while self.at < len(self.text):
            char = self.text[self.at]
            if char == "\n" and depth == 0:
                return
            if char in "\"'":
                self._skip_string()
            elif char == "#":
                self._skip_comment()
            else:
                depth += (char in "[{") - (char in "]}")
                self.at += 1

    def _skip_string(self) -> None:
        quote = self.text[self.at]
        is_long = self.text.startswith(quote * 3, self.at)
        end = quote * 3 if is_long else quote
        self.at += len(end)
        while not self.text.startswith(end, self.at):
            self.at += 2 if quote == '"' and self.text[self.at] == "\\" else 1
        self.at += len(end)
        while is_long and self.text.startswith(quote, self.at):  # the string itself may end with up to two quotes
            self.at += 1

    def _skip_blank(self, also: str = "") -> None:
        while self.at < len(self.text):
            if self.text[self.at] in " \t" + also:
                self.at += 1
            elif self.text[self.at] == "#" and also:
                self._skip_comment()
            else:
                return

    def _skip_comment(self) -> None:
        end = self.text.find("\n", self.at)
        self.at = len(self.text) if end < 0 else end

    def _line(self) -> int:
        return self.text.count("\n", 0, self.at) + 1
