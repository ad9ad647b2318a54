"""The command `controller`: the voters of the metadata, and the recovery after the loss of their majority."""
