"""The writes for people: Events, conditions, views and metrics. No decision depends on them."""

from sharing_affinity.deprecated.modules import moved_names

__getattr__ = moved_names(__name__)
