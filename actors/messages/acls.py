"""The structs of access control lists, with the numbers of Kafka's protocol. `metadata.authorizer` has their rules."""

from enum import IntEnum

from ..errors import ErrorCode
from .envelope import Part

WILDCARD = "*"  # in place of a host, or of the name of a literal resource
EVERY_USER = "User:*"
CLUSTER = "kafka-cluster"  # the name of the only resource of the type CLUSTER


class ResourceType(IntEnum):
    ANY = 1  # only in filters
    TOPIC = 2
    GROUP = 3
    CLUSTER = 4
    TRANSACTIONAL_ID = 5
    DELEGATION_TOKEN = 6
    USER = 7


class Pattern(IntEnum):
    ANY = 1  # only in filters: the ACLs with exactly this name
    MATCH = 2  # only in filters: the ACLs that apply to a resource with this name
    LITERAL = 3
    PREFIXED = 4


class Operation(IntEnum):
    ANY = 1  # only in filters
    ALL = 2
    READ = 3
    WRITE = 4
    CREATE = 5
    DELETE = 6
    ALTER = 7
    DESCRIBE = 8
    CLUSTER_ACTION = 9
    DESCRIBE_CONFIGS = 10
    ALTER_CONFIGS = 11
    IDEMPOTENT_WRITE = 12
    CREATE_TOKENS = 13
    DESCRIBE_TOKENS = 14
    TWO_PHASE_COMMIT = 15


class Permission(IntEnum):
    ANY = 1  # only in filters
    DENY = 2
    ALLOW = 3


AUTHORIZATION_ERRORS = {
    ResourceType.TOPIC: ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ResourceType.GROUP: ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ResourceType.CLUSTER: ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    ResourceType.TRANSACTIONAL_ID: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
}


def resource_in_words(kind: ResourceType, name: str) -> str:
    """Name a resource in a sentence. The name may come from a client, so it is quoted and shortened."""
    return "the cluster" if kind is ResourceType.CLUSTER else f"{kind.name.lower().replace('_', ' ')} {name!r:.300}"


class Acl(Part, frozen=True, order=True):
    """Allows or denies an operation on a resource to a principal, such as `User:alice`, at a host."""

    resource_type: ResourceType
    name: str
    pattern: Pattern
    principal: str
    host: str
    operation: Operation
    permission: Permission

    def __str__(self) -> str:
        kind = self.resource_type.name.lower().replace("_", " ")
        if self.resource_type is ResourceType.CLUSTER:
            resource = "the cluster"
        elif self.pattern is Pattern.PREFIXED:
            resource = f"each {kind} that begins with {self.name!r}"
        else:
            resource = f"each {kind}" if self.name == WILDCARD else f"{kind} {self.name!r}"
        place = "" if self.host == WILDCARD else f" from {self.host}"
        return f"{self.permission.name.lower()} {self.principal} to {self.operation.name} {resource}{place}"


class AclFilter(Part, frozen=True):
    """Selects ACLs. None and ANY match everything."""

    resource_type: ResourceType = ResourceType.ANY
    name: str | None = None
    pattern: Pattern = Pattern.ANY
    principal: str | None = None
    host: str | None = None
    operation: Operation = Operation.ANY
    permission: Permission = Permission.ANY

    def matches(self, acl: Acl) -> bool:
        return (
            self.resource_type in (ResourceType.ANY, acl.resource_type)
            and self.pattern in (Pattern.ANY, Pattern.MATCH, acl.pattern)
            and self._matches_name(acl)
            and self.principal in (None, acl.principal)
            and self.host in (None, acl.host)
            and self.operation in (Operation.ANY, acl.operation)
            and self.permission in (Permission.ANY, acl.permission)
        )

    def _matches_name(self, acl: Acl) -> bool:
        if self.name is None or self.name == acl.name:
            return True
        if self.pattern is not Pattern.MATCH:
            return False
        return self.name.startswith(acl.name) if acl.pattern is Pattern.PREFIXED else acl.name == WILDCARD
