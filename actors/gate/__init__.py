"""The gate for native messages of users, in a secure cluster."""
