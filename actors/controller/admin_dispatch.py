"""Passes each admin request to the function that decides or answers it."""

from __future__ import annotations

from ..kernel import Context, Message
from ..messages.admin import (
    AdminRequest,
    AlterConfigs,
    CreatePartitions,
    CreateTopic,
    DeleteTopic,
    DeleteTopics,
    DescribeConfigs,
    DrainBroker,
    ElectLeaders,
    ListReassignments,
    MetadataQuery,
    RaiseLevel,
    Reassign,
    RemoveBroker,
)
from ..messages.security import (
    AlterQuota,
    AlterUser,
    CreateAcls,
    DeleteAcls,
    DeleteUser,
    ExplainAccess,
    FetchCredential,
    ListAcls,
    ListQuotas,
    ListUsers,
)
from ..metadata.image import MetadataImage
from . import security
from .admin_requests import AdminResult, decide_once
from .configs import alter_configs, describe_configs
from .creations import Creations, unified
from .decommissions import drain, remove
from .elect_leaders import elect
from .level_changes import LevelChanges
from .reassignments import list_reassignments, reassign
from .topics import create, delete, grow
from .write_queue import ControllerResult, Subject


def dispatch_admin_request(
    image: MetadataImage, request: AdminRequest, creations: Creations, levels: LevelChanges, ctx: Context
) -> ControllerResult:
    """Let the active controller decide a request, based on this image of the metadata."""
    return decide_once(image, request, lambda: _decide(image, request, creations, levels, ctx), ctx)


def _decide(
    image: MetadataImage, request: AdminRequest, creations: Creations, levels: LevelChanges, ctx: Context
) -> AdminResult:
    match request:
        case CreateTopic():
            return create(image, request, creations, ctx)
        case DeleteTopic() | DeleteTopics():
            return delete(image, request)
        case CreatePartitions():
            return grow(image, request, creations)
        case AlterConfigs():
            return alter_configs(image, request)
        case Reassign():
            return reassign(image, request)
        case ElectLeaders():
            return elect(image, request)
        case DrainBroker():
            return drain(image, request)
        case RemoveBroker():
            return remove(image, request)
        case RaiseLevel():
            return levels.on_request(request, image, ctx)
        case AlterUser():
            return security.alter_user(image, request)
        case DeleteUser():
            return security.delete_user(image, request)
        case CreateAcls():
            return security.create_acls(image, request)
        case DeleteAcls():
            return security.delete_acls(image, request)
        case AlterQuota():
            return security.alter_quota(image, request)
        case _:
            raise AssertionError(f"no function decides {request!r}")


def subject_of(request: Message) -> Subject | None:
    """Return the only topic that the decision about a request depends on; None if it may depend on others too."""
    match request:
        case CreateTopic(name=name) | CreatePartitions(name=name):
            return Subject(type(request), unified(name))
        case _:
            return None


def answer_admin_query(image: MetadataImage, query: MetadataQuery) -> Message:
    """Answer a request from this image. Every broker and controller can do this."""
    match query:
        case DescribeConfigs():
            return describe_configs(image, query)
        case ListReassignments():
            return list_reassignments(image, query)
        case ListUsers():
            return security.list_users(image, query)
        case FetchCredential():
            return security.fetch_credential(image, query)
        case ListAcls():
            return security.list_acls(image, query)
        case ExplainAccess():
            return security.explain_access(image, query)
        case ListQuotas():
            return security.list_quotas(image, query)
        case _:
            raise AssertionError(f"no function answers {query!r}")
