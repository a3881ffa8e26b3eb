"""Reads a cluster with the caller's rights, and says what these rights hide."""
