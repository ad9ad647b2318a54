"""The doctor: finds risky behaviour of Kafka clients in the request log. `report.examine` applies the `rules`."""
