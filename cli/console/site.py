"""Answers the requests of the console: pages from templates, slices of a search, changes, and files."""

from __future__ import annotations

import operator
import secrets
import threading
from importlib.resources import files

import jinja2
import msgspec

from ...client import ConsumerRecord, json_records
from ...client.errors import (
    BarnabasError,
    NoBrokers,
    NotAuthorized,
    OffsetOutOfRange,
    OperationTimeout,
    UnknownGroup,
    UnknownTopic,
)
from ...cluster.directory.layout import ClusterRefused
from ...registry.framing import Decoder
from ...registry.rest_client import Refused
from ...transport.http_server import Response
from ..common.arguments import WrongUsage
from ..common.framed_records import decoded_record
from ..common.output import counted
from ..dashboard.number_format import span
from ..topic_sizes import rate_text, size_text
from .browsing import PAGE, Browsing
from .changes import CHANGES
from .display import polyline, shown, tokens
from .forms import Form, url
from .pages import PAGES, stored_record
from .server import as_text
from .sources import Sources

SEARCHES = 16  # the latest ones can continue
ROW_LENGTH = 4_000  # characters of a key or value in a row that is opened
_FILES = {"console.css": "text/css", "console.js": "text/javascript", "icon.svg": "image/svg+xml"}
_MISTAKES = (ValueError, OverflowError, WrongUsage)  # of the user; the clients refuse arguments with ValueError


class Site:
    """Several threads may call `answer`."""

    def __init__(self, sources: Sources, *, writes: bool) -> None:
        self._sources, self._writes = sources, writes
        self._searches: dict[str, Browsing] = {}  # the one that was used last is last
        self._lock = threading.Lock()
        self._templates = jinja2.Environment(
            loader=jinja2.PackageLoader(__package__, "data"),
            autoescape=True,
            undefined=jinja2.StrictUndefined,
            auto_reload=False,
            trim_blocks=True,
            lstrip_blocks=True,
        )
        self._templates.globals |= {"url": url, "counted": counted, "writes": writes, "watches": sources.watches}
        self._templates.filters |= {
            "number": lambda number: "-" if number is None else f"{int(number):,}",
            "size": size_text,
            "rate": rate_text,
            "span": span,
            "tokens": tokens,
            "polyline": polyline,
        }
        self._templates.tests["has"] = operator.contains
        for name in ("parts", "frame", "records", "rows"):  # so that the first search does not wait for the compiler
            self._templates.get_template(f"{name}.html")

    def answer(self, method: str, page: str, form: Form) -> Response:
        page = page or "cluster"
        reads = method in ("GET", "HEAD")
        try:
            if method == "POST" and page in CHANGES:
                if not self._writes:
                    return as_text(403, "This console only reads: start it with --write.")
                return as_text(200, CHANGES[page](self._sources, form))
            if not reads:
                return as_text(405, f"{page} does not take {method}.")
            if page in _FILES:
                data = files(__package__).joinpath("data", page).read_bytes()
                return Response(200, data, _FILES[page], (("Cache-Control", "max-age=86400"),))  # the token changes
            if page == "slice":
                return Response(200, msgspec.json.encode(self._slice(form)), "application/json")
            if page == "download":
                data = stored_record(self._sources, form).value or b""
                return Response(200, data, "application/octet-stream", (("Content-Disposition", "attachment"),))
            if page not in PAGES:
                return self._page(404, "error", page, form, {"error": "There is no such page."})
            return self._page(200, page, page, form, PAGES[page](self._sources, form))
        except (BarnabasError, ClusterRefused, *_MISTAKES) as error:
            status, sentence = _status(error), f"{str(error).removeprefix('--').rstrip('.')}."
            if reads and page in PAGES:
                return self._page(status, "error", page, form, {"error": sentence})
            return as_text(status, sentence)

    def _page(self, status: int, template: str, page: str, form: Form, values: dict[str, object]) -> Response:
        with self._sources.model() as model:
            no_majority = model.no_majority_ms > 0
        frame = {"page": page, "form": form, "access": self._sources.access, "no_majority": no_majority}
        html = self._render(template, values | frame | {"trouble": self._sources.trouble})
        return Response(status, html.encode(errors="replace"), "text/html; charset=utf-8")

    def _render(self, template: str, values: dict[str, object]) -> str:
        return self._templates.get_template(f"{template}.html").render(values)

    def _slice(self, form: Form) -> dict[str, object]:
        """Begin a search, or continue the one in the field `search`. `way` is "older", "newer" or "export"."""
        name = form["search"] or secrets.token_hex(8)
        browsing = self._searches.get(name) if form["search"] else Browsing(self._sources, form)
        if browsing is None:
            raise OffsetOutOfRange("the console has ended this search: search again")
        with self._lock:
            others = [item for item in list(self._searches.items()) if item[0] != name]
            self._searches = dict([*others, (name, browsing)][-SEARCHES:])
        with browsing.lock:
            if form["way"] == "export":
                found = browsing.exported()
            elif form["way"] == "newer":
                found = sorted(browsing.newer(), key=lambda record: record.timestamp)[::-1]
            else:
                found = browsing.older(min(form.number("count") or PAGE, PAGE))
            answer = {"search": name, "total": browsing.total, "notes": browsing.notes, "found": len(found)}
            try:
                if form["way"] == "export":
                    text = b"".join(_line(record, browsing.decoder) + b"\n" for record in found).decode()
                    return answer | {"text": text, "unread": browsing.unexported}
                items = [shown(record, browsing.decoder, ROW_LENGTH, browsing.text) for record in found[:PAGE]]
            except BarnabasError as error:  # of the registry
                self._searches.pop(name, None)  # it would continue behind records that nobody has seen
                raise BarnabasError(f"{error}; “Do not decode” needs no registry") from None
            html = self._render("rows", {"items": items})
            return answer | {"html": html, "unread": browsing.unread, "more": browsing.has_older}


def _line(record: ConsumerRecord, decoder: Decoder | None) -> bytes:
    """Return the line of `consume --decode --json`."""
    if decoder is None:
        return json_records.encode(record)
    return json_records.encode(*decoded_record(decoder, record, lambda part, error: None))


def _status(error: Exception) -> int:
    if isinstance(error, Refused):
        return error.status if error.status in (403, 404) else 400
    if isinstance(error, UnknownTopic | UnknownGroup | OffsetOutOfRange):
        return 404
    if isinstance(error, NotAuthorized):
        return 403
    return 503 if isinstance(error, NoBrokers | OperationTimeout) else 400
