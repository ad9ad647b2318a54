"""`simulate` and its modes. `command` has the options."""
