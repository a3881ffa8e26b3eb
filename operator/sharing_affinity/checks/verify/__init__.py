"""Tries a driver on a cluster, with real pods."""
