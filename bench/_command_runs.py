"""Measures one run of a command in a process of its own, which prints to a terminal of 80 columns."""

import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from bench._runs import code_of

# A child's ru_maxrss starts at the memory of its parent, so the child reads its own peak.
PROGRAM = """
import pathlib, sys, time
from sharing_affinity.cli import main
sys.stdout.isatty = lambda: True
code = main()
peak = pathlib.Path("/proc/self/status").read_text().split("VmHWM:")[1].split()[0]
print("measured", code, time.process_time(), int(peak) / 1024)
"""


class Cost(NamedTuple):
    seconds: float
    mebibytes: float


def measure(argv: Sequence[str], expected: str, other: Path | None = None) -> Cost:
    """Run a command of this or an ``other`` checkout. ``expected`` shows that it has seen its input."""
    command = [*code_of(other), sys.executable, "-c", PROGRAM, *argv]
    done = subprocess.run(command, env=os.environ | {"COLUMNS": "80"}, capture_output=True, text=True)
    words = done.stdout.split()
    if words[-4:-2] not in (["measured", "0"], ["measured", "1"]) or expected not in " ".join(words):
        raise SystemExit(f'{argv[0]} does not say "{expected}":\n{done.stdout[-4000:]}{done.stderr}')
    return Cost(float(words[-2]), float(words[-1]))
