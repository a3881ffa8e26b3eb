"""The logic of each command. The package :mod:`cli` parses the flags and prints the results."""
