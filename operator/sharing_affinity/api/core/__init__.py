"""Pods, nodes, volumes, and the objects that group pods."""
