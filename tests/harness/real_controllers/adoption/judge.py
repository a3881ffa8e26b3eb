"""The promises of an adoption. Each judges a state at rest, and counts from pods and claims alone.

1. No replacement waits that kube-scheduler alone would have placed. The administrator applies no file in
   which `preflight` finds something wrong, so no workload is excused.
2. If `preflight` said that the pods fit, the history ends with no mixed device and all replicas.
3. Each reported number of mixed devices equals the count of `mixed`.
"""

from collections import defaultdict

from harness.real_controllers.adoption.situations import LABEL, UNLABELLED
from harness.real_controllers.progress import refusal_of
from harness.real_controllers.record import Record, devices_of, ends, name_of, node_of, owner_of, uid_of


class BrokenPromiseError(Exception):
    """Ends one history."""


def holders(record: Record) -> dict[str, list[dict]]:
    """Return the pods on each POOL/DEVICE."""
    pods, found = {uid_of(pod): pod for pod in record.before("Pod")}, defaultdict(list)
    for claim in record.before("ResourceClaim"):
        for _, pool, device in devices_of(claim) if owner_of(claim) in pods else ():
            found[f"{pool}/{device}"].append(pods[owner_of(claim)])
    return found


def tier_of(pod: dict) -> str:
    return pod["metadata"]["labels"].get(LABEL, UNLABELLED)


def tiers(record: Record) -> dict[str, list[str]]:
    return {device: sorted(map(tier_of, pods)) for device, pods in sorted(holders(record).items())}


def mixed(record: Record) -> set[str]:
    return {device for device, values in tiers(record).items() if len(set(values)) > 1}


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
