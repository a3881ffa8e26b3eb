"""Worlds: an engine with a small cluster, and the steps of a test."""
