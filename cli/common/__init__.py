"""What several commands share: arguments, output, and the display of progress."""
