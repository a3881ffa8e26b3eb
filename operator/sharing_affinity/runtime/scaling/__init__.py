"""Runs the plans for missing nodes, and writes the placeholders and status of node groups."""
