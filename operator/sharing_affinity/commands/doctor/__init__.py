"""Finds out whether sharing affinity works in a cluster."""
