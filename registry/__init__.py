"""The schema registry: Confluent's REST API over the topic `_schemas`. Its libraries are the extra `registry`."""
