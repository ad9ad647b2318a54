"""Writes a topic into a file of JSON lines, and loads such a file. docs/reference/dump-format.md has the format."""
