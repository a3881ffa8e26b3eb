"""Queueing hints: the events that may help a refused pod.

Each refusal lists the hints that could change the answer. Each event lists the hints that it gives. A pod is
tried again only if both have a hint in common. So a pod that asks for more than any device has is not tried
again because an unrelated pod has ended.

| why the pod was refused | hints it waits for |
| --- | --- |
| always | its claims; `POOLS` and device classes while a claim has no allocation |
| no suitable node | `NODES` |
| no free device, or locked to other values | `unlocked`: a device lost its last holder |
| locked to the same values, but without enough capacity | `shrunk`: a device lost one of several holders |
| only joins locks | `locked`: a device got its first holder; `shrunk` |
| its namespace is at its lock limit | `left`: a device that counts lost a holder; `locked`, `shrunk` |
| the mixed device of its workload has no room | `left`, and `room_on` its node |
| insufficient resources on a node | `room_on` that node |
| inter-pod affinity or topology spread | `neighbours`: the pods of a namespace changed |
| its gang cannot start | `pod_group`, `members`, and the hints of all members |
| a volume claim is missing or not bound | `storage_object`: that claim, its volume or its class |
| volumes do not fit the nodes | `VOLUMES` |
| other claims for ordinary devices | `ORDINARY_POOLS` |
| left to kube-scheduler, because ordinary devices are free | `ORDINARY_TAKEN` |
| an evaluation or look-up is queued | `evaluated`, `indexed`, `RULES_APPLIED` |

A refusal that ends after some time (a back-off, a recent taint) has a retry time instead.
"""

from collections.abc import Hashable
from typing import Final

from sharing_affinity.api import DeviceConfig, Extractor, KeyMap

type Hint = tuple[Hashable, ...]
type Hints = frozenset[Hint]

POOLS: Final[Hint] = ("pools",)
"""An affinity pool has changed: devices, extractors, taints or validity."""
ORDINARY_POOLS: Final[Hint] = ("ordinary pools",)
"""A pool that kube-scheduler allocates from has changed, or one of its devices lost a holder."""
ORDINARY_TAKEN: Final[Hint] = ("ordinary device taken",)
"""kube-scheduler has allocated a claim."""
NODES: Final[Hint] = ("nodes",)
"""A node was added, deleted, or has other labels, taints or resources."""
VOLUMES: Final[Hint] = ("volumes",)
RULES_APPLIED: Final[Hint] = ("rules applied",)
"""All pools have been validated again after a DeviceTaintRule changed."""
ANYWHERE: Final = ""
"""Any node or namespace."""


def claim(namespace: str, name: str) -> Hint:
    """Return the hint that a claim was created, deleted, allocated or deallocated."""
    return ("claim", namespace, name)


def storage_object(key: Hashable) -> Hint:
    """Return the hint that a storage object has changed.

    ``key`` is its name, or its namespace and name. `ANYWHERE` means that any storage object may have changed.
    """
    return ("storage object", key)


def device_class(name: str) -> Hint:
    return ("device class", name)


def pod_group(namespace: str, name: str) -> Hint:
    """Return the hint that a PodGroup was created, changed or deleted."""
    return ("pod group", namespace, name)


def members(namespace: str, group: str) -> Hint:
    """Return the hint that the number of schedulable pods in a PodGroup has changed."""
    return ("members", namespace, group)


def unlocked(driver: str) -> Hint:
    """Return the hint that a device of this driver has lost its last holder."""
    return ("unlocked", driver)


def locked(driver: str, keys: KeyMap) -> Hint:
    """Return the hint that a device has become locked to these keys."""
    return ("locked", driver, keys)


def shrunk(driver: str, keys: KeyMap) -> Hint:
    """Return the hint that a device has lost a holder, but stays locked to these keys."""
    return ("shrunk", driver, keys)


def left(device: tuple[str, str, str]) -> Hint:
    """Return the hint that a device has lost a holder, or is no longer closed by a preemption plan."""
    return ("left", device)


def room_on(node: str) -> Hint:
    """Return the hint that a pod has left this node, or requests fewer resources."""
    return ("room", node)


def room_left(node: str) -> Hints:
    return frozenset({room_on(node), room_on(ANYWHERE)})


def neighbours(namespace: str) -> Hint:
    """Return the hint that a pod of this namespace got a node, left a node, or has other labels."""
    return ("neighbours", namespace)


def plan_ended(likeness: Hashable) -> Hint:
    """Return the hint that the preemption plan of a group of equal pods has ended."""
    return ("plan", likeness)


def evaluated(extractor: Extractor, config: DeviceConfig) -> Hint:
    """Return the hint that a queued extractor evaluation has finished."""
    return ("evaluated", extractor, config)


def indexed(signature: tuple[str, ...]) -> Hint:
    """Return the hint that the device index is up to date for these selectors."""
    return ("indexed", signature)


def moves_planned(likeness: Hashable) -> Hint:
    """Return the hint that pods begin or cease to be moved for a group of equal pods."""
    return ("moves", likeness)
