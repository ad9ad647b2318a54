"""Kafka's record batches: their header, their records, and fast ways to scan them."""
