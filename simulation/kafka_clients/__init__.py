"""Models of Kafka's clients. They send bytes to the real listener of simulated brokers.

A model takes the commands of the native client that it replaces, and reports to the same callbacks. So the workloads
and checkers treat both alike. A model gives up where the real client would, and this ends the run (K2).

    client.py       connections, logins, timeouts and metadata, for all models
    libraries.py    the differences between librdkafka and the Java client
    producer.py, transactional_producer.py, consumer.py, and member.py with classic_member.py and heartbeat_member.py
    selection.py    which clients of a run are models
"""
