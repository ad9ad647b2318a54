"""The rights of one native client, as the rules and the filters of the gate ask for them."""

from __future__ import annotations

from ..access_refusals import AccessRefusals
from ..errors import ErrorCode
from ..messages.acls import AUTHORIZATION_ERRORS, CLUSTER, Operation, ResourceType, resource_in_words
from ..messages.envelope import TopicId
from ..metadata.authorizer import Identity
from ..metadata.image import MetadataImage

NO_USER = "the key of this client belongs to no user any more: export a new access file"


class NotAllowed(Exception):
    """The client may not do something. `reason` is for the client, so it names no ACL and no hidden topic."""

    def __init__(self, error: ErrorCode, reason: str) -> None:
        super().__init__(reason)
        self.error, self.reason = error, reason


class Rights:
    """The rights of the client with this key and host, in this image. A key without a user has none."""

    __slots__ = ("_refusals", "identity", "image")

    def __init__(self, image: MetadataImage, key: str, host: str, refusals: AccessRefusals) -> None:
        user = image.security.keys.get(key)
        self.image = image
        self.identity = Identity("" if user is None else f"User:{user}", host)
        self._refusals = refusals

    def may(self, operation: Operation, kind: ResourceType, name: str) -> bool:
        """Whether the client may do this. A filter asks so, because its refusals are no events."""
        authorizer = self.image.authorizer
        return bool(self.identity.principal) and (
            authorizer is None or authorizer.allows(self.identity, operation, kind, name)
        )

    def may_on_cluster(self, operation: Operation) -> bool:
        return self.may(operation, ResourceType.CLUSTER, CLUSTER)

    def may_on_topic_id(self, operation: Operation, topic_id: TopicId) -> bool:
        name = self.image.last_name(topic_id)
        return name is not None and self.may(operation, ResourceType.TOPIC, name)

    def need_user(self) -> None:
        """Raise NotAllowed if the key has lost its user since the connection was opened."""
        if not self.identity.principal:
            self.report("its key belongs to no user any more")
            raise NotAllowed(ErrorCode.CLUSTER_AUTHORIZATION_FAILED, NO_USER)

    def need(self, operation: Operation, kind: ResourceType, name: str, *, named: bool = True) -> None:
        """Raise NotAllowed unless the client may do this. Without `named`, the client may not know the name."""
        if self.may(operation, kind, name):
            return
        self.need_user()
        assert self.image.authorizer is not None, "without an authorizer, a user may do everything"
        self.report(self.image.authorizer.explain(self.identity, operation, kind, name))
        known = named or self.may(Operation.DESCRIBE, kind, name)
        resource = resource_in_words(kind, name) if known else "this topic"
        reason = f"{self.identity.principal} may not {operation.name} {resource}: `barnabas acl explain` says why"
        raise NotAllowed(AUTHORIZATION_ERRORS[kind], reason)

    def need_on_cluster(self, operation: Operation) -> None:
        self.need(operation, ResourceType.CLUSTER, CLUSTER)

    def need_on_topic_id(self, operation: Operation, topic_id: TopicId) -> None:
        """Like `need`. An unknown id is refused too, since the topic may appear while the request waits in an actor."""
        self.need_user()
        topic = self.image.topics.get(topic_id)
        if topic is None:
            raise NotAllowed(ErrorCode.UNKNOWN_TOPIC_ID, f"there is no topic with the id {topic_id!r:.40}")
        self.need(operation, ResourceType.TOPIC, topic.name, named=False)

    def report(self, cause: str) -> None:
        """Write the event of a refusal."""
        self._refusals.report("operation", *self.identity, cause)
