"""Puts old bugs back into the running code, to show that the simulator finds them."""
