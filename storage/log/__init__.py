"""The log of a partition: segments, reads, recovery, and the state of its producers and leader epochs."""
