"""The effects of a SharingAffinityDriver or a changed DeviceClass on workloads, and their remedies.

Like Events, the texts name keys and objects, but never a value of a claim.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from sharing_affinity.api.findings import Cause, Finding, Variant
from sharing_affinity.api.keys import cut, some

_NAMES: Final = 10
_LENGTH: Final = 8000
"""Limits of a summary: names for each problem, and characters."""


class Obstacle(NamedTuple):
    problem: str
    remedy: str


@dataclass(frozen=True, slots=True, order=True)
class Effect:
    """A problem that a change causes for a pod, workload, claim, template, DeviceClass or device.

    ``source`` is the claim or template that has the problem.
    """

    kind: str
    name: str
    obstacle: Obstacle
    source: str = ""


OTHER_DEVICES: Final = Obstacle(
    "kube-scheduler would allocate the devices of other drivers first, also against the order of "
    "firstAvailable",
    "create a SharingAffinityDriver with an empty list for the other driver, or ask for one driver only",
)
TOLERANT: Final = Obstacle("new claims that tolerate every taint would be refused", "name the taints")
_STEPS: Final = "docs/tasks/your-cluster.md#separate-running-pods"
SEPARATE: Final = f"run `sharing-affinity rebalance` on the adopted driver ({_STEPS})"
OWN_RESOURCE: Final = (
    "for the DRA driver's nodes, use a DeviceClass with a resource name of its own (docs/tasks/pilot.md)"
)
"""The remedy for a cluster that also has a device plugin. A plugin serves no converted pod."""
NO_MATCH: Final = Obstacle("a request would match no device", "correct the selectors of the class")
OLD_LOCKS: Final = Obstacle(
    "a new pod in its place would find no device, because running pods keep their locks",
    "add clean devices first, or delete all pods that share a device together after the change",
)
NO_ROOM: Final = Obstacle(
    "a new pod in its place would find no room on the matching devices",
    "add matching devices first, or let the class select more devices",
)
_REMEDIES: Final[Mapping[Cause | Variant | None, str]] = {
    Cause.NO_KEYS: (
        "if the claim has the setting, correct the extractor's apiGroup, kind or field; "
        "otherwise give the extractor a default, or set the key in a config for the driver"
    ),
    Cause.CONFLICTING_VALUES: (
        "set configPrecedence: Last if the driver takes the last config, or keep one value"
    ),
    Cause.FAILED_EXTRACTOR: (
        "correct the config of the claim; only if the driver accepts it, correct the extractor, for example "
        "with field: NAME in place of the expression"
    ),
    Cause.MIXED_CLAIM: (
        "create a SharingAffinityDriver with an empty list for the other driver too, "
        "or split it into two claims"
    ),
    Cause.NOT_ACCEPTED: "add the value to spec.acceptedValues, or have its owner change it",
    Cause.LOCKED: "it shares a device with other settings today; add devices, or use fewer settings",
    Variant.LABEL_NOT_ACCEPTED: "add the label's value or the key's default to spec.acceptedValues, or have "
    "the pod's owner set the label",
    Variant.NO_LABEL: "add the label to the pod template, or give the extractor a default",
    **dict.fromkeys(
        (Variant.LOCKED_BY_LABEL, Variant.LOCKED_IN_SEVERAL_KEYS),
        "it shares a device with other values today; add devices, or use fewer values",
    ),
}
"""Remedies for causes that a SharingAffinityDriver can remove, or that differ during an adoption."""


def of_finding(finding: Finding) -> Obstacle:
    return Obstacle(
        str(finding), _REMEDIES.get(finding.variant) or _REMEDIES.get(finding.cause) or finding.advice
    )


def mixed_holders(odd: Collection[str]) -> Obstacle:
    """Return the problem and remedy for a device whose claims have different or unknown key values.

    ``odd`` names the pods or claims whose values are unknown, or differ from those of the oldest running
    holder.
    """
    remedy = f"correct or delete {some(sorted(odd))}, or let the holders end"
    return Obstacle("its holders have different or unknown keys, so it would accept no new claim", remedy)


def after_change(classes: str, obstacle: Obstacle) -> Obstacle:
    return obstacle._replace(problem=f"after the change of DeviceClass {classes}, {obstacle.problem}")


def other_scheduler(name: str) -> Obstacle:
    problem = f"scheduler {name} cannot allocate fenced devices, and the operator does not serve its pods"
    return Obstacle(problem, Cause.OTHER_SCHEDULER(scheduler=name).advice)


def extended_resource(device_class: str, resource: str, has_plugin: bool) -> Obstacle:
    """Return the problem and remedy for a pod whose extended resource needs a fenced device.

    ``has_plugin`` says that a device plugin offers the resource on other nodes.
    """
    obstacle = of_finding(Cause.EXTENDED_RESOURCE(resource=resource, device_class=device_class))
    if has_plugin:
        return obstacle._replace(remedy=f"move the pod to a node of the device plugin; {OWN_RESOURCE}")
    return obstacle._replace(
        remedy="turn on its conversion (docs/tasks/extended-resources.md), or use a ResourceClaim of "
        f"DeviceClass {device_class}. With the conversion, running pods need no restart; recreate only "
        "pending pods. The label sharingaffinity.dev/extended-resources=keep on a pod or its namespace "
        "prevents the conversion"
    )


def unconverted(device_class: str, resource: str, has_plugin: bool) -> str:
    """Return a note on a DeviceClass that does not convert its extended resource to claims.

    It is only a note, because the class blocks nothing while no pod requests the resource.
    """
    if has_plugin:
        return f"pods that request {resource} keep using the device plugin; {OWN_RESOURCE}"
    return (
        f"new pods that request {resource} would wait, unless DeviceClass {device_class} converts the "
        "resource (docs/tasks/extended-resources.md)"
    )


def summary(effects: Sequence[Effect]) -> str:
    """Return a text with one sentence for each problem: the affected objects, the problem, and its remedy."""
    names: dict[Obstacle, dict[str, None]] = {}
    for effect in effects:
        names.setdefault(effect.obstacle, {})[f"{effect.kind} {effect.name}"] = None
    sentences = []
    for obstacle, found in names.items():
        more = f" and {len(found) - _NAMES} more" if len(found) > _NAMES else ""
        sentences.append(f"{', '.join(list(found)[:_NAMES])}{more}: {obstacle.problem}; {obstacle.remedy}.")
    return cut(" ".join(sentences), _LENGTH)
