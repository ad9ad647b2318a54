"""The data directory of a cluster: its layout and format, its event files, and the record of its processes."""
