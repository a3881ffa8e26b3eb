"""The decision on one pod: its node, and its devices there. :mod:`placer` has the steps."""

from sharing_affinity.deprecated.modules import moved_names

__getattr__ = moved_names(__name__)
