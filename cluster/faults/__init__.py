"""Injects faults into a running cluster: into processes, disks, clocks, links and Kafka requests."""
