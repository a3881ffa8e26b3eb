"""The promises of an adoption. Each judges a state at rest, and counts from pods and claims alone.

1. No replacement waits that kube-scheduler alone would have placed. The administrator applies no file in
   which `preflight` finds something wrong, so no workload is excused.
2. If `preflight` said that the pods fit, the history ends with no mixed device and all replicas. But no move
   takes a workload's second node, so devices may stay mixed if the tiers do not fit with two nodes each.
3. Each reported number of mixed devices equals the count of `mixed`.
4. During `rebalance`, a Deployment keeps all replicas available, and a StatefulSet all but one. A pod is
   evicted before its replacement runs only if its device is mixed. `safe_moves.judge` has further promises.
5. A run leaves no released pod and nothing to move, and no mixed device if its dry run said so. But a new
   leader may give a replacement another device than planned. The run then has to report that.
"""

from collections import Counter, defaultdict
from math import ceil, inf

from harness.real_controllers.adoption.situations import LABEL, UNLABELLED
from harness.real_controllers.progress import is_available, refusal_of
from harness.real_controllers.record import (
    Record,
    app_of,
    devices_of,
    ends,
    is_of_job,
    name_of,
    node_of,
    owner_of,
    uid_of,
)
from harness.real_controllers.safe_moves.judge import Span, breaches


class BrokenPromiseError(Exception):
    """Ends one history."""


def holders(record: Record, version: float = inf) -> dict[str, list[dict]]:
    """Return the pods on each POOL/DEVICE."""
    pods, found = {uid_of(pod): pod for pod in record.before("Pod", version)}, defaultdict(list)
    for claim in record.before("ResourceClaim", version):
        for _, pool, device in devices_of(claim) if owner_of(claim) in pods else ():
            found[f"{pool}/{device}"].append(pods[owner_of(claim)])
    return found


def tier_of(pod: dict) -> str:
    return pod["metadata"]["labels"].get(LABEL, UNLABELLED)


def tiers(record: Record) -> dict[str, list[str]]:
    return {device: sorted(map(tier_of, pods)) for device, pods in sorted(holders(record).items())}


def mixed(record: Record) -> set[str]:
    return {device for device, values in tiers(record).items() if len(set(values)) > 1}


def devices_with_two_nodes(record: Record, slots: int) -> int:
    """Return how many devices the tiers need, if each with a workload of several replicas has two."""
    by_tier = defaultdict(list)
    for pod in (pod for pods in holders(record).values() for pod in pods):
        by_tier[tier_of(pod)].append(pod)
    needed = 0
    for pods in by_tier.values():
        replicas = Counter(app_of(pod) for pod in pods if not is_of_job(pod))
        needed += max(ceil(len(pods) / slots), min(max(replicas.values(), default=1), 2))
    return needed


def used_shares(record: Record) -> int:
    return sum(len(devices_of(claim)) for claim in record.before("ResourceClaim"))


def no_replacement_waits(record: Record, shares: int) -> None:
    """kube-scheduler needs only a free share: all pods fit on all nodes, and a cordon leaves room."""
    free = shares - used_shares(record)
    for pod in record.before("Pod"):
        if free and not node_of(pod) and not ends(pod):
            raise BrokenPromiseError(f"{name_of(pod)} waits beside {free} free shares: {refusal_of(pod)}")


def pods_are_apart(record: Record) -> None:
    if devices := mixed(record):
        raise BrokenPromiseError(f"preflight said that the pods fit, but {sorted(devices)} stay mixed")


def reports_are_true(record: Record, **reported: int | None) -> None:
    if set(reported.values()) != {counted := len(mixed(record))}:
        raise BrokenPromiseError(f"{counted} devices are mixed, but the reports are {reported}")


def released(record: Record) -> list[dict]:
    return [pod for pod in record.before("Pod") if "sharingaffinity.dev/moving" in pod["metadata"]["labels"]]


def outside_largest_tier(record: Record) -> int:
    """Return the fewest moves that could separate all devices."""
    return sum(len(values) - max(Counter(values).values()) for values in tiers(record).values())


def replicas_stay_available(record: Record, app: str, least: int, since: int) -> None:
    for version in (change.version for change in record.changes("Pod") if change.version > since):
        if (count := sum(map(is_available, record.pods(app, version + 1)))) < least:
            raise BrokenPromiseError(f"{app} has {count} available replicas at {version}, and needs {least}")


def moves_are_safe(span: Span) -> None:
    if found := breaches(span):
        raise BrokenPromiseError("; ".join(found))
    for version, victim in span.evicted_first():
        devices = (
            pods for pods in holders(span.record, version).values() if uid_of(victim) in map(uid_of, pods)
        )
        if all(len(set(map(tier_of, pods))) == 1 for pods in devices):
            raise BrokenPromiseError(f"{name_of(victim)} was evicted from a device that was not mixed")


def dry_run_was_right(record: Record, foreseen: dict, done: dict, *, has_new_leader: bool) -> None:
    if has_new_leader and any("other devices than planned" in one["reason"] for one in done["failed"]):
        return
    if not foreseen["mixedDevices"]["after"] and mixed(record):
        raise BrokenPromiseError(f"the dry run said that no device stays mixed, but: {done}")


def run_is_finished(record: Record, done: dict, again: dict) -> None:
    if pods := released(record):
        raise BrokenPromiseError(f"{name_of(pods[0])} is still released")
    if again["moves"] and not done["failed"]:
        raise BrokenPromiseError(f"a second run would move {again['moves']}")
