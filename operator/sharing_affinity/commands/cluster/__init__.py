"""Reads a cluster with the caller's permissions, and reports the kinds that the caller may not read."""
