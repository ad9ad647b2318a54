"""The shared parts of all coordinators: an actor keeps its state in a partition, and answers after the commit."""
