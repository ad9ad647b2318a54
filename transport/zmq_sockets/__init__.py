"""The ZeroMQ sockets of nodes and clients: their options, routes and budgets, and the detection of dead peers."""
