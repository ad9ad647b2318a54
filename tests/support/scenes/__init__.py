"""Scenes for tests: one actor or client, whose peers the test plays."""
