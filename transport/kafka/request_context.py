"""Runs one request of a Kafka client, from its frame to its response.

The handler of an API is a coroutine. It sends messages to actors of the node, awaits their answers, and returns the
response. asyncio does not schedule it. The listener runs it up to its first `await` when the turn of its request has
come, and continues it with each answer. So the messages of pipelined requests reach the actors in the order of the
requests. A handler may await only the methods of its context: no sleep and no socket.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterable, Sequence
from itertools import compress
from typing import Any, Protocol, TypeVar, cast

from ...actors.kernel import Message
from ...actors.messages.acls import Operation, ResourceType
from ...actors.messages.groups import GroupReply
from .client_session import ClientSession
from .codec import Header, write_response_in_slices
from .listener_state import ListenerState
from .metadata_view import MetadataView
from .wire import ELEMENTS_PER_SLICE, Records, Schema

T = TypeVar("T")
M = TypeVar("M", bound=Message)
Numbered = TypeVar("Numbered", bound=GroupReply)

BROKER = "broker"
GROUPS = "groups"
TRANSACTION_COORDINATOR = "transactions"


class Rejected(Exception):
    """The client cannot get any readable response, so its connection is closed, as Kafka does in such a case."""


class Dispatch(Protocol):
    """The part of the `Dispatcher` that a request uses."""

    state: ListenerState

    def queue_message(self, context: RequestContext, actor: str, message: Message) -> None:
        """Queue a message for an actor."""

    def answered(self, context: RequestContext, answer: object) -> None:
        """Queue an answer for a request."""

    def yielded(self, context: RequestContext) -> None:
        """Continue a request with None, before any answer to its connection."""

    def watch(self, context: RequestContext, true: Callable[[], bool], timeout_ms: int) -> None:
        """Continue a request with None when the condition holds after a turn, or after the timeout."""

    def unwatch(self, context: RequestContext) -> None:
        """Forget the condition of a request."""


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

    __slots__ = ("_dispatcher", "began", "coroutine", "done", "header", "number", "parts", "session")

    began: float  # set only while the node serves metrics

    def __init__(self, dispatcher: Dispatch, session: ClientSession, number: int, header: Header) -> None:
        self._dispatcher = dispatcher
        self.session = session
        self.number = number
        self.header = header
        self.coroutine: Coroutine[None, object, object] | None = None  # the handler, then the writer of its response
        self.done = False
        self.parts: list[Records] = []  # the encoded response; empty if no response is sent

    @property
    def version(self) -> int:
        return self.header.version

    @property
    def view(self) -> MetadataView:
        return self._dispatcher.state.view

    @property
    def listener(self) -> ListenerState:
        """The settings of the listener, and the state that its connections share."""
        return self._dispatcher.state

    @property
    def client(self) -> str:
        """The client id of the request."""
        return self.header.client or ""

    @property
    def host(self) -> str:
        """The address of the client, as Kafka prints it."""
        return f"/{self.session.host}"

    def may(self, operation: Operation, kind: ResourceType, name: str) -> bool:
        """Whether the ACLs allow this to the client now."""
        authorizer = self.view.image.authorizer
        return authorizer is None or authorizer.allows(self.session.identity, operation, kind, name)

    def authorize(self, operation: Operation, kind: ResourceType, name: str) -> bool:
        """Like `may`, for a resource that the request names: a refusal is an event."""
        state, client = self._dispatcher.state, self.session.identity
        authorizer = state.view.image.authorizer
        if authorizer is None or authorizer.allows(client, operation, kind, name):
            return True
        state.access_refusals.report("operation", *client, authorizer.explain(client, operation, kind, name))
        return False

    async def describable(self, kind: ResourceType, found: list[T], name: Callable[[T], str] = str) -> list[T]:
        """Filter a list for a response: keep the resources that the client may describe."""
        if self.view.image.authorizer is None:
            return found
        allowed = await self.in_slices(self.may(Operation.DESCRIBE, kind, name(each)) for each in found)
        return list(compress(found, allowed))

    def tell(self, actor: str, message: Message) -> None:
        """Send a message to an actor of this node. Its answers come back to this request, in order."""
        self._dispatcher.queue_message(self, actor, message)

    async def answer(self, kind: type[T]) -> T:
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

    def answered(self, answer: object) -> None:
        """Give this request an answer that is not a message of an actor."""
        self._dispatcher.answered(self, answer)

    async def next_turn(self) -> None:
        """Let the other connections and the node work, and then continue. Call this between the slices of long work.

        The messages that were told so far are delivered meanwhile, and their answers are kept for `answer`. The
        metadata may change. The next request of this connection does not begin.
        """
        self._dispatcher.yielded(self)
        await _ANSWER

    async def in_slices(self, results: Iterable[T]) -> list[T]:
        """Collect the results of a generator, and let others work after each slice. The metadata may change then."""
        collected: list[T] = []
        for result in results:
            collected.append(result)
            if not len(collected) % ELEMENTS_PER_SLICE:
                await self.next_turn()
        return collected

    async def until(self, true: Callable[[], bool], timeout_ms: int) -> bool:
        """Wait until the condition holds for the metadata of this broker, at most for the timeout. Returns whether it
        holds.
        """
        if true():
            return True
        self._dispatcher.watch(self, true, timeout_ms)
        try:
            await _ANSWER
        finally:
            self._dispatcher.unwatch(self)
        return true()

    def give_up(self) -> None:
        """End the handler where it waits. The request gets no response."""
        self.done = True
        if self.coroutine is not None:
            self.coroutine.close()

    def resume(self, answer: object) -> list[Records]:
        """Continue the coroutine with an answer, or with None at the start. Returns the encoded response. Raises
        Unfinished if the coroutine awaits another answer.
        """
        assert self.coroutine is not None, "the handler of the request was started"
        try:
            self.coroutine.send(answer)
        except StopIteration as finished:
            result = finished.value
        else:
            raise Unfinished
        if not isinstance(result, Schema):
            return result or []
        self.coroutine = write_response_in_slices(self.header, result, self.next_turn)
        return self.resume(None)


Handler = Callable[[Any, RequestContext], Coroutine[None, object, Schema | None]]
"""Handles a decoded request and returns the response, or None if the client expects no response. Raises Rejected."""


def handler(function: object) -> Handler:
    """Declare the type of a handler function that was found by its name."""
    return cast(Handler, function)
