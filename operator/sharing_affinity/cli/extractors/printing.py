"""Prints planned changes of extractors as text or JSON. The output has names and keys of claims."""

from collections.abc import Iterable, Sequence
from typing import Any

from sharing_affinity.affinity.locks import Occupancy
from sharing_affinity.api import Extractor, keys
from sharing_affinity.api.extractors import PRECEDENCE
from sharing_affinity.api.sharing.custom_objects import SHARE_WITHIN
from sharing_affinity.commands.extractors.impact import DeviceChange, PoolChange, StrandedClaim
from sharing_affinity.commands.extractors.pools import LivePool
from sharing_affinity.process import tables

REMEDY = """\
Do one of these:
- let these claims end, then run this again (apply --wait TIME waits for them)
- if a new apiVersion has moved a field, read both places with an expression
- add --force; the devices then accept no new claim until these claims have ended"""


def show(changes: Iterable[PoolChange], stranded: Sequence[StrandedClaim]) -> None:
    """Print a plan."""
    rows = []
    for change in changes:
        for device in change.devices:
            now, then = lock(device.before, change.before), lock(device.after, change.after)
            count = str(len(device.before.holds))
            rows.append((change.pool, device.device, now, "unchanged" if now == then else then, count))
    tables.show("", ("POOL", "DEVICE", "NOW", "THEN", "HOLDERS"), rows)
    for change in changes:
        print(f"pool {change.pool}: {difference(change)}")
        print("".join(_problems(change)), end="")
        for device in change.devices:
            if device.after.spans_namespaces:
                print(
                    f"  device {device.device}: its pods stay; no other workload until one namespace is left"
                )
            elif several := ", ".join(device.after.several):
                print(
                    f"  device {device.device}: its pods stay; no other workload until one {several} is left"
                )
    if any(change.breaks for change in changes):
        print(f"\n{REMEDY}")
    if stranded:
        print("\nPending claims that would have no key:")
        for claim in stranded:
            print(f"  {claim.namespace}/{claim.claim}, request {claim.request}: {claim.problem}")


def explain(change: PoolChange, pool: LivePool) -> None:
    """Print why a change is not rolled out on a pool."""
    if not pool.metadata and pool.declared is None:
        print(
            f"pool {change.pool}: skipped: the pool has no sharing affinity; create a SharingAffinityDriver, "
            "or run the driver with sharing affinity"
        )
    elif change.breaks:
        print(f"pool {change.pool}: skipped: devices in use would take no new claims: {difference(change)}")
        print("".join(_problems(change)) + REMEDY)
    else:
        print(f"pool {change.pool}: skipped: in use")


def _problems(change: PoolChange) -> Iterable[str]:
    if not change.breaks:
        return
    for device in change.devices:
        if device.breaks:
            yield f"  device {device.device}: {device.after.doubt}\n"
            for hold in device.after.holds:
                says = hold.doubt or keys.render(hold.keys or ())
                yield f"    {hold.namespace}/{hold.claim}, request {hold.request}: {says}\n"


def difference(change: PoolChange) -> str:
    """Which keys a change adds, changes and removes."""
    old = {extractor.name: extractor.as_json() for extractor in change.before}
    new = {extractor.name: extractor.as_json() for extractor in change.after}
    parts = [
        ("adds", new.keys() - old.keys()),
        ("changes", {name for name in old.keys() & new.keys() if old[name] != new[name]}),
        ("removes", old.keys() - new.keys()),
    ]
    told = [f"{verb} {', '.join(sorted(names))}" for verb, names in parts if names]
    was_last, is_last = (any(e.last_only for e in side) for side in (change.before, change.after))
    if was_last != is_last:
        told.append(f"{'sets' if is_last else 'removes'} {PRECEDENCE}")
    if not change.same_scope:
        told.append(f"{'sets' if change.by_namespace[1] else 'removes'} {SHARE_WITHIN}")
    return "; ".join(told) or "no change"


def state(device: Occupancy, extractors: Sequence[Extractor]) -> str:
    """The device's state; a pool without extractors is not managed by the operator."""
    return device.state.value if extractors or device.doubt or device.keys else "Unmanaged"


def lock(device: Occupancy, extractors: Sequence[Extractor]) -> str:
    """State and keys of a device."""
    return f"{state(device, extractors)} {keys.render(device.keys)}".strip()


def as_json(change: PoolChange) -> dict[str, Any]:
    """One pool; `docs/schemas/extractors.schema.json` has the fields."""
    return {
        "pool": change.pool,
        "before": [extractor.name for extractor in change.before],
        "after": [extractor.name for extractor in change.after],
        "changes": not (change.same and change.same_scope),
        "breaks": change.breaks,
        "devices": [_device(device, change) for device in change.devices],
    }


def _device(device: DeviceChange, change: PoolChange) -> dict[str, Any]:
    holders = [
        {
            "namespace": after.namespace,
            "claim": after.claim,
            "request": after.request,
            "before": None if before.keys is None else dict(before.keys),
            "after": None if after.keys is None else dict(after.keys),
            "problem": after.doubt,
        }
        for before, after in zip(device.before.holds, device.after.holds, strict=True)
    ]
    sides = {
        name: {"state": state(side, extractors), "lock": dict(side.keys), "problem": side.doubt}
        for name, side, extractors in (
            ("before", device.before, change.before), ("after", device.after, change.after),
        )
    }  # fmt: skip
    return {"device": device.device, **sides, "breaks": device.breaks, "holders": holders}
