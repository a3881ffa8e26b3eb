"""The resources of a pod, as kube-scheduler counts them.

Amounts of cpu are in thousandths, all others in whole units, both rounded up.

During a resize a pod has three sizes: the spec, what the kubelet has admitted, and what the containers have.
The largest counts. If the resize is infeasible, the spec does not count. The sizes that the kubelet reports
for the whole pod include its overhead, which kube-scheduler counts twice before 1.38.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/staging/src/k8s.io/component-helpers/resource/helpers.go
"""

import sys
from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from sharing_affinity.api.kubernetes_version import DEFAULT_VERSION, V1_38, KubernetesVersion
from sharing_affinity.api.parsing.reader import Reader

type Amounts = Mapping[str, int]
"""Resource name to amount: cpu in thousandths, others in units."""

RESIZE_PENDING: Final = "PodResizePending"
"""The only type of condition that changes the resources of a pod."""
_NOTHING: Final[Amounts] = frozendict()
_NO_STATUS: Final = Reader({}, "status", ("Pod", "", ""))
_UNSTATED: Final = {"cpu": 100, "memory": 200 << 20}
"""What a container without a request counts for in scores."""
_ONLY_LIMITS: Final = ("swap", "pids")


class PodResources(NamedTuple):
    """The requests of a pod, and its CPU and memory in scores before and after it is bound."""

    requests: Amounts
    scored_pending: tuple[int, int]
    scored_bound: tuple[int, int]


def read_amounts(reader: Reader) -> dict[str, int]:
    found = {}
    for name, value in reader.data.items():
        amount = reader.as_quantity(str(name), value)
        found[sys.intern(str(name))] = amount.milli if name == "cpu" else amount.value
    return found


def read_resources(
    spec: Reader, status: Reader, version: KubernetesVersion = DEFAULT_VERSION
) -> PodResources:
    requests = _requests(spec, status, _NOTHING, version)
    scored = _requests(spec, status, _UNSTATED, version)
    pending = bound = (scored.get("cpu", 0), scored.get("memory", 0))
    if version < V1_38 and _pod_level(spec):
        # In the sum of a node, one request for a resource is enough for such a pod.
        bound = (requests.get("cpu", pending[0]), requests.get("memory", pending[1]))
    return PodResources({name: amount for name, amount in requests.items() if amount}, pending, bound)


def _requests(spec: Reader, status: Reader, unstated: Amounts, version: KubernetesVersion) -> Amounts:
    """Count containers and overhead. Pod-level requests replace those of the containers."""
    infeasible = any(
        (c.text("type"), c.text("reason")) == (RESIZE_PENDING, "Infeasible")
        for c in status.each("conditions")
    )
    wanted = _NOTHING if infeasible else _sum(_containers(spec, stated_requests, unstated), _extra(status))
    overhead = read_amounts(spec.obj("overhead"))
    reported = [_admitted(status), _applied(status)]
    if version >= V1_38:
        reported = [{n: max(0, a - overhead.get(n, 0)) for n, a in size.items()} for size in reported]
    sizes = reported if all(reported) else _reported_by_containers(spec, status, unstated, infeasible)
    total = _largest(wanted, *sizes)
    pod_level = _pod_level(spec)
    if pod_level and (status.has("resources") or (version >= V1_38 and status.has("allocatedResources"))):
        pod_level = _largest(_NOTHING if infeasible else pod_level, *reported)
    total.update((name, amount) for name, amount in pod_level.items() if _is_pod_level(name))
    return _sum(total, overhead)


def _extra(status: Reader) -> Amounts:
    """The resources of the node that the devices of the pod take."""
    for entry in status.each("extraNodeAllocatableResources"):
        if not entry.text("containerName"):
            return read_amounts(entry.obj("requests"))
    return _NOTHING


def _reported_by_containers(
    spec: Reader, status: Reader, unstated: Amounts, infeasible: bool
) -> tuple[Amounts, ...]:
    """Add up the admitted and the applied requests in the statuses of the containers."""
    statuses = {
        r.text("name"): r for r in (*status.each("initContainerStatuses"), *status.each("containerStatuses"))
    }
    if not statuses and not infeasible:
        return ()

    def admitted(container: Reader) -> Amounts:
        found = _admitted(statuses.get(container.text("name"), _NO_STATUS))
        return found if found or infeasible else stated_requests(container)

    def applied(container: Reader) -> Amounts:
        return _applied(statuses.get(container.text("name"), _NO_STATUS)) or admitted(container)

    return _sum(_containers(spec, admitted, unstated), _extra(status)), _containers(spec, applied, unstated)


def _containers(spec: Reader, size: Callable[[Reader], Amounts], unstated: Amounts) -> Amounts:
    """Find the peak of a pod's life. An init container runs beside the sidecars that started before it."""
    running = peak = _NOTHING
    for container in spec.each("initContainers"):
        step = _sum(running, {**unstated, **size(container)})
        peak = _largest(peak, step)
        if container.text("restartPolicy") == "Always":
            running = step
    for container in spec.each("containers"):
        running = _sum(running, {**unstated, **size(container)})
    return _largest(running, peak)


def stated_requests(container: Reader) -> Amounts:
    resources = container.obj("resources")
    # Admission sets missing requests to the limits. Files for simulate have not been through admission.
    return _limits(resources) | read_amounts(resources.obj("requests"))


def read_limits(spec: Reader) -> Amounts:
    """Add up the limits of a pod's containers."""
    return _containers(spec, lambda container: _limits(container.obj("resources")), _NOTHING)


def _limits(resources: Reader) -> dict[str, int]:
    return {n: amount for n, amount in read_amounts(resources.obj("limits")).items() if n not in _ONLY_LIMITS}


def _admitted(status: Reader) -> Amounts:
    return read_amounts(status.obj("allocatedResources"))


def _applied(status: Reader) -> Amounts:
    return read_amounts(status.obj("resources").obj("requests"))


def _pod_level(spec: Reader) -> Amounts:
    resources = spec.obj("resources")
    found = _limits(resources)
    if found:
        # For CPU and memory, admission prefers the requests of the containers to the limit of the pod.
        found |= {
            n: a for n, a in _containers(spec, stated_requests, _NOTHING).items() if n in ("cpu", "memory")
        }
    return found | read_amounts(resources.obj("requests"))


def _is_pod_level(name: str) -> bool:
    return name in ("cpu", "memory") or name.startswith("hugepages-")


def _sum(first: Amounts, second: Amounts) -> Amounts:
    return {**first, **{name: first.get(name, 0) + amount for name, amount in second.items()}}


def _largest(*sizes: Amounts) -> dict[str, int]:
    found: dict[str, int] = {}
    for size in sizes:
        for name, amount in size.items():
            found[name] = max(found.get(name, 0), amount)
    return found
