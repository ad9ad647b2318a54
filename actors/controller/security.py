"""Decides the requests that change users, ACLs and quotas, and answers the questions about them."""

from __future__ import annotations

import hashlib
import math
import re
from ipaddress import ip_network

from ..errors import ErrorCode
from ..messages.acls import CLUSTER, WILDCARD, Acl, Operation, Pattern, Permission, ResourceType
from ..messages.admin import MAX_PER_REQUEST
from ..messages.security import (
    QUOTA_NAMES,
    REQUEST_PERCENTAGE,
    AccessExplained,
    AclsListed,
    AlterQuota,
    AlterUser,
    CreateAcls,
    CredentialFetched,
    DeleteAcls,
    DeleteUser,
    ExplainAccess,
    FetchCredential,
    ListAcls,
    ListQuotas,
    ListUsers,
    Quota,
    QuotasListed,
    Scram,
    ScramCredential,
    UserDescription,
    UsersListed,
)
from ..metadata.authorizer import ANONYMOUS, NO_AUTHORIZER, Identity
from ..metadata.image import MetadataImage
from ..metadata.records import AclsChanged, QuotaChanged, UserChanged, UserDeleted
from ..metadata.scram_keys import ITERATIONS
from .admin_requests import AdminRequestRefused, AdminResult

# Each node holds all of these in memory, and each snapshot has them.
MAX_USERS = 10_000
MAX_KEYS = 100  # of one user
MAX_ACLS = 100_000  # Kafka has no limit, and large clusters have some ten thousand
MAX_QUOTAS = 10_000  # entities
MAX_NAME_CHARS = 1_000  # of a user, principal, client id or resource; the subject of a certificate is a principal
MAX_SALT_BYTES = 1_024  # clients send 16 to 64
MAX_COMPARISONS = 2_000_000  # of filters with ACLs in one request: about a second

_Z85_KEY = re.compile(r"[0-9A-Za-z.\-:+=^!/*?&<>()\[\]{}@%$#]{40}")
_ASKED = "a client asked for it"


def _refuse_name(what: str, name: str, error: ErrorCode = ErrorCode.INVALID_REQUEST) -> None:
    if not 0 < len(name) <= MAX_NAME_CHARS or not name.isprintable():
        raise AdminRequestRefused(
            error, f"The {what} is {name!r:.100}, expected 1 to {MAX_NAME_CHARS} printable characters."
        )


def _refuse_more(what: str, count: int, most: int) -> None:
    if count > most:
        raise AdminRequestRefused(ErrorCode.POLICY_VIOLATION, f"There would be {count} {what}, the limit is {most}.")


def _need_level(image: MetadataImage) -> None:
    if image.level < UserChanged.since_level:
        reason = f"Users, ACLs and quotas need cluster level {UserChanged.since_level}: run `barnabas cluster upgrade`."
        raise AdminRequestRefused(ErrorCode.UNSUPPORTED_VERSION, reason)


# --- Users


def alter_user(image: MetadataImage, request: AlterUser) -> AdminResult:
    _need_level(image)
    name, users = request.name, image.security.users
    _refuse_name("name of the user", name, ErrorCode.UNACCEPTABLE_CREDENTIAL)
    if name == WILDCARD or f"User:{name}" == ANONYMOUS:
        raise AdminRequestRefused(ErrorCode.UNACCEPTABLE_CREDENTIAL, f"The name {name!r} has a meaning in ACLs.")
    if name in users and request.exists is False:
        raise AdminRequestRefused(ErrorCode.DUPLICATE_RESOURCE, f"The user {name!r} exists already.")
    if request.exists or request.deleted:
        _user_named(image, name)
    before = users.get(name) or UserChanged(name, image.end)
    credentials, keys = _credentials_after(before, request), _keys_after(image, before, request)
    if not credentials and (request.deleted or not keys):  # for Kafka's tools, a user ends with its last password
        return AdminResult([UserDeleted(name)] if name in users else [], _ASKED)
    _refuse_more("users", len(users) + (name not in users), MAX_USERS)
    return AdminResult([UserChanged(name, before.created, credentials, keys)], _ASKED)


def _user_named(image: MetadataImage, name: str) -> None:
    if name not in image.security.users:
        raise AdminRequestRefused(ErrorCode.RESOURCE_NOT_FOUND, f"There is no user {name!r:.100}.")


def _credentials_after(user: UserChanged, request: AlterUser) -> list[ScramCredential]:
    credentials = {credential.scram: credential for credential in user.credentials}
    for scram in request.deleted:
        if credentials.pop(scram, None) is None:
            reason = f"The user {user.name!r} has no credential for {scram.mechanism}."
            raise AdminRequestRefused(ErrorCode.RESOURCE_NOT_FOUND, reason)
    for credential in request.credentials:
        if problem := _problem_of(credential):
            raise AdminRequestRefused(ErrorCode.UNACCEPTABLE_CREDENTIAL, f"The credential has {problem}.")
        credentials[credential.scram] = credential
    return [credentials[scram] for scram in sorted(credentials)]


def _problem_of(credential: ScramCredential) -> str:
    if credential.iterations not in ITERATIONS:
        return f"{credential.iterations} iterations, expected {ITERATIONS[0]} to {ITERATIONS[-1]}"
    if not 0 < len(credential.salt) <= MAX_SALT_BYTES:
        return f"a salt of {len(credential.salt)} bytes, expected 1 to {MAX_SALT_BYTES}"
    size = hashlib.new(credential.scram.digest).digest_size
    if not len(credential.stored_key) == len(credential.server_key) == size:
        return f"keys of another size than {size} bytes"
    return ""


def _keys_after(image: MetadataImage, user: UserChanged, request: AlterUser) -> list[str]:
    keys = [] if request.drop_keys else list(user.keys)
    if request.key and request.key not in keys:
        if not _Z85_KEY.fullmatch(request.key) or image.security.keys.get(request.key, user.name) != user.name:
            reason = "The key is not 40 characters of Z85, or belongs to another user."
            raise AdminRequestRefused(ErrorCode.UNACCEPTABLE_CREDENTIAL, reason)
        keys.append(request.key)
    _refuse_more(f"keys of the user {user.name!r}", len(keys), MAX_KEYS)
    return keys


def delete_user(image: MetadataImage, request: DeleteUser) -> AdminResult:
    _user_named(image, request.name)
    return AdminResult([UserDeleted(request.name)], _ASKED)


def list_users(image: MetadataImage, query: ListUsers) -> UsersListed:
    super_users = () if image.authorizer is None else image.authorizer.policy.super_users
    users = [
        UserDescription(
            name,
            {credential.scram.mechanism: credential.iterations for credential in user.credentials},
            len(user.keys),
            f"User:{name}" in super_users,
        )
        for name, user in sorted(image.security.users.items())
    ]
    return UsersListed(query.id, ErrorCode.NONE, image.end, users)


def fetch_credential(image: MetadataImage, query: FetchCredential) -> CredentialFetched:
    users = image.security.users
    user = users.get(query.name)
    if user is not None and user.credentials:
        return CredentialFetched(query.id, ErrorCode.NONE, image.end, user.credentials[0], True)
    models = ((each.scram, each.iterations) for other in users.values() for each in other.credentials)
    false = ScramCredential(*next(models, (Scram.SHA_256, ITERATIONS[0])), b"salt", b"", b"")
    return CredentialFetched(query.id, ErrorCode.NONE, image.end, false, user is not None)


# --- ACLs


def _need_authorizer(image: MetadataImage) -> None:
    if image.authorizer is None:
        raise AdminRequestRefused(ErrorCode.SECURITY_DISABLED, NO_AUTHORIZER)
    _need_level(image)


def check_acl(acl: Acl) -> None:
    """Raise `AdminRequestRefused` if this ACL cannot be created."""
    _refuse_name("name of the resource", acl.name)
    _refuse_name("principal", acl.principal)
    if (
        acl.resource_type is ResourceType.ANY
        or acl.pattern not in (Pattern.LITERAL, Pattern.PREFIXED)
        or acl.operation is Operation.ANY
        or acl.permission is Permission.ANY
    ):
        problem = "has ANY or MATCH, which only filters may have"
    elif acl.resource_type is ResourceType.CLUSTER and acl.name != CLUSTER:
        problem = f"calls the cluster {acl.name!r:.100}, expected {CLUSTER!r}"
    elif not all(acl.principal.partition(":")):
        problem = f"has the principal {acl.principal!r:.100}, expected the form User:NAME"
    elif acl.host != WILDCARD and not _is_address(acl.host):
        problem = f"has the host {acl.host!r:.100}, expected an IP address, a network or *"
    else:
        return
    raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, f"The ACL {problem}.")


def _is_address(host: str) -> bool:
    try:
        ip_network(host, strict=False)
    except ValueError:
        return False
    return "%" not in host


def create_acls(image: MetadataImage, request: CreateAcls) -> AdminResult:
    _need_authorizer(image)
    _refuse_more("ACLs in one request", len(request.acls), MAX_PER_REQUEST)
    for acl in request.acls:
        check_acl(acl)
    added = sorted({acl for acl in request.acls if acl not in image.security.acls})
    _refuse_more("ACLs", len(image.security.acls) + len(added), MAX_ACLS)
    return AdminResult([AclsChanged(added)] if added else [], _ASKED)


def delete_acls(image: MetadataImage, request: DeleteAcls) -> AdminResult:
    _need_authorizer(image)
    acls, filters = image.security.acls, request.filters
    _refuse_more("filters in one request", len(filters), MAX_PER_REQUEST)
    _refuse_more("comparisons of filters with ACLs", sum(map(acls.searched_for, filters)), MAX_COMPARISONS)
    removed = sorted({acl for wanted in filters for acl in acls.matching(wanted)})
    _refuse_more("ACLs deleted by one request", len(removed), MAX_PER_REQUEST)
    return AdminResult([AclsChanged(removed=removed)] if removed else [], _ASKED, acls=removed)


def list_acls(image: MetadataImage, query: ListAcls) -> AclsListed:
    if image.authorizer is None:
        return AclsListed(query.id, ErrorCode.SECURITY_DISABLED, image.end)
    return AclsListed(query.id, ErrorCode.NONE, image.end, image.security.acls.matching(query.filter))


def explain_access(image: MetadataImage, query: ExplainAccess) -> AccessExplained:
    if image.authorizer is None:
        return AccessExplained(query.id, ErrorCode.NONE, image.end, True, NO_AUTHORIZER)
    question = (Identity(query.principal, query.host), query.operation, query.resource_type, query.name)
    sentence = f"{image.authorizer.explain(*question)}."
    return AccessExplained(query.id, ErrorCode.NONE, image.end, image.authorizer.allows(*question), sentence)


# --- Quotas


def alter_quota(image: MetadataImage, request: AlterQuota) -> AdminResult:
    _need_level(image)
    entity, quotas = request.entity, image.security.quotas
    if entity.user is None and entity.client is None:
        raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, "A quota needs a user or a client id.")
    for what, name in (("name of the user", entity.user), ("client id", entity.client)):
        if name:
            _refuse_name(what, name)
    for name, limit in request.changes.items():
        _check_limit(name, limit)
    before = quotas.get(entity, {})
    limits = {name: limit for name, limit in sorted((before | request.changes).items()) if limit is not None}
    _refuse_more("quotas", len(quotas) + (bool(limits) and entity not in quotas), MAX_QUOTAS)
    return AdminResult([] if limits == before else [QuotaChanged(entity, limits)], _ASKED, tried=request.validate_only)


def _check_limit(name: str, limit: float | None) -> None:
    if limit is None:  # Kafka's tools may remove a quota that this cluster does not have
        return
    if name not in QUOTA_NAMES:
        reason = f"There is no quota {name!r:.100}, expected one of: {', '.join(QUOTA_NAMES)}."
    elif not 0 < limit < math.inf:
        reason = f"{name} is {limit}, expected a number above 0."
    elif name != REQUEST_PERCENTAGE and (limit != int(limit) or limit >= 1 << 63):
        reason = f"{name} is {limit}, expected a whole number of bytes a second."
    else:
        return
    raise AdminRequestRefused(ErrorCode.INVALID_REQUEST, reason)


def list_quotas(image: MetadataImage, query: ListQuotas) -> QuotasListed:
    quotas = [Quota(entity, limits) for entity, limits in image.security.quotas.items()]
    return QuotasListed(query.id, ErrorCode.NONE, image.end, sorted(quotas, key=lambda quota: quota.entity.order))
