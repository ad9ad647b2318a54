"""What all coordinators share: an actor keeps its state in a partition, and answers after the commit."""
