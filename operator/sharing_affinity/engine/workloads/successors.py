"""Predicts the pod that a controller would create now to replace a running pod: its *successor*.

A new pod is its template plus what admission adds, such as sidecars and tolerations. Only the running pod
shows these additions. So the successor is that pod, with all that the template asks for beyond it. The
operator's admission policy for extended resources is simulated.

A claim that a webhook has made for the pod is made again. Its entry is `generated`, but has no template.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Final

from sharing_affinity.api import Claim, DeviceClass, Pod, names
from sharing_affinity.api.apps.controllers import Controller
from sharing_affinity.api.core.affinity import NO_PREFERENCES
from sharing_affinity.api.core.pods import PodClaim, changed_pod
from sharing_affinity.api.core.resources import Amounts
from sharing_affinity.api.sharing.extended_resources import Shape, resources_of, shape_of

type Converting = Mapping[str, DeviceClass]
"""The classes whose extended resources become claims for this pod, by name."""
_RULES: Final = ("host_ports", "pod_affinity", "pod_anti_affinity", "spread", "volumes")


def is_as_made(pod: Pod, controller: Controller) -> bool:
    """Check whether a pod certainly equals its controller's current template, apart from admission
    changes."""
    return (
        pod.replica.unchanged
        and controller.revision is not None
        and controller.revision in pod.labels.items()
    )


def from_template(pod: Pod, controller: Controller, classes: Converting, injected: Collection[str]) -> Pod:
    """Return a pod as its controller's current template would create it.

    Identity, node and status stay those of ``pod``. So the result equals ``pod`` if nothing would change.
    """
    template, as_made = controller.template, is_as_made(pod, controller)
    claims = tuple(_claims(pod, template, classes, injected, as_made=as_made))
    shapes = filter(None, (shape_of(entry.template) for entry in claims))
    claimed = {r for s in shapes if s.device_class in classes for r in resources_of(classes[s.device_class])}
    if injected:
        claimed.update(controller.replaced_resources(pod))
    asked = _requests(pod, template, as_made=as_made)
    requests = {name: amount for name, amount in asked.items() if name not in claimed}
    pod = changed_pod(pod, claims=claims, requests=requests, gates=template.gates)
    return pod if as_made else _with_rules_of(template, pod)


def with_own(pod: Pod, claims: Collection[str]) -> Pod:
    """Return a pod in which these claims are marked as generated, so that a replacement gets new ones."""
    entries = (replace(entry, generated=True) if entry.claim in claims else entry for entry in pod.claims)
    return changed_pod(pod, claims=tuple(entries)) if claims else pod


def _claims(
    pod: Pod, template: Pod, classes: Converting, injected: Collection[str], *, as_made: bool
) -> Iterator[PodClaim]:
    stated = {entry.name: entry for entry in template.claims}
    for entry in pod.claims:
        if (new := stated.pop(entry.name, None)) is not None:
            yield replace(entry, template=new.template) if new.generated and entry.generated else new
        elif (shape := shape_of(entry.template)) is not None:
            resources = resources_of(classes[shape.device_class]) if shape.device_class in classes else ()
            asked = sum(template.requests.get(name, 0) for name in resources)
            if resources and (as_made or asked == sum(shape.counts)):
                yield entry
        elif as_made or entry.claim in injected:
            yield entry
    yield from stated.values()


def _requests(pod: Pod, template: Pod, *, as_made: bool) -> Amounts:
    """Return the resource requests that a pod's replacement would have.

    Containers are compared one by one, because an injected sidecar can hide a resize in the sum. A request
    above the template is kept only if admission has added it.
    """
    total, running = dict(pod.requests), {one.name: one.requests for one in pod.replica.containers}
    for container in (one for one in template.replica.containers if one.name in running):
        for name, amount in container.requests.items():
            if (more := amount - running[container.name].get(name, 0)) > 0 or (more and not as_made):
                total[name] = total.get(name, 0) + more
    return total | {name: amount for name, amount in template.requests.items() if amount > total.get(name, 0)}


def _with_rules_of(template: Pod, pod: Pod) -> Pod:
    for field in _RULES:
        has = getattr(pod, field)
        if more := tuple(rule for rule in getattr(template, field) if rule not in has):
            pod = changed_pod(pod, **{field: has + more})
    images = {(one.name, one.image) for one in pod.replica.containers}
    same_images = all((one.name, one.image) in images for one in template.replica.containers)
    return replace(
        pod,
        labels={**pod.labels, **template.labels},
        node_selector={**pod.node_selector, **template.node_selector},
        node_affinity=template.node_affinity or pod.node_affinity,
        preferences=pod.preferences if template.preferences == NO_PREFERENCES else template.preferences,
        scheduler=pod.scheduler if template.scheduler == names.DEFAULT_SCHEDULER else template.scheduler,
        features=pod.features | template.features,
        stays=pod.stays or (template.stays and bool(pod.owner_uid)),
        group=template.group or pod.group,
        replica=pod.replica if same_images else template.replica,
    )


def as_pending(pod: Pod) -> Pod:
    """Return the pod as it was before it got a node."""
    meta = replace(pod.meta, deleting=False)
    return changed_pod(pod, meta=meta, node_name="", nominated_node="", scheduled=False, phase="Pending")


def as_admitted(pod: Pod) -> Pod:
    """Return the pod without the claim that kube-scheduler has made for its extended resources."""
    claims = tuple(entry for entry in pod.claims if not entry.by_scheduler)
    return pod if claims == pod.claims else changed_pod(pod, claims=claims)


def converted(pod: Pod, classes: Converting, held: Claim | None) -> Pod:
    """Return a pod whose extended resources are replaced with claims, as the admission policy would do.

    ``classes`` are the DeviceClasses that convert their resource. ``held`` is the claim that kube-scheduler
    has made for these resources, if any. The new entries name that claim, so that a simulation frees its
    devices.
    """
    specs = [request.exactly for request in held.requests if request.exactly] if held else []
    for name, device_class in classes.items():
        rest = {r: amount for r, amount in pod.requests.items() if r not in resources_of(device_class)}
        # A view has only the sum of the containers, so that has to do for a pod of a device plugin.
        total = sum(pod.requests.values()) - sum(rest.values())
        shape = Shape(name, tuple(spec.count for spec in specs if spec.device_class == name) or (total,))
        if total and shape.is_possible:
            entry = PodClaim(shape.name, held.meta.name if held else "", True, template=shape.name)
            pod = changed_pod(pod, requests=rest, claims=(*pod.claims, entry))
    return pod
