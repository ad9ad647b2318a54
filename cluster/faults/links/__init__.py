"""A proxy between the nodes, which can cut, delay and reset their connections."""
