"""Undoes what a test has done to the users, ACLs and quotas of a cluster that outlives it."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ..actors.errors import ErrorCode
from ..actors.messages.acls import Acl
from ..actors.messages.security import QuotaEntity
from ..client import Admin
from ..client.errors import Refused
from ..cluster.launch.readiness import await_metadata, catch_up


@contextmanager
def undoing_access_changes(admin: Admin, is_own: Callable[[str], bool] | None = None) -> Iterator[None]:
    """At the end, delete new users, and put ACLs and quotas back. Changed and deleted users cannot be put back.

    If other tests run at the same time, `is_own` says which users belong to this one. Only they and their ACLs and
    quotas are touched.
    """

    def concerns(user: str | None) -> bool:
        return is_own is None or (user is not None and is_own(user))

    catch_up(admin)
    users, acls, quotas = {user.name for user in admin.list_users()}, _acls(admin), _quotas(admin)
    yield
    catch_up(admin)
    for user in admin.list_users():
        if user.name not in users and concerns(user.name):
            admin.delete_user(user.name)
    changed = sorted(acl for acl in acls ^ _acls(admin) if concerns(acl.principal.removeprefix("User:")))
    if added := [acl for acl in changed if acl not in acls]:
        admin.delete_acls(added)
    if deleted := [acl for acl in changed if acl in acls]:
        admin.create_acls(deleted)
    now = _quotas(admin)
    for entity in quotas | now:
        before, after = quotas.get(entity, {}), now.get(entity, {})
        if before != after and concerns(entity.user):
            admin.alter_quota(dict.fromkeys(after) | before, user=entity.user, client_id=entity.client)
    await_metadata(admin)


def _acls(admin: Admin) -> set[Acl]:
    """A cluster without an authorizer has none."""
    try:
        return set(admin.list_acls())
    except Refused as refused:
        if refused.code is not ErrorCode.SECURITY_DISABLED:
            raise
        return set()


def _quotas(admin: Admin) -> dict[QuotaEntity, dict[str, float]]:
    return {quota.entity: quota.limits for quota in admin.list_quotas()}
