"""The requests of the admin clients about users, ACLs and quotas. As in `admin_core`, no method waits."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence

from msgspec.structs import astuple

from ...actors.messages.acls import Acl, AclFilter
from ...actors.messages.security import (
    AccessExplained,
    AlterQuota,
    AlterUser,
    CreateAcls,
    DeleteAcls,
    DeleteUser,
    ExplainAccess,
    ListAcls,
    ListQuotas,
    ListUsers,
    Quota,
    QuotaEntity,
    Scram,
    UserDescription,
)
from ..acls import operation_named, principal_of, resources_named
from ..arguments import WrongValue
from .admin_core import NO_CLIENT, NO_ID, AdminCore
from .core import PendingRequest, no_result

ITERATIONS = 8_192  # twice Kafka's least
SALT_BYTES = 24


class SecurityCore(AdminCore):
    """The common part of the blocking and the asyncio admin."""

    def _set_password(self, name: str, password: str, exists: bool, timeout: float) -> PendingRequest[None]:
        from ...actors.metadata.scram_keys import credential_of_password  # it loads OpenSSL

        if not password or "\0" in password:  # PLAIN has this character between its fields
            raise WrongValue("a password is not empty, and has no character 0")
        credentials = [
            credential_of_password(scram, password.encode(), os.urandom(SALT_BYTES), ITERATIONS) for scram in Scram
        ]
        return self._alter_user(AlterUser(NO_ID, NO_CLIENT, name, credentials, exists=exists), timeout)

    def _add_user_key(self, name: str, public_key: str, timeout: float) -> PendingRequest[None]:
        return self._alter_user(AlterUser(NO_ID, NO_CLIENT, name, key=public_key, exists=True), timeout)

    def _revoke_user_keys(self, name: str, timeout: float) -> PendingRequest[None]:
        return self._alter_user(AlterUser(NO_ID, NO_CLIENT, name, exists=True, drop_keys=True), timeout)

    def _alter_user(self, request: AlterUser, timeout: float) -> PendingRequest[None]:
        return self._change(f"user {request.name}", request, timeout, no_result)

    def _delete_user(self, name: str, timeout: float) -> PendingRequest[None]:
        return self._change(f"user {name}", DeleteUser(NO_ID, NO_CLIENT, name), timeout, no_result)

    def _list_users(self, timeout: float) -> PendingRequest[list[UserDescription]]:
        return self._query(ListUsers(NO_ID), timeout, lambda answer: answer.users)

    def _create_acls(self, acls: Sequence[Acl], timeout: float) -> PendingRequest[None]:
        return self._change("the ACLs", CreateAcls(NO_ID, NO_CLIENT, list(acls)), timeout, no_result)

    def _delete_acls(self, acls: Sequence[Acl | AclFilter], timeout: float) -> PendingRequest[list[Acl]]:
        request = DeleteAcls(NO_ID, NO_CLIENT, [AclFilter(*astuple(each)) for each in acls])
        return self._change("the ACLs", request, timeout, lambda done: done.acls)

    def _list_acls(self, matching: AclFilter | None, timeout: float) -> PendingRequest[list[Acl]]:
        return self._query(ListAcls(NO_ID, matching or AclFilter()), timeout, lambda answer: answer.acls)

    def _explain_access(
        self,
        user: str,
        operation: str,
        resource: tuple[str | None, str | None, str | None],
        host: str,
        timeout: float,
    ) -> PendingRequest[AccessExplained]:
        named = resources_named(*resource, cluster=resource == (None, None, None))
        if len(named) > 1:
            raise WrongValue("name one topic, group or transactional id, or none for the cluster")
        query = ExplainAccess(NO_ID, principal_of(user), host, operation_named(operation), *named[0])
        return self._query(query, timeout, lambda answer: answer)

    def _alter_quota(
        self, limits: Mapping[str, float | None], user: str | None, client_id: str | None, timeout: float
    ) -> PendingRequest[None]:
        request = AlterQuota(NO_ID, NO_CLIENT, QuotaEntity(user, client_id), dict(limits))
        return self._change("the quota", request, timeout, no_result)

    def _list_quotas(self, timeout: float) -> PendingRequest[list[Quota]]:
        return self._query(ListQuotas(NO_ID), timeout, lambda answer: answer.quotas)
