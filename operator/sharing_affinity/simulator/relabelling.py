"""Finds the rollouts that change the label of a key while old and new pods name one claim.

kube-scheduler adds a pod to an allocated claim, whatever its labels are. The end of a simulation does not
show this for every workload, because there a claim is deallocated at once with its last pod. In a cluster,
the next pod can come first, even with the strategy Recreate.
"""

from collections.abc import Iterable, Iterator

from sharing_affinity.api import Pod, parse_claim
from sharing_affinity.api.dra.pod_labels import NO_LABELS
from sharing_affinity.engine.workloads.held_labels import held_labels
from sharing_affinity.simulator.simulation import Simulation


def warnings(simulation: Simulation) -> Iterator[str]:
    """Warn once for each such workload, claim and label."""
    rollouts = [rollout for rollout in simulation.applied if rollout.plan.replaces]
    pools = simulation.engine.reports.pools
    for rollout in rollouts:
        old = _by_claim((*rollout.plan.old, *rollout.plan.surplus))
        new = _by_claim(simulation.every_pod[key] for key in rollout.made)
        for key in sorted(old.keys() & new.keys() & simulation.claims.keys()):
            held = held_labels(parse_claim(simulation.claims[key]), pools, NO_LABELS)
            pods = (*old[key], *new[key])
            changed = (
                one.extractor for one in held if len({one.extractor.value(p.labels) for p in pods}) > 1
            )
            for label in sorted({extractor.label for extractor in changed}):
                yield rollout.plan.workload.describe(
                    "",
                    f"the rollout changes label {label} of pods that name ResourceClaim {key[1]}, so new "
                    "pods can stay on a device that is locked to the old value; give them a new claim, or "
                    "use a ResourceClaimTemplate",
                )


def _by_claim(pods: Iterable[Pod]) -> dict[tuple[str, str], list[Pod]]:
    """Group pods by the claims that they name."""
    found: dict[tuple[str, str], list[Pod]] = {}
    for pod in pods:
        for entry in pod.claims:
            if not entry.generated:
                found.setdefault((pod.meta.namespace, entry.claim), []).append(pod)
    return found
