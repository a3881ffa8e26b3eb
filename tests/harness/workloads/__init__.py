"""Workloads that have to end the same with kube-scheduler alone and with the operator.

Each is a function that sets up nodes, starts pods, and asserts where they land. The test and the benchmark
play it twice: with ordinary devices as the control, and with sharing affinity.
"""

import importlib
import pkgutil

from harness.workloads.stage import WORKLOADS as WORKLOADS

for _module in pkgutil.iter_modules(__path__):
    importlib.import_module(f"{__name__}.{_module.name}")
