"""Measures what optional features cost: metrics, the schema registry and security."""
