"""Derives reports from the cluster state, for users and for admission policies."""
