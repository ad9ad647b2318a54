"""Starts, supervises, restarts and stops the nodes of a cluster."""
