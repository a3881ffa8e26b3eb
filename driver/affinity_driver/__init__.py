"""A library to build DRA drivers with sharing affinity on, and two example drivers that simulate devices.

A driver implements ``profiles.base.Profile``: see docs/tasks/python-driver.md.
"""

from . import deprecated  # noqa: F401 - keeps old module paths importable
