"""The writes for people: Events, conditions, views and metrics. No decision depends on them."""

from sharing_affinity.deprecated.names import NAMES as _OLD_NAMES

_OLD_NAMES.serve(__name__)
