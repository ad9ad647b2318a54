"""The commands `user`, `acl` and `quota`."""
