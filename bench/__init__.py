"""Benchmarks. `python -m bench` lists them, `python -m bench NAME` runs one. Each prints a comparison."""

import sys
from pathlib import Path

# The helpers of the tests: builders of objects, the kubelet's end of a driver, upstream's Go code.
sys.path.append(str(Path(__file__).parents[1] / "tests"))
