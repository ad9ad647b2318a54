"""Applies ACLs to Kafka requests. Only clusters with an authorizer import this package."""
