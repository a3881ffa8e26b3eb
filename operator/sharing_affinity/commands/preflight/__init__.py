"""Finds out whether a cluster can have sharing affinity, before it is installed."""
