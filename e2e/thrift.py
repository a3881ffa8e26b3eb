"""Settings that save CPU time when tests share the cores. They would distort a measurement.

`e2e.fixtures` turns them on for all cluster tests except those with the marker `measures`.
"""

import os
import time

VARIABLE = "E2E_THRIFTY"
#: Idle threads of Go look for work, and small heaps are collected often.
GO = {"GOMAXPROCS": "1", "GOGC": "300", "GOMEMLIMIT": "768MiB"}
PROGRAMS = ("etcd", "apiserver", "controller-manager", "scheduler", "kubectl")
SHORTEST_PAUSE, LONGEST_PAUSE = 0.05, 0.25


def wanted() -> bool:
    return os.environ.get(VARIABLE) == "1"


def environment(component: str) -> dict[str, str]:
    """Return further variables for a component of a cluster, or for kubectl."""
    return GO if wanted() and component in PROGRAMS else {}


def pause(first: float, last: float) -> None:
    """Sleep between two attempts of a wait. The arguments are the times at which attempts began.

    A request costs 5 ms of CPU time, and a command much more. So a thrifty pause grows with the time waited,
    and lasts as long as an expensive attempt, up to a second.
    """
    now = time.monotonic()
    thrifty = max(min((now - first) / 5, LONGEST_PAUSE), min(now - last, 1)) if wanted() else 0
    time.sleep(max(SHORTEST_PAUSE, thrifty))
