"""The work of each command, as data. :mod:`cli` has the flags, and prints."""
