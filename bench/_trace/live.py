"""Replays a workload on a real control plane with hand-made nodes, with or without the operator.

A pod is created when the one before has its answer, so pods are decided in the order of the trace.
"""

import os
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from typing import Final

from harness.control_plane.operator import FENCE, RECORD, STEADY_LEASE, Process, install

from bench._trace import objects
from bench._trace.judge import Place, ReplayError, replay
from bench._trace.objects import JSON
from bench._trace.workload import Pod, Workload
from e2e import local
from e2e.cluster import Cluster
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED, Reason

_PODS: Final = "/api/v1/namespaces/default/pods"
_CLAIMS: Final = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
_PATHS: Final = {
    "SharingAffinityDriver": "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitydrivers",
    "DeviceClass": "/apis/resource.k8s.io/v1/deviceclasses",
    "ResourceSlice": "/apis/resource.k8s.io/v1/resourceslices",
}
_PATIENCE: Final = 120


def play(workload: Workload, flags: Sequence[str] | None) -> list[Place | None]:
    """Return where the pods are bound. ``flags`` are the operator's; with None, kube-scheduler is alone."""
    with ExitStack() as stack:
        cluster = local.up(local.Options(name=f"trace-{os.getpid()}", nodes=0))
        stack.callback(cluster.down)
        kubeconfig = None if flags is None else install(cluster)
        _populate(cluster, workload, fenced=flags is not None)
        if kubeconfig:
            limits = ("--kube-api-qps", "1000", "--kube-api-burst", "1000")  # as kube-scheduler has here
            fence = ("--fence-settle", "0", f"--self-tainting-drivers={objects.GPU}")
            operator = Process(
                kubeconfig, "--log-level", "info", *STEADY_LEASE, *limits, *fence, *flags or ()
            )
            stack.callback(operator.stop)
            _until("the operator to allocate", lambda: operator.allocating() or None)
        places = replay(workload, _Live(cluster, with_operator=flags is not None))
        for number, place in enumerate(places):
            if place and _bound(cluster, objects.pod_name(number)) != place:
                raise ReplayError(f"pod {number} was bound to another place than its first allocation")
        return places


def _populate(cluster: Cluster, workload: Workload, *, fenced: bool) -> None:
    """Create all but the pods. Early claims are in every cache when their pods arrive."""
    for raw in objects.cluster(workload):
        kind = raw["kind"]
        if kind == "ResourceSlice" and fenced:
            raw["spec"]["devices"] = [{**device, "taints": [FENCE]} for device in raw["spec"]["devices"]]
        if kind == "Node":
            cluster.add_node(raw["metadata"]["name"], allocatable=raw["status"]["allocatable"])
        elif fenced or kind != "SharingAffinityDriver":
            cluster.request("POST", _PATHS[kind], raw)
    for number, pod in enumerate(workload.pods):
        cluster.request("POST", _CLAIMS, objects.claim(objects.pod_name(number), pod))


class _Live:
    """The cluster as a policy."""

    def __init__(self, cluster: Cluster, *, with_operator: bool) -> None:
        self._cluster, self._with_operator = cluster, with_operator
        refusal = CLAIMS_ALLOCATED, Reason.NO_NODE.value
        self._refusal = refusal if with_operator else ("PodScheduled", "Unschedulable")

    def place(self, number: int, pod: Pod) -> Place | None:
        name = objects.pod_name(number)
        self._cluster.request("POST", _PODS, objects.pod(name, pod, resourceClaimName=name))
        claim = _until(f"an answer for {name}", lambda: self._answer(name))
        if not claim:
            self._cluster.request("DELETE", f"{_PODS}/{name}", {"gracePeriodSeconds": 0})
            return None
        if self._with_operator and RECORD not in claim["metadata"].get("annotations", ()):
            raise ReplayError(f"claim {name} was not allocated by the operator")
        allocation = claim["status"]["allocation"]
        return objects.place_of(allocation["devices"]["results"][0]["pool"], allocation)

    def remove(self, number: int, pod: Pod, place: Place) -> None:
        raise ReplayError("a live replay has no departures")

    def _answer(self, name: str) -> JSON | None:
        """Return the allocated claim, an empty object for a refusal, or None before the decision."""
        claim: JSON = self._cluster.request("GET", f"{_CLAIMS}/{name}")
        if claim["status"].get("allocation"):
            return claim
        conditions = self._cluster.request("GET", f"{_PODS}/{name}")["status"].get("conditions", ())
        return {} if any((one["type"], one.get("reason")) == self._refusal for one in conditions) else None


def _bound(cluster: Cluster, name: str) -> Place:
    node = _until(
        f"{name} to be bound", lambda: cluster.request("GET", f"{_PODS}/{name}")["spec"].get("nodeName")
    )
    return objects.place_of(node, cluster.request("GET", f"{_CLAIMS}/{name}")["status"]["allocation"])


def _until[T](what: str, probe: Callable[[], T | None]) -> T:
    deadline = time.monotonic() + _PATIENCE
    while time.monotonic() < deadline:
        time.sleep(0.02)
        if (found := probe()) is not None:
            return found
    raise ReplayError(f"timed out after {_PATIENCE} s waiting for {what}")
