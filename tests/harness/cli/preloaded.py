"""The state in which `forks` starts processes: the product is imported, and CEL's parser is built."""

import gc
import importlib
import pkgutil

import sharing_affinity
from kubernetes_cel.grammar import kubernetes_parser

for module in pkgutil.walk_packages(sharing_affinity.__path__, "sharing_affinity."):
    if module.name != "sharing_affinity.__main__":
        importlib.import_module(module.name)
kubernetes_parser()
gc.freeze()  # a collection in a fork would copy every page
