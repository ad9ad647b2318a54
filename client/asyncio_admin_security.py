"""The methods of the asyncio admin client for users, ACLs and quotas."""

# The methods need their own `timeout`, because they also send it to the cluster.
# ruff: noqa: ASYNC109

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..actors.messages.acls import Acl, AclFilter
from ..actors.messages.security import AccessExplained, Quota, UserDescription
from .internals.asyncio_bridge import OnLoop
from .internals.security_core import SecurityCore


class AsyncAdminSecurity(SecurityCore, OnLoop):
    """The methods of the admin client for users, ACLs and quotas. Each raises Refused if the cluster does not agree."""

    async def create_user(self, name: str, password: str, timeout: float = 30.0) -> None:
        """Create a user who can log in with PLAIN and both SCRAM mechanisms. The password does not leave this process.

        Raises Refused if the user exists.
        """
        await self._bridge.answer(self._set_password(name, password, False, timeout))

    async def set_password(self, name: str, password: str, timeout: float = 30.0) -> None:
        """Change the password of a user. Its open connections and its access files stay valid."""
        await self._bridge.answer(self._set_password(name, password, True, timeout))

    async def add_user_key(self, name: str, public_key: str, timeout: float = 30.0) -> None:
        """Let native clients with this public CURVE key, in Z85, act as the user. `barnabas access export` does it."""
        await self._bridge.answer(self._add_user_key(name, public_key, timeout))

    async def revoke_user_keys(self, name: str, timeout: float = 30.0) -> None:
        """Make all access files of a user invalid."""
        await self._bridge.answer(self._revoke_user_keys(name, timeout))

    async def delete_user(self, name: str, timeout: float = 30.0) -> None:
        """Delete a user, with effect on its open connections. Its ACLs and quotas stay, as in Kafka."""
        await self._bridge.answer(self._delete_user(name, timeout))

    async def list_users(self, timeout: float = 30.0) -> list[UserDescription]:
        """List the users by name."""
        return await self._bridge.answer(self._list_users(timeout))

    async def create_acls(self, acls: Sequence[Acl], timeout: float = 30.0) -> None:
        """Create all these ACLs or, after an error, none. `acls_for` builds them. An ACL that exists is no error."""
        await self._bridge.answer(self._create_acls(acls, timeout))

    async def delete_acls(self, acls: Sequence[Acl | AclFilter], timeout: float = 30.0) -> list[Acl]:
        """Delete these ACLs, and those that match these filters. Returns the deleted ones."""
        return await self._bridge.answer(self._delete_acls(acls, timeout))

    async def list_acls(self, matching: AclFilter | None = None, timeout: float = 30.0) -> list[Acl]:
        """List the ACLs that match a filter, or all (None)."""
        return await self._bridge.answer(self._list_acls(matching, timeout))

    async def explain_access(
        self,
        user: str,
        operation: str,
        *,
        topic: str | None = None,
        group: str | None = None,
        transactional_id: str | None = None,
        host: str = "127.0.0.1",
        timeout: float = 30.0,
    ) -> AccessExplained:
        """Ask whether a user at this host may do an operation on one resource, or else on the cluster.

        The result has `allowed`, and a `sentence` with the reason.
        """
        return await self._bridge.answer(
            self._explain_access(user, operation, (topic, group, transactional_id), host, timeout)
        )

    async def alter_quota(
        self,
        limits: Mapping[str, float | None],
        *,
        user: str | None = None,
        client_id: str | None = None,
        timeout: float = 30.0,
    ) -> None:
        """Set limits for a user, a client id, or the pair. The name "" means each one that has no limit of its own.

        The keys of `limits` are "producer_byte_rate", "consumer_byte_rate" and "request_percentage". None removes one.
        """
        await self._bridge.answer(self._alter_quota(limits, user, client_id, timeout))

    async def list_quotas(self, timeout: float = 30.0) -> list[Quota]:
        """List all quotas."""
        return await self._bridge.answer(self._list_quotas(timeout))
