"""Sharing affinity (KEP-5981) for stock Kubernetes."""

__version__ = "0.7.0"
