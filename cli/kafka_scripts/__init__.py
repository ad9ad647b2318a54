"""Two of Kafka's scripts, for the health checks and start scripts of containers. Only the image installs them.

They speak Kafka's protocol, and have the options, the output and the exit codes of the originals.
"""
