"""Messages for the administration of users, ACLs and quotas, and the structs that the metadata stores for them.

The numbers of the enums and the names of quotas are Kafka's, so the Kafka listener need not translate them. No password
is in any message: the client derives the keys of SCRAM.
"""

from enum import IntEnum

from ..kernel import Sender
from .acls import Acl, AclFilter, Operation, ResourceType
from .admin import AclsDeleted, AdminDone, AdminRequest, MetadataAnswer, MetadataQuery
from .envelope import Part

# --- Users


class Scram(IntEnum):
    SHA_256 = 1
    SHA_512 = 2

    @property
    def mechanism(self) -> str:
        """The name in SASL."""
        return f"SCRAM-{self.name.replace('_', '-')}"

    @property
    def digest(self) -> str:
        """The name in `hashlib`."""
        return self.name.replace("_", "").lower()


class ScramCredential(Part, frozen=True):
    """The keys with which a broker checks a password (RFC 5802)."""

    scram: Scram
    iterations: int
    salt: bytes
    stored_key: bytes
    server_key: bytes

    def __repr__(self) -> str:
        return f"ScramCredential({self.scram.mechanism})"  # traces and tracebacks must not show the keys


class AlterUser(AdminRequest, frozen=True):
    """Changes the credentials of a user, and creates the user if necessary. A user without credentials and keys is
    deleted, as in Kafka. So is one whose last credential is `deleted`, with its keys.
    """

    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = AdminDone

    name: str
    credentials: list[ScramCredential] = []  # each replaces the one of its mechanism
    deleted: list[Scram] = []
    key: str = ""  # a further public CURVE key for native clients, in Z85
    exists: bool | None = None  # refuse unless the user exists (True) or is new (False); None: either
    drop_keys: bool = False  # forget the earlier CURVE keys


class DeleteUser(AdminRequest, frozen=True):
    """Deletes the credentials and keys of a user. Its ACLs and quotas stay, as in Kafka."""

    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = AdminDone

    name: str


class UserDescription(Part, frozen=True):
    """A user, without its secrets."""

    name: str
    mechanisms: dict[str, int]  # the iterations, by the name in SASL
    keys: int  # the number of its CURVE keys
    super_user: bool


class UsersListed(MetadataAnswer, frozen=True):
    sent_by = Sender.NODE
    since_level = 2

    users: list[UserDescription] = []


class ListUsers(MetadataQuery, frozen=True):
    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = UsersListed


class CredentialFetched(MetadataAnswer, frozen=True):
    """Without a user or a password, `credential` has no keys, but takes as long to check as a real one."""

    sent_by = Sender.NODE
    since_level = 2

    credential: ScramCredential | None = None  # None: there is an error
    exists: bool = False


class FetchCredential(MetadataQuery, frozen=True):
    """The schema registry asks for the keys with which it checks a user's password. No user may ask this."""

    sent_by = Sender.NODE
    since_level = 2
    answer_type = CredentialFetched

    name: str


# --- ACLs


class CreateAcls(AdminRequest, frozen=True):
    """Creates all these ACLs, or none. One that exists is no error."""

    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = AdminDone

    acls: list[Acl]


class DeleteAcls(AdminRequest, frozen=True):
    """Deletes the ACLs that match one of the filters."""

    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = AclsDeleted

    filters: list[AclFilter]


class AclsListed(MetadataAnswer, frozen=True):
    sent_by = Sender.NODE
    since_level = 2

    acls: list[Acl] = []


class ListAcls(MetadataQuery, frozen=True):
    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = AclsListed

    filter: AclFilter = AclFilter()


class AccessExplained(MetadataAnswer, frozen=True):
    sent_by = Sender.NODE
    since_level = 2

    allowed: bool = False
    sentence: str = ""


class ExplainAccess(MetadataQuery, frozen=True):
    """Asks whether a principal may do something, and why."""

    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = AccessExplained

    principal: str
    host: str
    operation: Operation
    resource_type: ResourceType
    name: str


# --- Quotas

PRODUCER_BYTE_RATE = "producer_byte_rate"
CONSUMER_BYTE_RATE = "consumer_byte_rate"
REQUEST_PERCENTAGE = "request_percentage"
QUOTA_NAMES = (PRODUCER_BYTE_RATE, CONSUMER_BYTE_RATE, REQUEST_PERCENTAGE)

DEFAULT_ENTITY = ""
"""In place of a name: each user, or each client id, that has no quota of its own."""


class QuotaEntity(Part, frozen=True):
    """Those to whom a quota applies. None: the quota does not depend on this part."""

    user: str | None = None
    client: str | None = None

    def __str__(self) -> str:
        parts = (("user", self.user), ("client id", self.client))
        return " with ".join(
            f"each {kind}" if name == DEFAULT_ENTITY else f"{kind} {name!r}" for kind, name in parts if name is not None
        )

    @property
    def order(self) -> tuple[bool, str, bool, str]:
        return self.user is None, self.user or "", self.client is not None, self.client or ""


class Quota(Part, frozen=True):
    """The limits of an entity at each broker, by the names in `QUOTA_NAMES`."""

    entity: QuotaEntity
    limits: dict[str, float]


class AlterQuota(AdminRequest, frozen=True):
    """Sets limits of one entity. None removes a limit."""

    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = AdminDone

    entity: QuotaEntity
    changes: dict[str, float | None]
    validate_only: bool = False


class QuotasListed(MetadataAnswer, frozen=True):
    sent_by = Sender.NODE
    since_level = 2

    quotas: list[Quota] = []


class ListQuotas(MetadataQuery, frozen=True):
    sent_by = Sender.CLIENT
    since_level = 2
    answer_type = QuotasListed
