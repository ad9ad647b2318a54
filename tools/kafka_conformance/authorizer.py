"""Runs Apache Kafka or Barnabas with an authorizer, and with the users of `principals`.

Both have two listeners. The scene is prepared at the one without a login, whose clients are super users.
"""

from collections.abc import Iterator
from contextlib import closing, contextmanager

from msgspec.structs import astuple
from principals import PASSWORD, USERS, acls_of
from scene import Scene

from barnabas.actors.metadata.authorizer import ANONYMOUS, AUTHORIZER, STANDARD_AUTHORIZER, SUPER_USERS
from barnabas.bench.apache_kafka import HOST, ApacheKafka
from barnabas.cluster.config.addresses import Endpoint, free_ports
from barnabas.cluster.config.settings import Listener
from barnabas.transport.kafka.messages.create_acls import AclCreation

CONFIGS = {AUTHORIZER: STANDARD_AUTHORIZER, SUPER_USERS: ANONYMOUS}


def listener() -> Listener:
    """Return the listener of Barnabas for the users."""
    [free] = free_ports([Endpoint(HOST, 0)])
    users = dict.fromkeys(USERS, PASSWORD)
    return Listener("USERS", f"{HOST}:{free.port}", protocol="SASL_PLAINTEXT", mechanisms=("PLAIN",), users=users)


@contextmanager
def apache_kafka(properties: dict[str, str]) -> Iterator[tuple[str, str]]:
    """Run Apache Kafka. Yield the addresses for super users and for the users."""
    users = " ".join(f'user_{user}="{PASSWORD}"' for user in USERS)
    module = "org.apache.kafka.common.security.plain.PlainLoginModule"
    listeners = {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f"{module} required {users};",
    }
    with ApacheKafka(
        properties=properties | CONFIGS | listeners, heap="256M", second_listener="SASL_PLAINTEXT", standalone=True
    ) as kafka:
        yield kafka.bootstrap, kafka.second_bootstrap


def create_acls(address: str) -> None:
    """Give the users their ACLs, and wait until the broker has them."""
    acls = [acl for user, rights in USERS.items() for acl in acls_of(user, rights)]
    every = dict.fromkeys(("resource_type_filter", "pattern_type_filter", "operation", "permission_type"), 1)
    unnamed = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
    with closing(Scene(address, address)) as scene:
        scene.ask("CreateAcls", creations=[AclCreation(*astuple(acl)) for acl in acls])
        scene.until(
            lambda found: sum(len(each.acls) for each in found.resources) == len(acls),
            "DescribeAcls",
            **every,
            **unnamed,
        )
