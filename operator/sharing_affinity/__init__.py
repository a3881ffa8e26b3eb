"""Sharing affinity (KEP-5981) for stock Kubernetes."""

import sys

from sharing_affinity.deprecated.modules import MovedModules

__version__ = "0.7.0"

sys.meta_path.append(MovedModules())
