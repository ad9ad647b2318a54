"""The parts that several commands share: arguments, output, and the display of progress."""
