"""The operations that a client may perform on a resource, with one bit for each (KIP-430)."""

from __future__ import annotations

from ...actors.messages.acls import CLUSTER, Operation, ResourceType
from .request_context import RequestContext

_OF_ALL = (Operation.DESCRIBE, Operation.DESCRIBE_CONFIGS, Operation.ALTER_CONFIGS)
_OPERATIONS = {  # those that Kafka defines for each type of resource
    ResourceType.TOPIC: (
        *_OF_ALL,
        Operation.READ,
        Operation.WRITE,
        Operation.CREATE,
        Operation.DELETE,
        Operation.ALTER,
    ),
    ResourceType.GROUP: (*_OF_ALL, Operation.READ, Operation.DELETE),
    ResourceType.CLUSTER: (
        *_OF_ALL,
        Operation.CREATE,
        Operation.ALTER,
        Operation.CLUSTER_ACTION,
        Operation.IDEMPOTENT_WRITE,
    ),
}
_ALL = {kind: sum(1 << operation for operation in operations) for kind, operations in _OPERATIONS.items()}


def authorized_operations(context: RequestContext, kind: ResourceType, name: str = CLUSTER) -> int:
    """Return the bits of the allowed operations. A client that may not describe the resource gets none."""
    if context.view.image.authorizer is None:
        return _ALL[kind]
    if not context.may(Operation.DESCRIBE, kind, name):
        return 0
    return sum(1 << operation for operation in _OPERATIONS[kind] if context.may(operation, kind, name))
