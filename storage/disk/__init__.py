"""The disk of a node: one interface, with a real disk and a simulated one.

Programs written for releases 0.1.0 and 0.2.0 import the errors of a disk from here.
"""

from .interface import DiskFull, OutOfDescriptors, StorageError

__all__ = ["DiskFull", "OutOfDescriptors", "StorageError"]
