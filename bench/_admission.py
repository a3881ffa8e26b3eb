"""The time that the API server spends in admission policies for one pod, from its own metrics.

The metrics count wall-clock time, so on a busy machine their sums are mostly waits for a core. But policies
wait for nothing else, and a wait can only add time. So pods come one by one, with a reading after each, and
the lower quartile counts: that of each plugin and operation, which takes about a millisecond.
"""

import re
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from itertools import pairwise

from sharing_affinity.kube.client import Client

_SUMS = re.compile(
    rb"^apiserver_admission_controller_admission_duration_seconds_sum"
    rb'{name="(Mutating|Validating)AdmissionPolicy",operation="(CREATE|UPDATE)".*} (\S+)$',
    re.MULTILINE,
)


async def policy_times(admin: Client, pods: Iterable[Callable[[], Awaitable[None]]]) -> dict[str, float]:
    """Return the milliseconds for a pod. Each of ``pods`` makes one, and waits until it is bound."""
    readings = [await _read(admin)]
    for place in pods:
        await place()
        readings.append(await _read(admin))
    parts = {
        part: sorted(after[part] - before[part] for before, after in pairwise(readings))[len(readings) // 4]
        for part in sorted(readings[-1])
    }
    if not parts:
        raise RuntimeError("the API server has no metrics of admission policies")
    return {"policies ms": sum(parts.values()) / 1e6} | {part: time / 1e6 for part, time in parts.items()}


async def _read(admin: Client) -> Counter[str]:
    """Return the nanoseconds so far, by plugin and operation."""
    sums: Counter[str] = Counter()
    for plugin, operation, seconds in _SUMS.findall(await admin.request("GET", "/metrics", decoder=bytes)):
        sums[f"{plugin.decode()} {operation.decode()}".lower()] += round(float(seconds) * 1e9)
    return sums
