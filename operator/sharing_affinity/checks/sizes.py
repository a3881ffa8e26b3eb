"""Finds the workloads and claims that are above a size limit of the operator."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from sharing_affinity.api import Claim, Pod
from sharing_affinity.api.apps.controllers import Ref
from sharing_affinity.api.findings import Cause
from sharing_affinity.api.limits import excess
from sharing_affinity.checks.claims import CHECK, is_checked
from sharing_affinity.checks.findings import WARNING, WRONG, CheckResult, title
from sharing_affinity.checks.snapshot import Snapshot, claims_of, classes_of

CODE: Final = "AboveSizeLimit"


def exceeded(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Name each workload once. A claim or template is named by itself only if no pod uses it.

    It is wrong if a workload could not replace a pod that has a device.
    """
    named: set[Ref] = set()
    holding = {ref for ref, pod in snapshot.pods if ref.kind != "Pod" and _has_device(snapshot, pod)}
    for ref, pod in snapshot.pods:
        named.update(claims_of(pod))
        if ref not in named and (found := _finding(snapshot, ref, pod, _claims(snapshot, pod))):
            named.add(ref)
            yield replace(found, verdict=WRONG) if ref in holding else found
    for ref, claim in snapshot.claims.items():
        if ref not in named and not claim.owner_pod and (found := _finding(snapshot, ref, None, [claim])):
            yield found


def _has_device(snapshot: Snapshot, pod: Pod) -> bool:
    claims = (snapshot.claims.get(Ref("ResourceClaim", pod.key[0], entry.claim)) for entry in pod.claims)
    results = (
        result for claim in claims if claim and claim.allocation for result in claim.allocation.results
    )
    return any(result.driver in snapshot.drivers for result in results)


def _claims(snapshot: Snapshot, pod: Pod) -> list[Claim]:
    """List the claims that the next pod would have. A generated claim stands for a missing template."""
    found = (
        snapshot.claims.get(source) or snapshot.claims.get(Ref("ResourceClaim", pod.key[0], entry.claim))
        for entry, source in zip(pod.claims, claims_of(pod), strict=True)
    )
    return list(filter(None, found))


def _finding(snapshot: Snapshot, ref: Ref, pod: Pod | None, claims: Sequence[Claim]) -> CheckResult | None:
    above, classes = excess(pod, claims), (name for claim in claims for name in classes_of(claim).values())
    if above is None or not is_checked(snapshot, classes):
        return None
    found = f"{title(ref)}: {above}. Running pods keep their devices, but a new claim gets no shared device"
    return CheckResult(CHECK, WARNING, found, Cause.ABOVE_LIMIT.advice, ref)
