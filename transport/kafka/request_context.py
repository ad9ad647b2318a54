"""Runs one request of a Kafka client, from its frame to its response.

The handler of an API is a coroutine. It sends messages to actors of the node, awaits their answers, and returns the
response. asyncio does not schedule it. The listener runs it up to its first `await` when the turn of its request has
come, and continues it with each answer. So the messages of pipelined requests reach the actors in the order of the
requests. A handler may await only answers: no sleep and no socket.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Coroutine, Generator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar, cast

from ...actors.clients.commands import ClientCommand, Failure
from ...actors.kernel import Message
from ...actors.messages.describe_cluster import Described
from ...actors.messages.envelope import TopicId
from ...actors.messages.groups import GroupReply
from .codec import Header, write_response
from .wire import Records, Schema

if TYPE_CHECKING:
    from .listener import KafkaListener
    from .metadata_view import MetadataView

M = TypeVar("M", bound=Message)
Numbered = TypeVar("Numbered", bound=GroupReply)

BROKER = "broker"
GROUPS = "groups"
GATEWAY = "gateway"
NO_TOPIC = TopicId("")


class Rejected(Exception):
    """The client cannot get any readable response, so its connection is closed, as Kafka does in such a case."""


class CommandOutcome(NamedTuple):
    """The result of a request's admin command: a `failure`, an answer, or the id of a topic."""

    number: int  # the number of the command within its request
    failure: Failure | None = None
    answer: Message | None = None
    topic_id: TopicId = NO_TOPIC
    starts: dict[int, int] | None = None  # the new start offsets of partitions after a deletion of records


class Ticket:
    """Identifies a command of a request, so that its outcome reaches this request."""

    __slots__ = ("context", "number")

    def __init__(self, context: RequestContext, number: int) -> None:
        self.context, self.number = context, number

    def tell(self, outcome: CommandOutcome) -> None:
        self.context.listener.answered(self.context, outcome)


class ForwardingCallbacks:
    """Passes the outcomes of admin commands to the requests that sent them."""

    def done(self, token: object, topic_id: TopicId) -> None:
        ticket = _ticket(token)
        ticket.tell(CommandOutcome(ticket.number, topic_id=topic_id))

    def deleted(self, token: object, starts: dict[int, int]) -> None:
        ticket = _ticket(token)
        ticket.tell(CommandOutcome(ticket.number, starts=starts))

    def described(self, token: object, description: Described) -> None:
        self.answered(token, description)

    def answered(self, token: object, answer: Message) -> None:
        ticket = _ticket(token)
        ticket.tell(CommandOutcome(ticket.number, answer=answer))

    def failed(self, token: object, failure: Failure) -> None:
        ticket = _ticket(token)
        ticket.tell(CommandOutcome(ticket.number, failure))

    def closed(self) -> None:
        """Does nothing, because this `ForwardingAdmin` is never closed."""


def _ticket(token: object) -> Ticket:
    assert isinstance(token, Ticket), "each token at the gateway is the ticket of a request"
    return token


class Unfinished(Exception):
    """The request awaits another answer."""


class _Answer(Awaitable[object]):
    """The next answer to a request, for `await`."""

    __slots__ = ()

    def __await__(self) -> Generator[None, object, object]:
        return (yield)


_ANSWER = _Answer()


class RequestContext:
    """One request, as its handler sees it. `version` is the version of the request, and `view` has the cluster metadata
    of this broker.
    """

    __slots__ = ("_listener", "coroutine", "done", "header", "number", "parts", "route")

    def __init__(self, listener: KafkaListener, route: str, number: int, header: Header) -> None:
        self._listener = listener
        self.route = route
        self.number = number
        self.header = header
        self.coroutine: Coroutine[None, object, Schema | None] | None = None
        self.done = False
        self.parts: list[Records] = []  # the encoded response; empty if no response is sent

    @property
    def version(self) -> int:
        return self.header.version

    @property
    def view(self) -> MetadataView:
        return self._listener.view

    @property
    def listener(self) -> KafkaListener:
        """The listener, for its limits and settings."""
        return self._listener

    @property
    def client(self) -> str:
        """The client id of the request."""
        return self.header.client or ""

    @property
    def host(self) -> str:
        """The address of the client, as Kafka prints it."""
        return self._listener.host_of(self.route)

    def tell(self, actor: str, message: Message) -> None:
        """Send a message to an actor of this node. Its answers come back to this request, in order."""
        self._listener.said(self, actor, message)

    async def answer(self, kind: type[M]) -> M:
        """Await the next answer."""
        found = await _ANSWER
        assert isinstance(found, kind), f"{self.header.api.name} expected {kind.__name__}, found {found!r}"
        return found

    async def ask(self, actor: str, message: Message, kind: type[M]) -> M:
        """Send a message and await its single answer."""
        self.tell(actor, message)
        return await self.answer(kind)

    async def ask_each(self, actor: str, messages: Sequence[Message], kind: type[Numbered]) -> list[Numbered]:
        """Send several messages, whose ids are their positions in the list. Returns the answers in the same order."""
        for message in messages:
            self.tell(actor, message)
        answers: dict[int, Numbered] = {}
        while len(answers) < len(messages):
            answer = await self.answer(kind)
            answers[answer.id] = answer
        return [answers[place] for place in range(len(messages))]

    async def commands(self, make: Sequence[Callable[[object], ClientCommand]]) -> list[CommandOutcome]:
        """Send admin commands to the controller through `ForwardingAdmin`. Each command is made with its token. Returns
        the outcomes in the order of the commands.
        """
        for number, command in enumerate(make):
            self.tell(GATEWAY, command(Ticket(self, number)))
        outcomes: dict[int, CommandOutcome] = {}
        while len(outcomes) < len(make):
            found = await _ANSWER
            assert isinstance(found, CommandOutcome), f"{self.header.api.name} expected an outcome, found {found!r}"
            outcomes[found.number] = found
        return [outcomes[number] for number in range(len(make))]

    async def until(self, true: Callable[[], bool], timeout_ms: int) -> bool:
        """Wait until the condition holds for the metadata of this broker, at most for the timeout. Returns whether it
        holds.
        """
        if true():
            return True
        self._listener.watch(self, true, timeout_ms)
        await _ANSWER
        return true()

    def resume(self, answer: object) -> list[Records]:
        """Continue the coroutine with an answer, or with None at the start. Returns the encoded response. Raises
        Unfinished if the coroutine awaits another answer.
        """
        assert self.coroutine is not None, "the handler of the request was started"
        try:
            self.coroutine.send(answer)
        except StopIteration as finished:
            return [] if finished.value is None else write_response(self.header, finished.value)
        raise Unfinished


Handler = Callable[[Any, RequestContext], Coroutine[None, object, Schema | None]]
"""Handles a decoded request and returns the response, or None if the client expects no response. Raises Rejected."""


def handler(function: object) -> Handler:
    """Declare the type of a handler function that was found by its name."""
    return cast(Handler, function)
