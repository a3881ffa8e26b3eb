"""Runs scale-up planning, and writes the placeholder pods and the status of node groups."""
