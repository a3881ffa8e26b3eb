"""Whose turn it is: pending pods, extractions, and the nodes that a pod has to avoid for a while."""
