"""Backups of a running cluster. `copier` explains how one is made, and `place` how it is stored."""
