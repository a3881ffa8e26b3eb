"""Nodes for waiting pods: how many are missing, and the placeholders that tell an autoscaler."""
