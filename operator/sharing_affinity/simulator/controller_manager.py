"""Plays kube-controller-manager in a simulation: creates and deletes pods, and the claims of their templates.

:mod:`rollout_steps` says when.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/resourceclaim/controller.go
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from sharing_affinity.api import Pod
from sharing_affinity.api.core.pods import PodClaim
from sharing_affinity.api.parsing.json_types import JSON
from sharing_affinity.api.sharing import extended_resources
from sharing_affinity.api.stored import marks
from sharing_affinity.engine import Applied, Gone, Placed, PodKey
from sharing_affinity.simulator.api_server.inventory import EPOCH
from sharing_affinity.simulator.files import claim_templates
from sharing_affinity.simulator.simulation import Rollout, Simulation

_BY_DEVICE: Final = (
    "to remove them device by device, first give the running pods the annotation "
    'sharingaffinity.dev/delete-by-device: "true", for example with kubectl annotate'
)


def admit(simulation: Simulation, pod: Pod, owned: Mapping[tuple[str, str], str]) -> Pod:
    """Add a pod, and the missing claims of its templates. Returns the pod with the names of these claims.

    ``owned`` has the names of generated claims that exist, by the pod's UID and its name for the claim.
    """
    entries = []
    for entry in pod.claims:
        if entry.generated and not entry.claim and not entry.not_needed and not pod.finished:
            name = owned.get((pod.meta.uid, entry.name)) or _generate(simulation, pod, entry)
            entry = replace(entry, claim=name)
        entries.append(entry)
    simulation.add(pod := pod if tuple(entries) == pod.claims else replace(pod, claims=tuple(entries)))
    return pod


def _generate(simulation: Simulation, pod: Pod, entry: PodClaim) -> str:
    """Make the claim of a template, and return its name. Empty if there is no such template."""
    namespace, claims = pod.meta.namespace, simulation.claims
    template = _template(simulation, namespace, entry.template)
    if template is None:
        simulation.notes[pod.key] = f"ResourceClaimTemplate {entry.template} does not exist"
        return ""
    claim = claim_templates.generate(pod, entry.name, template, lambda name: (namespace, name) in claims)
    name: str = claim["metadata"]["name"]
    claims[namespace, name] = claim
    simulation.engine.observe(Applied(claim), EPOCH)
    return name


def _template(simulation: Simulation, namespace: str, name: str) -> JSON | None:
    """The stored template, or the one that the operator creates or renews for an extended resource."""
    stored = simulation.templates.get((namespace, name))
    if extended_resources.shape_of(name) is None or (stored and not extended_resources.is_own(stored)):
        return stored
    classes = extended_resources.converting(simulation.engine.reports.classes_and_pools()[0])
    return extended_resources.template_named(namespace, name, classes) or stored


def delete(simulation: Simulation, pod: Pod) -> None:
    """Remove a pod with the claims that it owns. Other claims lose their devices with their last pod."""
    engine, (namespace, name), uid = simulation.engine, pod.key, pod.meta.uid
    for known in (
        simulation.pods,
        simulation.every_pod,
        simulation.decisions,
        simulation.notes,
        simulation.misfits,
        simulation.bound,
    ):
        known.pop(pod.key, None)
    simulation.joined.discard(pod.key)
    simulation.plain.discard(pod.key)
    engine.observe(Gone("Pod", namespace, name, uid), EPOCH)
    resolved = all(entry.claim for entry in pod.claims)
    keys = [(namespace, entry.claim) for entry in pod.claims] if resolved else list(simulation.claims)
    for key in keys:
        raw = simulation.claims.get(key)
        if raw is None:
            continue
        users = (raw.get("status") or {}).get("reservedFor") or []
        users = marks.stood_for(users) or users
        others = [user for user in users if user.get("uid") != uid]
        if any(owner.get("uid") == uid for owner in raw["metadata"].get("ownerReferences") or ()):
            del simulation.claims[key]
            engine.observe(Gone("ResourceClaim", *key, raw["metadata"]["uid"]), EPOCH)
        elif others != users:
            status = {**raw["status"], "reservedFor": others or _joined(simulation, key)}
            simulation.claims[key] = {**raw, "status": status if status["reservedFor"] else {}}
            engine.observe(Applied(simulation.claims[key]), EPOCH)


def _joined(simulation: Simulation, claim: PodKey) -> list[JSON]:
    """The pods for which kube-scheduler would have reserved an allocated claim by now."""
    return [
        {"resource": "pods", "name": pod.meta.name, "uid": pod.meta.uid}
        for key, pod in simulation.pods.items()
        if (isinstance(simulation.decisions.get(key), Placed) or key in simulation.joined)
        and any((key[0], entry.claim) == claim for entry in pod.claims)
    ]


def stalled(simulation: Simulation) -> Iterator[str]:
    """Warn of the rollouts that could not end."""
    for rollout in simulation.rollouts:
        yield rollout.plan.workload.describe("", _why_stalled(rollout) + _downtime(rollout))
    for rollout in simulation.applied:
        if rollout.is_over and (rival := _rival(simulation, rollout)):
            why = f"the rollout can stop, because pod {rival} has closed one of its devices, and may get it"
            yield rollout.plan.workload.describe("", why + _downtime(rollout))
        elif rollout.is_over and rollout.races:
            yield rollout.plan.workload.describe("", _why_stalled(rollout) + _downtime(rollout))


def _rival(simulation: Simulation, rollout: Rollout) -> str:
    """A pod of higher priority that waits for a device which a change of the setting empties."""
    made = [simulation.every_pod[key] for key in rollout.made]
    gone = [*rollout.plan.old, *rollout.plan.surplus]
    old, new = ({entry.template for pod in pods for entry in pod.claims} for pods in (gone, made))
    if not rollout.plan.replaces or old == new or not (plans := simulation.engine.preemption.described()):
        return ""
    placed = (one for key in rollout.made if isinstance(one := simulation.decisions.get(key), Placed))
    used = {(r.driver, r.pool, r.device) for one in placed for w in one.writes for r in w.record.results}
    priority = max((pod.priority for pod in gone), default=0)
    rivals = (plan for plan in plans if simulation.every_pod[plan.pod].priority > priority)
    return next(("/".join(plan.pod) for plan in rivals if used.intersection(plan.devices)), "")


def _downtime(rollout: Rollout) -> str:
    """Say which running replicas a rollout takes down if it stops. The text is empty if it takes none."""
    plan = rollout.plan
    had = min(plan.wanted, sum(bool(pod.node_name) for pod in (*plan.current, *plan.old, *plan.surplus)))
    if rollout.is_over:  # it stops only in another order than the one that was played
        ends_first = plan.unavailable or any(pod.node_name for pod in plan.surplus)
        return "; replicas would then be down" if had and plan.replaces and ends_first else ""
    kept = sum(bool(pod.node_name) for pod in (*plan.current, *rollout.old, *rollout.surging.values()))
    running = kept + len({*rollout.made} - {*rollout.starting})
    if running >= had:
        return ""
    return (
        f"; {had - running} running replica(s) would be down" if running else "; the workload would be down"
    )


def _why_stalled(rollout: Rollout) -> str:
    if rollout.ends_with_luck:
        advice = "" if rollout.plan.costs else f"; {_BY_DEVICE}"
        return f"the rollout can stop, depending on which old pods Kubernetes removes first{advice}"
    if rollout.races:
        return "the rollout can stop, depending on which workload gets the free room first"
    if rollout.awaits_others:
        return "the rollout can stop: new pods wait until Jobs or other pods end, or a node group adds a node"
    if rollout.unready and not rollout.starting:
        return f"the rollout stops until pod {rollout.unready[min(rollout.unready)]} is ready"
    if not rollout.left:
        return f"the rollout stops because {len(rollout.starting)} new pod(s) stay pending"
    return f"the rollout stops because new pods stay pending; {rollout.left} old pod(s) keep their devices"
