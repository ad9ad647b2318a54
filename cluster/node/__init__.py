"""Builds one node from its actors, and runs it in a process or a thread."""
