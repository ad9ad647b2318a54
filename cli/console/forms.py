"""The fields of a request, and the URLs that have such fields."""

from argparse import ArgumentTypeError
from urllib.parse import urlencode

from ...client.arguments import WrongValue
from ..common.time_arguments import moment


class Form(dict[str, str]):
    """A missing field is empty. The methods raise WrongValue, and return None for an empty field."""

    def __missing__(self, name: str) -> str:
        return ""

    def number(self, name: str) -> int | None:
        text = self[name].strip()
        if text and not (text.isascii() and text.isdecimal() and len(text) <= 18):
            raise WrongValue(f"{name} is a whole number, not `{text:.40}`")
        return int(text) if text else None

    def time(self, name: str) -> int | None:
        try:
            return moment(self[name]) if self[name].strip() else None
        except (ArgumentTypeError, ValueError) as error:
            raise WrongValue(f"{name}: {error}") from None

    def lines(self, name: str) -> list[str]:
        return [line for line in self[name].replace("\r\n", "\n").split("\n") if line.strip()]


def url(page: str, /, **fields: object) -> str:
    """Names go into the query, because a browser would resolve a group that is called `..` in a path."""
    query = urlencode({name: value for name, value in fields.items() if value not in (None, "")})
    return f"{page}?{query}" if query else page
