"""Sends the admin commands of a request to the controller, and returns their outcomes to this request.

The actor `gateway` (`ForwardingAdmin`) runs the commands. It reports through callbacks, not with messages, so the token
of each command names its request.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from ...actors.clients.commands import AlterCluster, ClientCommand, Failure
from ...actors.kernel import Incarnation, Message
from ...actors.messages.admin import AclsDeleted, AdminDone, AdminRequest
from .request_context import RequestContext

GATEWAY = "gateway"

SEEN_MS = 1_000
"""How long a response waits until this broker's metadata has the change too. The client may ask this broker next."""


class CommandOutcome(NamedTuple):
    """The result of a request's admin command: a `failure` or an `answer`."""

    number: int  # the number of the command within its request
    failure: Failure | None = None
    answer: Message | None = None


class Change(NamedTuple):
    """A request to the controller, still without its id. `of` names the changed resource in error messages."""

    of: str
    request: Callable[[int, Incarnation], AdminRequest]


class _Ticket(NamedTuple):
    context: RequestContext
    number: int


async def forward(context: RequestContext, make: Sequence[Callable[[object], ClientCommand]]) -> list[CommandOutcome]:
    """Run admin commands. Each command is made with its token. Returns the outcomes in the order of the commands."""
    for number, command in enumerate(make):
        context.tell(GATEWAY, command(_Ticket(context, number)))
    outcomes: dict[int, CommandOutcome] = {}
    while len(outcomes) < len(make):
        outcome = await context.answer(CommandOutcome)
        outcomes[outcome.number] = outcome
    return [outcomes[number] for number in range(len(make))]


async def apply_changes(context: RequestContext, changes: Sequence[Change]) -> list[CommandOutcome]:
    """Make changes whose Kafka request has no timeout, and wait until this broker has applied them. Tools describe a
    resource right after its change, often at this broker.
    """
    outcomes = await forward(context, [partial(AlterCluster, of=of, request=request) for of, request in changes])
    end = max((each.answer.offset for each in outcomes if isinstance(each.answer, AdminDone | AclsDeleted)), default=0)
    await context.until(lambda: context.view.image.end >= end, SEEN_MS)
    return outcomes


class ForwardingCallbacks:
    """Passes the outcomes of admin commands to the requests that sent them."""

    def answered(self, token: object, answer: Message) -> None:
        _report(token, answer=answer)

    def failed(self, token: object, failure: Failure) -> None:
        _report(token, failure)

    def closed(self) -> None:
        """Does nothing, because this `ForwardingAdmin` is never closed."""


def _report(token: object, failure: Failure | None = None, answer: Message | None = None) -> None:
    assert isinstance(token, _Ticket), "each token at the gateway is the ticket of a request"
    token.context.answered(CommandOutcome(token.number, failure, answer))
