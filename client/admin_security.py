"""The methods of the blocking admin client for users, ACLs and quotas."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ..actors.messages.acls import Acl, AclFilter
from ..actors.messages.security import AccessExplained, Quota, UserDescription
from .internals.security_core import SecurityCore


class AdminSecurity(SecurityCore):
    """The methods of the admin client for users, ACLs and quotas. Each raises Refused if the cluster does not agree."""

    def create_user(self, name: str, password: str, timeout: float = 30.0) -> None:
        """Create a user who can log in with PLAIN and both SCRAM mechanisms. The password does not leave this process.

        Raises Refused if the user exists.
        """
        self._set_password(name, password, False, timeout).wait()

    def set_password(self, name: str, password: str, timeout: float = 30.0) -> None:
        """Change the password of a user. Its open connections and its access files stay valid."""
        self._set_password(name, password, True, timeout).wait()

    def add_user_key(self, name: str, public_key: str, timeout: float = 30.0) -> None:
        """Let native clients with this public CURVE key, in Z85, act as the user. `barnabas access export` does it."""
        self._add_user_key(name, public_key, timeout).wait()

    def revoke_user_keys(self, name: str, timeout: float = 30.0) -> None:
        """Make all access files of a user invalid."""
        self._revoke_user_keys(name, timeout).wait()

    def delete_user(self, name: str, timeout: float = 30.0) -> None:
        """Delete a user, with effect on its open connections. Its ACLs and quotas stay, as in Kafka."""
        self._delete_user(name, timeout).wait()

    def list_users(self, timeout: float = 30.0) -> list[UserDescription]:
        """List the users by name."""
        return self._list_users(timeout).wait()

    def create_acls(self, acls: Sequence[Acl], timeout: float = 30.0) -> None:
        """Create all these ACLs or, after an error, none. `acls_for` builds them. An ACL that exists is no error."""
        self._create_acls(acls, timeout).wait()

    def delete_acls(self, acls: Sequence[Acl | AclFilter], timeout: float = 30.0) -> list[Acl]:
        """Delete these ACLs, and those that match these filters. Returns the deleted ones."""
        return self._delete_acls(acls, timeout).wait()

    def list_acls(self, matching: AclFilter | None = None, timeout: float = 30.0) -> list[Acl]:
        """List the ACLs that match a filter, or all (None)."""
        return self._list_acls(matching, timeout).wait()

    def explain_access(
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
        return self._explain_access(user, operation, (topic, group, transactional_id), host, timeout).wait()

    def alter_quota(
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
        self._alter_quota(limits, user, client_id, timeout).wait()

    def list_quotas(self, timeout: float = 30.0) -> list[Quota]:
        """List all quotas."""
        return self._list_quotas(timeout).wait()
