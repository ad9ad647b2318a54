"""Compacts a log, so that it keeps the last record of each key."""
