"""The work of each command. :mod:`cli` has the flags, and prints the result."""
