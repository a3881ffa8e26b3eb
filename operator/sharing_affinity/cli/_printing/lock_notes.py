"""Words the lines below a table of ``locks``: why devices take no pods, and which holders need attention."""

from collections import Counter
from collections.abc import Iterator, Sequence

from sharing_affinity.affinity.locks import several
from sharing_affinity.api.keys import some
from sharing_affinity.api.shell_words import word
from sharing_affinity.checks import named_holders, unusable_devices
from sharing_affinity.cli._printing import plans
from sharing_affinity.commands.explain import stuck_holders
from sharing_affinity.commands.lock_view import Row
from sharing_affinity.engine import DeviceState, PoolLocks
from sharing_affinity.engine.reports.lock_table import CORDONED
from sharing_affinity.engine.types import WITHDRAWN
from sharing_affinity.simulator import mixing


def lines(pools: Sequence[PoolLocks], rows: Sequence[Row], *, wide: bool) -> Iterator[str]:
    for driver, key, label in sorted({(pool.driver, *pair) for pool in pools for pair in pool.label_keys}):
        yield f"key {key} of driver {driver} is the pod label {label}"
    if withdrawn := sum(row.lock.reason == WITHDRAWN for row in rows):
        yield f"{withdrawn} device(s) are in use, but no longer published; their claims keep them"
    if left_out := sum(not row.lock.offered for row in rows):
        yield f"{left_out} device(s) are not counted, because no DeviceClass offers them to ordinary claims"
    for key, count in sorted(Counter(key for row in rows for key in several(row.lock.keys)).items()):
        yield f"{count} device(s) have several values of key {key}, and take no other workload"
    for row in rows:
        yield from _of_device(row, wide)
    for pool in pools:
        name = f"pool {pool.driver}/{pool.pool}"
        if down := sum(device.node_down for device in pool.devices):
            whose = f"node {pool.node} is" if pool.node else "their nodes are"
            yield f"{name}: {down} device(s) take no pods, because {whose} down"
        if not pool.status:
            yield f"{name} is not usable ({pool.reason}): {pool.message}"
    if wide:
        yield from mixing.lines(pools)
    elif any(row.lock.mixed for row in rows):
        yield "For the pods of mixed devices, add `-o wide`."
    yield from _unstarted(rows, wide)
    yield from _stuck(rows, wide)


def _name(row: Row) -> str:
    return f"device {'/'.join(row.use.id)}"


def _of_device(row: Row, wide: bool) -> Iterator[str]:
    device = row.lock
    unlocked = device.state is DeviceState.UNRECONSTRUCTABLE
    has_other_line = device.reason in (WITHDRAWN, CORDONED) or several(device.keys)
    if device.reason and not has_other_line and (row.pool.locks.status or unlocked):
        holders = f" ({named_holders.by_keys(device)})" if unlocked else ""
        yield f"{_name(row)}: {device.reason}{holders}"
    if row.use.taints:
        yield f"{_name(row)}: {unusable_devices.describe(row.fields['unusable'], wide=wide)}"
    if device.closed_for:
        yield f"{_name(row)}: closed for pod {'/'.join(device.closed_for)}"
    for one in row.fields.get("reservations", ()):
        if one["for"]["kind"] != "Pod":
            yield f"{_name(row)}: reserved: {one['reason']}"


def _unstarted(rows: Sequence[Row], wide: bool) -> Iterator[str]:
    example = ""
    for row in rows:
        holders = row.fields["holders"]
        if found := [holder["neverStarted"] for holder in holders if "neverStarted" in holder]:
            pods = sorted({plans.pod_name(pod) for of_holder in found for pod in of_holder})
            listed = ", ".join(pods) if wide else some(pods)
            yield f"{_name(row)}: {len(found)} of {len(holders)} holder(s) never started: pod {listed}"
            example = example or pods[0]
    if example:
        yield f"These holders keep their locks. For the reason run `explain pod {word(example)}`."


def _stuck(rows: Sequence[Row], wide: bool) -> Iterator[str]:
    is_any = False
    for row in rows:
        holders = row.fields["holders"]
        if found := [holder["stuck"] for holder in holders if "stuck" in holder]:
            entries = [entry for of_holder in found for entry in of_holder]
            listed = named_holders.listing(entries, None) if wide else named_holders.listing(entries)
            yield f"{_name(row)}: {len(found)} of {len(holders)} holder(s) do not end: {listed}"
            is_any = True
    if is_any:
        yield f"These holders keep their locks: {stuck_holders.ADVICE}."
