"""Reads what the probes of a pod say about its start."""

from typing import Final

from sharing_affinity.api.core.resources import stated_requests
from sharing_affinity.api.parsing.reader import Fields, Reader

PROBES: Final[Fields] = {"readinessProbe": {}, "startupProbe": {}}
"""The probes that keep a container unready. Only their presence is read."""
_PERIOD: Final = 10
_FAILURE_THRESHOLD: Final = 3
"""The defaults of a probe."""


def is_probed(spec: Reader) -> bool:
    """Check whether a pod is ready only when it works.

    The probe of a sidecar, such as a proxy, says nothing about the containers that use the devices.
    """
    containers = list(spec.each("containers"))
    users = [one for one in containers if _uses_devices(one)] or containers[:1]
    return bool(spec.items("readinessGates")) or all(any(map(one.has, PROBES)) for one in users)


def _uses_devices(container: Reader) -> bool:
    has_extended_resource = any("/" in name for name in stated_requests(container))
    return has_extended_resource or container.obj("resources").has("claims")


def longest_start(spec: Reader) -> int:
    """Return the seconds that the probes of a pod allow for its start. Sidecars start one after the other."""
    sidecars = sum(map(_longest_start, spec.each("initContainers")))
    return sidecars + max(map(_longest_start, spec.each("containers")), default=0)


def _longest_start(container: Reader) -> int:
    # Without a startup probe, charts delay the liveness probe for a slow start.
    limiting = container.maybe("startupProbe") or container.obj("livenessProbe")
    tries = limiting.integer("failureThreshold") or _FAILURE_THRESHOLD
    limit = limiting.integer("initialDelaySeconds") + tries * (limiting.integer("periodSeconds") or _PERIOD)
    return max(limit, container.obj("readinessProbe").integer("initialDelaySeconds"))
