"""Cordons a device or a node, and moves or evicts its pods, for ``cordon``, ``drain`` and ``uncordon``."""
