"""Tells the library of a Kafka client from its first request."""

_BY_SOFTWARE = {"confluent-kafka": "confluent-kafka", "librdkafka": "librdkafka", "apache-kafka-java": "java"}


def library_of(software: str, version: int, client_id: str) -> str:
    """Return the library of a connection that has sent this software name (KIP-511) in this version of ApiVersions.

    The result is "confluent-kafka", "librdkafka", "aiokafka", "kafka-python", "java", the name that another library
    gives itself, or "". aiokafka gives no name, but asks with version 0. So do old releases of kafka-python, which pass
    for aiokafka if they have a client id of their own.
    """
    if software:
        return next((library for start, library in _BY_SOFTWARE.items() if software.startswith(start)), software[:100])
    if client_id.startswith("kafka-python"):
        return "kafka-python"
    return "aiokafka" if version == 0 else ""
