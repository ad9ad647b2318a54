"""A node gives a monitoring system metrics, health checks, and log lines in JSON."""
