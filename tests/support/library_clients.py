"""Uses the admin client, the producer and the consumer of a Kafka library with nothing but the given settings."""

import asyncio
import uuid

from support.logins import LIBRARIES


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
        asyncio.run(_create_with_aiokafka(config, name))


async def _create_with_aiokafka(config, name):
    from aiokafka.admin import AIOKafkaAdminClient, NewTopic

    admin = AIOKafkaAdminClient(**config)
    try:
        await admin.start()
        assert (await admin.create_topics([NewTopic(name, 1, 1)])).topic_errors[0][1] == 0
    finally:
        await admin.close()
