"""Matches topic names against the regular expressions that members subscribe to."""
