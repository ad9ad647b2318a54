"""The command `chaos`: single faults, scenarios, and the verdict about a run."""
