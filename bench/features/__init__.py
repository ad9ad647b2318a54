"""Keeps the earlier paths of three modules of `bench`."""
