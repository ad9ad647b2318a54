"""Simulated worlds for tests: several actors with a network, disks and a clock."""
