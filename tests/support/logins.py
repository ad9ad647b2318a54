"""Logs in at a Kafka listener: with our own codec, and with the three client libraries."""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import socket
import ssl
import time
import uuid
from base64 import b64decode, b64encode
from contextlib import ExitStack, closing
from typing import NamedTuple

from barnabas.transport.kafka.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from barnabas.transport.kafka.messages.sasl_handshake import SaslHandshakeRequest
from support.certificates import Issued, client_context
from support.kafka_client import KafkaClient

# --- Our own codec


def over_tls(client: KafkaClient, context: ssl.SSLContext) -> KafkaClient:
    client.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # as the libraries do
    client.socket = context.wrap_socket(client.socket, server_hostname="localhost")
    return client


def scram_final(
    mechanism: str, bare: str, challenge: bytes, password: str, nonce_prefix: str = ""
) -> tuple[bytes, bytes]:
    """Return the client's final message, and the answer that it expects."""
    digest = mechanism.removeprefix("SCRAM-").replace("-", "").lower()
    given = dict(part.split("=", 1) for part in challenge.decode().split(","))
    salted = hashlib.pbkdf2_hmac(digest, password.encode(), b64decode(given["s"]), int(given["i"]))
    key, signed = hmac.digest(salted, b"Client Key", digest), f"c=biws,r={nonce_prefix}{given['r']}"
    message = f"{bare},{challenge.decode()},{signed}".encode()
    signature = hmac.digest(hashlib.new(digest, key).digest(), message, digest)
    proof = b64encode(bytes(one ^ other for one, other in zip(key, signature, strict=True)))
    answer = b64encode(hmac.digest(hmac.digest(salted, b"Server Key", digest), message, digest))
    return signed.encode() + b",p=" + proof, b"v=" + answer


def log_in(client: KafkaClient, mechanism: str, user: str, secret: str, version: int = 1) -> SaslAuthenticateResponse:
    """Return the last response. `secret` is a password or a token, and `version` is that of SaslHandshake."""

    def exchange(token: bytes) -> SaslAuthenticateResponse:
        if version:
            return client.ask(SaslAuthenticateRequest(token))
        client.send(len(token).to_bytes(4) + token)
        return SaslAuthenticateResponse(auth_bytes=client.frame())

    assert client.ask(SaslHandshakeRequest(mechanism), version).error_code == 0
    if mechanism == "PLAIN":
        return exchange(f"\0{user}\0{secret}".encode())
    if mechanism == "OAUTHBEARER":
        response = exchange(f"n,,\x01auth=Bearer {secret}\x01\x01".encode())
        assert not response.error_code, "a bad token gets a challenge first"
        return exchange(b"\x01") if response.auth_bytes == b'{"status":"invalid_token"}' else response
    bare = f"n={user.replace('=', '=3D').replace(',', '=2C')},r=abc"
    final, expected = scram_final(mechanism, bare, exchange(f"n,,{bare}".encode()).auth_bytes, secret)
    response = exchange(final)
    assert response.error_code or response.auth_bytes == expected
    return response


# --- The libraries


class Credentials(NamedTuple):
    """Without a mechanism the protocol is SSL, and otherwise SASL_SSL."""

    servers: str
    ca: str
    mechanism: str | None = None
    user: str = ""
    secret: str = ""  # a password or a token
    certificate: Issued | None = None

    @property
    def protocol(self) -> str:
        return "SASL_SSL" if self.mechanism else "SSL"


class ConfluentKafka:
    """Each library can write values to a topic, and read values as the member of a new group."""

    def __init__(self, who: Credentials) -> None:
        self.errors: list[str] = []
        self.config = {"bootstrap.servers": who.servers, "security.protocol": who.protocol, "ssl.ca.location": who.ca}
        self.config |= {"error_cb": lambda error: self.errors.append(error.str()), "log_level": 0}
        if who.certificate:
            self.config |= {"ssl.certificate.location": who.certificate[0], "ssl.key.location": who.certificate[1]}
        if who.mechanism == "OAUTHBEARER":
            self.config |= {"sasl.mechanism": who.mechanism, "oauth_cb": lambda _: (who.secret, time.time() + 3600)}
        elif who.mechanism:
            self.config |= {"sasl.mechanism": who.mechanism, "sasl.username": who.user, "sasl.password": who.secret}

    def write(self, topic, values, between=lambda: None):
        """`between` runs after each acknowledgement."""
        from confluent_kafka import Producer

        producer, results = Producer(self.config | {"enable.idempotence": True}), []
        for count, value in enumerate(values):
            producer.produce(topic, value, partition=0, on_delivery=lambda error, _: results.append(error))
            while len(results) == count:
                producer.poll(0.05)
                if refused := [error for error in self.errors if "Authentication failed" in error or "alert" in error]:
                    raise PermissionError(refused[0])
            assert results[-1] is None
            between()

    def read(self, topic, count, group=None):
        from confluent_kafka import Consumer

        options = {"group.id": group or uuid.uuid4().hex, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 20}
        consumer, values = Consumer(self.config | options), []
        try:
            consumer.subscribe([topic])
            while len(values) < count:
                values += [
                    message.value() for message in consumer.consume(count - len(values), 0.05) if not message.error()
                ]
            consumer.commit(asynchronous=False)
        finally:
            consumer.close()
        return values


def _python_config(who: Credentials, provider: object) -> dict[str, object]:
    config = {"bootstrap_servers": who.servers.split(","), "security_protocol": who.protocol}
    config["ssl_context"] = client_context(who.ca, who.certificate)
    if who.mechanism == "OAUTHBEARER":
        return config | {"sasl_mechanism": who.mechanism, "sasl_oauth_token_provider": provider}
    login = {"sasl_mechanism": who.mechanism, "sasl_plain_username": who.user, "sasl_plain_password": who.secret}
    return config | login if who.mechanism else config


class KafkaPython:
    def __init__(self, who: Credentials) -> None:
        from kafka.net.sasl.oauth import AbstractTokenProvider

        class Provider(AbstractTokenProvider):
            def token(self):
                return who.secret

        self.config = _python_config(who, Provider())

    def write(self, topic, values, between=lambda: None):
        from kafka import KafkaProducer

        def closed_client(**config):
            """kafka-python does not close it if the constructor of the producer fails."""
            return stack.enter_context(closing(KafkaProducer.DEFAULT_CONFIG["kafka_client"](**config)))

        with ExitStack() as stack:
            producer = KafkaProducer(acks="all", kafka_client=closed_client, **self.config)
            stack.callback(producer.close)
            for value in values:
                producer.send(topic, value, partition=0).get(30)
                between()

    def read(self, topic, count, group=None):
        from kafka import KafkaConsumer
        from kafka.errors import KafkaConnectionError

        options = {"group_id": group or uuid.uuid4().hex, "auto_offset_reset": "earliest", "fetch_max_wait_ms": 20}
        consumer, values, refusals = KafkaConsumer(topic, **options, **self.config), [], 0
        try:
            while len(values) < count:
                try:
                    polled = consumer.poll(30_000, count - len(values))
                except KafkaConnectionError:  # kafka-python 3.0 gives up when it chooses a dead broker twice in a row
                    if (refusals := refusals + 1) > 5:
                        raise
                    continue
                values += [record.value for records in polled.values() for record in records]
            consumer.commit()
        finally:
            consumer.close()
        return values


def _run_aiokafka(work):
    """aiokafka does not always wait until the broker has confirmed the end of TLS, and the socket would stay open."""

    async def run():
        loop, transports = asyncio.get_running_loop(), []
        connect = loop.create_connection

        async def noted(*arguments, **options):
            transport, protocol = await connect(*arguments, **options)
            transports.append(transport._ssl_protocol._transport if options.get("ssl") else transport)
            return transport, protocol

        loop.create_connection = noted
        try:
            return await work
        finally:
            for transport in transports:
                if not transport.is_closing():
                    transport.abort()

    return asyncio.run(run())


class AioKafka:
    def __init__(self, who: Credentials) -> None:
        from aiokafka.abc import AbstractTokenProvider

        class Provider(AbstractTokenProvider):
            async def token(self):
                return who.secret

        self.config = _python_config(who, Provider())

    def write(self, topic, values, between=lambda: None):
        from aiokafka import AIOKafkaProducer

        async def run():
            producer = AIOKafkaProducer(enable_idempotence=True, **self.config)
            try:
                await producer.start()
                for value in values:
                    await producer.send_and_wait(topic, value, partition=0)
                    between()
            finally:
                await producer.stop()

        _run_aiokafka(run())

    def read(self, topic, count, group=None):
        from aiokafka import AIOKafkaConsumer

        async def run():
            options = {"group_id": group or uuid.uuid4().hex, "auto_offset_reset": "earliest", "fetch_max_wait_ms": 20}
            async with AIOKafkaConsumer(topic, **options, **self.config) as consumer:
                values = [(await consumer.getone()).value for _ in range(count)]
                await consumer.commit()
            return values

        return _run_aiokafka(run())


LIBRARIES = {"confluent-kafka": ConfluentKafka, "aiokafka": AioKafka, "kafka-python": KafkaPython}


# --- The libraries with given settings


def settings(library, servers, ca=None, login=None, certificate=None):
    """Return the settings for a broker without `client_config`. `login` is a mechanism, a user and a password."""
    protocol = ("SASL_" if login else "") + ("SSL" if ca else "PLAINTEXT")
    if library == "confluent-kafka":
        config = {"bootstrap.servers": servers, "security.protocol": protocol} | ({"ssl.ca.location": ca} if ca else {})
        config |= zip(("ssl.certificate.location", "ssl.key.location"), certificate or (), strict=False)
        return config | dict(zip(("sasl.mechanism", "sasl.username", "sasl.password"), login or (), strict=False))
    config = {"bootstrap_servers": servers, "security_protocol": protocol}
    config |= zip(("sasl_mechanism", "sasl_plain_username", "sasl_plain_password"), login or (), strict=False)
    return config | ({"ssl_context": client_context(ca, certificate)} if ca else {})


def round_trip(library, config, topic=None):
    """Write a record and read it in a group. Without `topic`, the library's admin client creates one."""
    client = object.__new__(LIBRARIES[library])
    client.config, client.errors = config, []
    if library == "confluent-kafka":
        client.config = config | {"error_cb": lambda error: client.errors.append(error.str()), "log_level": 0}
    if topic is None:
        _create_topic(library, config, topic := uuid.uuid4().hex)
    client.write(topic, [b"book"])
    assert client.read(topic, 1, group=topic) == [b"book"]


def _create_topic(library, config, name):
    if library == "confluent-kafka":
        from confluent_kafka.admin import AdminClient, NewTopic

        admin = AdminClient(config)
        admin.create_topics([NewTopic(name, 1)], request_timeout=20)[name].result()
    elif library == "kafka-python":
        from kafka import KafkaAdminClient

        admin = KafkaAdminClient(**config)
        try:
            admin.create_topics({name: {"num_partitions": 1, "replication_factor": 1}})
        finally:
            admin.close()
    else:
        _run_aiokafka(_create_with_aiokafka(config, name))


async def _create_with_aiokafka(config, name):
    from aiokafka.admin import AIOKafkaAdminClient, NewTopic

    admin = AIOKafkaAdminClient(**config)
    try:
        await admin.start()
        assert (await admin.create_topics([NewTopic(name, 1, 1)])).topic_errors[0][1] == 0
    finally:
        await admin.close()
