"""Turns the variables and volumes of a container that was written for Kafka's images into a node of a cluster."""
