"""The events about users, ACLs and quotas, and about clients that were refused. None of them has a secret."""

from __future__ import annotations

from typing import Literal

from ..kernel import Event

RefusalKind = Literal["handshake", "login", "operation"]


class AccessRefused(Event, frozen=True):
    """A node refused a client: its TLS or CURVE `handshake`, its `login`, or an `operation`.

    `principal` is empty if the client is not known. A node writes the same refusal once in 10 seconds, and at most 50
    in this time. `omitted` counts the refusals since the last event that have no event of their own.
    """

    kind: RefusalKind
    principal: str
    host: str
    omitted: int = 0

    def sentence(self) -> str:
        what = "an operation" if self.kind == "operation" else f"the {self.kind}"
        more = f", and {self.omitted} more since the last report" if self.omitted else ""
        return f"refused {what} of {self.principal or 'a client'} at {self.host or 'an unknown address'}{more}"


class UserAltered(Event, frozen=True):
    """A user was created, or its password or keys were changed."""

    user: str
    new: bool

    def sentence(self) -> str:
        return f"user {self.user!r} was created" if self.new else f"the credentials of user {self.user!r} were changed"


class UserDeletedEvent(Event, frozen=True):
    """A user was deleted, and its connections end."""

    user: str

    def sentence(self) -> str:
        return f"user {self.user!r} was deleted"


class AclsAltered(Event, frozen=True):
    """ACLs were added or removed. `acls` describes the first 20 of them."""

    added: int
    removed: int
    acls: list[str]

    def sentence(self) -> str:
        count = self.added + self.removed
        what = "an ACL was" if count == 1 else f"{count} ACLs were"
        more = "; ..." if count > len(self.acls) else ""
        return f"{what} {'added' if self.added else 'removed'}: {'; '.join(self.acls)}{more}"


class QuotaAltered(Event, frozen=True):
    """The quotas of a user or client id were changed. `limits` has all that apply now."""

    of: str
    limits: dict[str, float]

    def sentence(self) -> str:
        limits = ", ".join(f"{name}={limit:.15g}" for name, limit in self.limits.items())
        return f"{self.of} has the quotas {limits}" if limits else f"{self.of} has no quota any more"


class EventWithheld(Event, frozen=True):
    """A user gets this in place of an event about configs, quotas, a group or a transactional id that the user may not
    describe. The node's file has the real event.
    """

    def sentence(self) -> str:
        return "an event is hidden from this user"


class CertificateProblem(Event, frozen=True):
    """The certificate of a port is not valid or ends within 14 days, or the node cannot use or make its successor.

    `port` is the name of a listener, `registry` or `metrics`. The certificate in use `ends` at this time, in ms
    since 1970.
    """

    port: str
    ends: int

    def sentence(self) -> str:
        return f"the certificate of the port {self.port} needs attention"
