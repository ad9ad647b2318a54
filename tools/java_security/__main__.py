"""Runs Java's clients and Kafka's tools against a secure cluster of three brokers.

    python tools/java_security

With each kind of login, a producer and the member of a group outlive `kill -9` of their leader. Each refused client
must fail, with its reason in `barnabas events`. Then the classes of kafka-acls.sh and kafka-configs.sh change ACLs,
users and quotas. It needs a JDK 17 or later, and once Maven; without them it is skipped.
"""

import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from barnabas import Admin, Cluster
from barnabas.bench.apache_kafka import KafkaUnavailable, class_path
from barnabas.client import acls_for
from barnabas.cluster.directory.secret_files import SecretFiles

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "tests"))

from support.certificates import Authority, Issued, TokenIssuer  # noqa: E402
from support.real_clusters import eventually  # noqa: E402

RECORDS = 200
TIMEOUT_S = 120
PASSWORD = "a password"
MODULES = "org.apache.kafka.common.security"
Settings = dict[str, str]


class Failed(Exception):
    """A check has found something else than it expects."""


def expect(text: str, found: str) -> None:
    if text not in found:
        raise Failed(f"expected {text!r} in:\n{found[-3000:]}")


class Scene:
    """The cluster, and the settings of Java's clients for it. Enter `cluster` first."""

    def __init__(self, folder: Path, jars: str) -> None:
        self.folder, self.authority, self.issuer = folder, Authority(folder), TokenIssuer(folder)
        self._token = folder / "token"
        self._java = ["java", "-cp", jars, "-XX:TieredStopAtLevel=1", "-XX:+PerfDisableSharedMem"]
        self._java += ["-Dorg.slf4j.simpleLogger.defaultLogLevel=off"]
        self._java += [f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={self._token.as_uri()}"]
        bearer = {"jwks": self.issuer.jwks, "audience": TokenIssuer.AUDIENCE, "issuer": TokenIssuer.ISSUER}
        listeners = [
            {"name": "TOKENS", "protocol": "SASL_SSL", **bearer},
            {"protocol": "SSL", "ca": self.authority.ca, "client_auth": "required"},
        ]
        self.cluster = Cluster(3, secure=True, listeners=listeners)

    def _at(self, listener: str, protocol: str) -> Settings:
        return {
            "bootstrap.servers": self.cluster.bootstrap_servers[listener],
            "security.protocol": protocol,
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(SecretFiles(self.cluster.directory).authority),
        }

    def with_password(self, mechanism: str, user: str, password: str = PASSWORD) -> Settings:
        module = "plain.PlainLoginModule" if mechanism == "PLAIN" else "scram.ScramLoginModule"
        jaas = f'{MODULES}.{module} required username="{user}" password="{password}";'
        return self._at("SASL_SSL", "SASL_SSL") | {"sasl.mechanism": mechanism, "sasl.jaas.config": jaas}

    def with_token(self, user: str, **claims: object) -> Settings:
        self._token.write_text(self.issuer.token(user, **claims))
        return self._at("TOKENS", "SASL_SSL") | {
            "sasl.mechanism": "OAUTHBEARER",
            "sasl.jaas.config": f"{MODULES}.oauthbearer.OAuthBearerLoginModule required;",
            "sasl.login.callback.handler.class": f"{MODULES}.oauthbearer.OAuthBearerLoginCallbackHandler",
            "sasl.oauthbearer.token.endpoint.url": self._token.as_uri(),
        }

    def with_certificate(self, certificate: Issued) -> Settings:
        store = {"ssl.keystore.location": certificate.pkcs12(PASSWORD), "ssl.keystore.password": PASSWORD}
        return self._at("SSL", "SSL") | store | {"ssl.keystore.type": "PKCS12"}

    def _file(self, settings: Settings) -> str:
        path = self.folder / "client.properties"
        path.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
        return str(path)

    def client(self, settings: Settings, topic: str, at_half: Callable[[], None] = lambda: None) -> str:
        """Run Client.java, and return its output."""
        command = [*self._java, str(HERE / "Client.java"), self._file(settings), topic, str(RECORDS)]
        pipe = subprocess.PIPE
        with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True) as java:
            assert java.stdout is not None, "it is a pipe"
            deadline = threading.Timer(TIMEOUT_S, java.kill)
            deadline.start()
            try:
                output = ""
                for line in java.stdout:
                    output += line
                    if line == "half\n":
                        at_half()
                        print(file=java.stdin, flush=True)
                return output
            finally:
                deadline.cancel()
                java.kill()

    def tool(self, main: str, *words: str, login: Settings | None = None) -> str:
        """Run a tool of Kafka, by default as the first user, and return its output."""
        password = SecretFiles(self.cluster.directory).password.read_text().strip()
        file = self._file(login or self.with_password("SCRAM-SHA-512", "admin", password))
        command = [*self._java, main, "--bootstrap-server", self.cluster.kafka, "--command-config", file, *words]
        done = subprocess.run(command, input="", capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        if (done.returncode == 0) != (login is None):
            raise Failed(f"{main} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def events(self) -> str:
        command = [sys.executable, "-m", "barnabas", "events", "--data", str(self.cluster.directory)]
        return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def survives(scene: Scene, admin: Admin, user: str, settings: Callable[[], Settings], protocol: str) -> None:
    cluster, topic = scene.cluster, f"topic-{len(admin.list_topics())}"
    cluster.create_topic(topic, partitions=1)
    admin.create_acls(acls_for(user, ["read", "write"], topic=topic) + acls_for(user, "read", group=topic))
    leader = cluster.leader(topic, 0)
    try:
        output = scene.client(settings() | {"group.protocol": protocol}, topic, partial(cluster.kill, leader))
    finally:
        if leader not in cluster.alive():
            cluster.restart(leader)
    expect("half\nread all", output)
    cluster.await_isr(topic)


def is_refused(scene: Scene, settings: Callable[[], Settings], error: str, reason: str) -> None:
    expect(error, scene.client(settings(), "closed"))
    if not eventually(lambda: reason in scene.events()):
        expect(reason, scene.events())


def tools_work(scene: Scene, admin: Admin) -> None:
    acls = partial(scene.tool, "org.apache.kafka.tools.AclCommand")
    configs = partial(
        scene.tool, "org.apache.kafka.tools.ConfigCommand", "--entity-type", "users", "--entity-name", "carl"
    )
    scene.cluster.create_topic("tools", partitions=1)
    configs("--alter", "--add-config", "SCRAM-SHA-256=[iterations=8192,password=his]")
    rights = ("--allow-principal", "User:carl", "--producer", "--consumer", "--topic", "tools", "--group", "tools")
    acls("--add", *rights)
    expect("principal=User:carl, host=*, operation=WRITE", acls("--list", "--topic", "tools"))
    configs("--alter", "--add-config", "producer_byte_rate=1000000,consumer_byte_rate=2000000")
    described = configs("--describe")
    expect("SCRAM-SHA-256=iterations=8192", described)
    expect("producer_byte_rate=1000000", described)
    carl = scene.with_password("SCRAM-SHA-256", "carl", "his")
    expect("read all", scene.client(carl, "tools"))
    expect("ClusterAuthorizationException", acls("--list", login=carl))
    acls("--remove", "--force", *rights)
    expect("AuthorizationException", scene.client(carl, "tools"))
    configs("--alter", "--delete-config", "producer_byte_rate,consumer_byte_rate")
    configs("--alter", "--delete-config", "SCRAM-SHA-256")
    if "carl" in (left := f"{admin.list_users()} {admin.list_acls()} {admin.list_quotas()}"):
        raise Failed(f"the tools have not removed everything of carl: {left}")


def checks(scene: Scene, admin: Admin) -> Iterator[tuple[str, Callable[[], None]]]:
    admin.create_user("ann", PASSWORD)
    scene.cluster.create_topic("closed", partitions=1)
    issue = scene.authority.issue
    for mechanism, protocol in (("PLAIN", "classic"), ("SCRAM-SHA-256", "consumer"), ("SCRAM-SHA-512", "classic")):
        right, wrong = (partial(scene.with_password, mechanism, "ann", word) for word in (PASSWORD, "wrong"))
        yield f"{mechanism}, kill -9", partial(survives, scene, admin, "ann", right, protocol)
        refusal = ("SaslAuthenticationException", f"{mechanism}: the password is wrong")
        yield f"{mechanism}, a wrong password", partial(is_refused, scene, wrong, *refusal)
    yield "OAUTHBEARER, kill -9", partial(survives, scene, admin, "bob", partial(scene.with_token, "bob"), "consumer")
    foreign = partial(scene.with_token, "bob", aud="another")
    yield "OAUTHBEARER, a wrong audience", partial(is_refused, scene, foreign, "SaslAuthenticationException", "udience")
    valid, expired = (partial(scene.with_certificate, issue("CN=eve,O=Shop", days=days)) for days in (30, -1))
    yield "a certificate, kill -9", partial(survives, scene, admin, "CN=eve,O=Shop", valid, "classic")
    refusal = ("SslAuthenticationException", "certificate has expired")
    yield "an expired certificate", partial(is_refused, scene, expired, *refusal)
    refusal = ("TopicAuthorizationException", "User:ann at 127.0.0.1 may not DESCRIBE")
    yield "a missing ACL", partial(is_refused, scene, partial(scene.with_password, "PLAIN", "ann"), *refusal)
    yield "kafka-acls.sh and kafka-configs.sh", partial(tools_work, scene, admin)


def main() -> int:
    try:
        jars = class_path()
    except KafkaUnavailable as reason:
        print(f"skipped: {reason}")
        return 0
    failures = 0
    with tempfile.TemporaryDirectory(prefix="barnabas-java-") as folder:
        scene = Scene(Path(folder), jars)
        with scene.cluster as cluster, cluster.admin() as admin:
            for name, check in checks(scene, admin):
                try:
                    check()
                except Failed as failure:
                    failures += 1
                    print(f"FAILED {name}: {failure}", flush=True)
                else:
                    print(f"ok     {name}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
