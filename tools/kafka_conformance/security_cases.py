"""Requests that describe and change ACLs, users and quotas. Each public function has the name of its API.

Each function removes the users and quotas that it has made, because some requests list all of them.
"""

# ruff: noqa: C408  # the fields of requests read best as keywords

from scene import EMPTY, UNKNOWN, VALID, WRONG, Cases, Fields, Scene

from barnabas.actors.messages.acls import Operation, Pattern, Permission, ResourceType

EXACT, DEFAULT, ANY = range(3)
SHA_256, SHA_512 = 1, 2

# --- ACLs


def _acl(name: str, **more: object) -> Fields:
    access = dict(principal="User:ada", host="*", operation=Operation.READ, permission_type=Permission.ALLOW)
    return dict(resource_type=ResourceType.TOPIC, resource_name=name, **access) | more


def _filter(name: str | None, **more: object) -> Fields:
    access = dict(
        principal_filter="User:ada", host_filter=None, operation=Operation.ANY, permission_type=Permission.ANY
    )
    return dict(resource_type_filter=ResourceType.TOPIC, resource_name_filter=name, **access) | more


def _filters(scene: Scene, name: str) -> Cases:
    """Yield filters for a literal and a prefixed ACL of this name, which are created again before each of them."""
    acls = [_acl(name), _acl(name, resource_pattern_type=Pattern.PREFIXED, permission_type=Permission.DENY)]
    both = _filter(name, pattern_type_filter=Pattern.ANY)
    for case, wanted in (
        *((case, _filter(each)) for case, each in scene.names(name)),
        (WRONG, _filter(name, principal_filter="no type")),
        ("any pattern", both),
        ("match", _filter(f"{name}-longer", pattern_type_filter=Pattern.MATCH)),
        ("any type", both | dict(resource_type_filter=ResourceType.ANY)),
        ("denials", both | dict(permission_type=Permission.DENY)),
        ("implied operation", both | dict(operation=Operation.DESCRIBE)),
        ("other host", both | dict(host_filter="10.0.0.1")),
        ("unknown operation", both | dict(operation=99)),
        ("unknown type", both | dict(resource_type_filter=99)),
    ):
        scene.ask("CreateAcls", creations=acls)
        scene.until(lambda found: found.error_code or len(found.resources) == len(acls), "DescribeAcls", **both)
        yield case, wanted


def describe_acls(scene: Scene, version: int) -> Cases:
    yield from _filters(scene, scene.new_name())


def delete_acls(scene: Scene, version: int) -> Cases:
    def deleted() -> None:
        scene.ask("DeleteAcls", filters=[both])
        scene.until(lambda found: not found.resources, "DescribeAcls", **both)

    name = scene.new_name()
    both = _filter(name, pattern_type_filter=Pattern.ANY)
    for case, wanted in _filters(scene, name):
        yield case, dict(filters=[wanted])
        deleted()
    scene.ask("CreateAcls", creations=[_acl(name)])
    yield "duplicate", dict(filters=[both, both])


def create_acls(scene: Scene, version: int) -> Cases:
    def request(**more: object) -> Fields:
        return dict(creations=[_acl(scene.topic, **more)])

    yield from ((case, request(resource_name=name)) for case, name in scene.names(scene.topic))
    yield WRONG, request(principal="no type")
    yield "duplicate", dict(creations=[_acl(scene.new_name())] * 2)
    yield "one of two is wrong", dict(creations=[_acl(scene.new_name()), _acl("")])
    yield "any operation", request(operation=Operation.ANY)
    yield "any permission", request(permission_type=Permission.ANY)
    yield "any type", request(resource_type=ResourceType.ANY)
    yield "match", request(resource_pattern_type=Pattern.MATCH)
    yield "unknown operation", request(operation=99)
    yield "unknown type", request(resource_type=99)
    yield "other name of the cluster", request(resource_type=ResourceType.CLUSTER)
    yield "principal without a name", request(principal="User:")
    yield "principal of another type", request(principal="Group:staff")
    yield "name as the host", request(host="example.org")
    yield "empty host", request(host="")
    yield "network as the host", request(host="10.0.0.0/8")


# --- Users


def _password(name: str, **more: object) -> Fields:
    return dict(name=name, mechanism=SHA_256, iterations=4096, salt=b"salt", salted_password=bytes(32)) | more


def _remove_user(scene: Scene, name: str) -> None:
    for mechanism in (SHA_256, SHA_512):
        scene.ask("AlterUserScramCredentials", deletions=[dict(name=name, mechanism=mechanism)])
    scene.until(lambda found: found.results[0].error_code, "DescribeUserScramCredentials", users=[dict(name=name)])


def describe_user_scram_credentials(scene: Scene, version: int) -> Cases:
    name = scene.new_name()
    named = [dict(name=name)]
    scene.ask("AlterUserScramCredentials", upsertions=[_password(name, iterations=5000)])
    scene.until(lambda found: not found.results[0].error_code, "DescribeUserScramCredentials", users=named)
    yield from ((case, dict(users=[dict(name=each)])) for case, each in scene.names(name))
    yield WRONG, dict(users=named * 2)
    yield "all", dict(users=None)
    yield "empty list", dict(users=[])
    _remove_user(scene, name)


def alter_user_scram_credentials(scene: Scene, version: int) -> Cases:
    def request(**more: object) -> Fields:
        return dict(upsertions=[_password(name) | more])

    def deletion(**more: object) -> Fields:
        return dict(deletions=[dict(name=name, mechanism=SHA_256) | more])

    name = scene.new_name()
    yield VALID, request()
    yield UNKNOWN, deletion(name=scene.unknown)
    yield EMPTY, request(name="")
    yield WRONG, request(iterations=4095)
    yield "most iterations", request(iterations=16_384)
    yield "too many iterations", request(iterations=16_385)
    yield "unknown mechanism", request(mechanism=9)
    yield "no salt", request(salt=b"")
    yield "no password", request(salted_password=b"")
    yield "duplicate", dict(upsertions=[_password(name)] * 2)
    yield "two mechanisms", dict(upsertions=[_password(name), _password(name, mechanism=SHA_512)])
    yield "change and delete", request() | deletion()
    yield "one of two is wrong", request() | deletion(name=scene.unknown)
    yield "delete another mechanism", deletion(mechanism=SHA_512)
    yield "delete an unknown mechanism", deletion(mechanism=9)
    yield "delete an empty name", deletion(name="")
    yield "delete", deletion()
    _remove_user(scene, name)


# --- Quotas


def _quota(*entity: tuple[str, str | None], **change: object) -> Fields:
    parts = [dict(entity_type=kind, entity_name=name) for kind, name in entity]
    return dict(entity=parts, ops=[dict(key="producer_byte_rate", value=1e9) | change])


def describe_client_quotas(scene: Scene, version: int) -> Cases:
    def request(*entities: str, match_type: int = EXACT, match: str | None = "ada") -> Fields:
        return dict(components=[dict(entity_type=entity, match_type=match_type, match=match) for entity in entities])

    entities: list[list[tuple[str, str | None]]]
    entities = [[("user", "ada")], [("user", "ada"), ("client-id", None)], [("user", None)], [("client-id", "ada")]]
    scene.ask("AlterClientQuotas", entries=[_quota(*entity) for entity in entities])
    scene.until(lambda found: len(found.entries) == len(entities), "DescribeClientQuotas")
    yield from ((case, request(name)) for case, name in scene.names("user"))
    yield WRONG, request("user", match_type=9)
    yield "all", request()
    yield "strict", request("user") | dict(strict=True)
    yield "strict without a filter", request() | dict(strict=True)
    yield "any user", request("user", match_type=ANY, match=None)
    yield "default user", request("user", match_type=DEFAULT, match=None)
    yield "user with an empty name", request("user", match="")
    yield "defaults", request("user", "client-id", match_type=DEFAULT, match=None)
    yield "default with a name", request("user", match_type=DEFAULT)
    yield "exact without a name", request("user", match=None)
    yield "duplicate", request("user", "user")
    yield "address", request("ip", match="10.0.0.1")
    yield "address and user", request("ip", "user")
    scene.ask("AlterClientQuotas", entries=[_quota(*entity, remove=True) for entity in entities])
    scene.until(lambda found: not found.entries, "DescribeClientQuotas")


def alter_client_quotas(scene: Scene, version: int) -> Cases:
    def request(*entries: Fields) -> Fields:
        return dict(entries=list(entries), validate_only=True)

    ada = ("user", "ada")
    yield VALID, dict(entries=[_quota(ada)])
    yield "remove", dict(entries=[_quota(ada, remove=True)])
    yield UNKNOWN, request(_quota(ada, key="unknown"))
    yield EMPTY, request(_quota(("user", "")))
    yield WRONG, request(_quota(ada, value=-1.0))
    yield "zero", request(_quota(ada, value=0.0))
    yield "part of a byte", request(_quota(ada, value=1.5))
    yield "too many bytes", request(_quota(ada, value=1e30))
    yield "part of a percent", request(_quota(ada, key="request_percentage", value=1.5))
    yield "remove an unknown key", request(_quota(ada, key="unknown", remove=True))
    yield "no changes", request(_quota(ada) | dict(ops=[]))
    yield "defaults", request(_quota(("user", None), ("client-id", None)))
    yield "no entity", request(_quota())
    yield "unknown type", request(_quota(("unknown", "ada")))
    yield "type twice", request(_quota(ada, ("user", "bob")))
    yield "duplicate", request(_quota(ada), _quota(ada))
    yield "duplicate key", request(_quota(ada) | dict(ops=_quota(ada)["ops"] * 2))
    yield "one of two is wrong", request(_quota(ada), _quota(("client-id", "ada"), value=-1.0))
    yield "address", request(_quota(("ip", "10.0.0.1"), key="connection_creation_rate", value=100.0))
    yield "mutations", request(_quota(ada, key="controller_mutation_rate", value=100.0))
