"""Cordons a device and evicts its holders, for ``cordon``, ``drain`` and ``uncordon``."""
