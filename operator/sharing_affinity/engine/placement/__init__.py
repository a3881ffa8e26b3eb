"""The decision on one pod: its node, and its devices there. :mod:`placer` has the steps."""
