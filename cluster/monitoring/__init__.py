"""What a node tells a monitoring system: metrics, health checks, and log lines in JSON."""
