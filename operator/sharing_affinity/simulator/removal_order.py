"""The order in which ReplicaSets remove their pods.

The controller takes pods that do not serve first, then those with the lower deletion cost, then those with
the higher rank: the number of the Deployment's pods on the node. A rank is counted once for each batch. Among
equal pods, small differences of age and the UID decide, which is chance.

Only the first batch of a rollout is known. The size of later batches, and so their ranks, depend on when new
pods become ready. So a rollout has an unlucky order, which frees each device as late as possible, and a lucky
one, which frees one device after the other.

`simulate` plays the unlucky order. A likely order would promise rollouts that stop, and a needless warning
costs less.
Follows https://github.com/kubernetes/kubernetes/blob/v1.37.2/pkg/controller/controller_utils.go
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from math import inf

from sharing_affinity.api import Pod
from sharing_affinity.engine.workloads.removal_order import health, removal_key
from sharing_affinity.simulator.simulation import Rollout, Simulation

type _Device = tuple[str, str, str]


def of_scale_down(simulation: Simulation, rollout: Rollout) -> list[Pod]:
    """Sort the current pods. Of equal ones, the newest goes first."""
    plan = rollout.plan
    pods = [simulation.every_pod[pod.key] for pod in plan.current]
    # A ReplicaSet without a Deployment has no related pods, so all its ranks are equal.
    ranked = (*pods, *plan.old) if plan.workload.raw["kind"] == "Deployment" else ()
    ranks = Counter(pod.node_name for pod in ranked)
    pods.sort(key=lambda pod: (pod.meta.created, pod.meta.name), reverse=True)
    return sorted(pods, key=lambda pod: (health(pod), plan.costs.get(pod.key, 0), -ranks[pod.node_name]))


def of_rollout(simulation: Simulation, rollout: Rollout, *, lucky: bool) -> list[Pod]:
    """Sort the old pods of a Deployment, just before the first one goes. Its oldest ReplicaSet goes first."""
    plan, pods = rollout.plan, [simulation.every_pod[pod.key] for pod in rollout.old]
    others = [pod for one in simulation.rollouts if one is not rollout for pod in one.old]
    chance = _Chance(simulation, [*pods, *others], plan.barred_nodes, lucky)
    ranks = _Ranks(simulation, rollout)

    def certain(pod: Pod) -> tuple[bool, str, str, int, int]:
        return removal_key(pod, plan.revisions.get(pod.controller, ""), plan.costs.get(pod.key, 0))

    # With fewer replicas, the Deployment scales down before it rolls.
    excess = len(pods) - plan.wanted
    batch = excess if excess > 0 else max(excess + plan.unavailable, 1)
    order: list[Pod] = []
    for _, group in groupby(sorted(pods, key=certain), key=certain):
        equal = list(group)
        if 0 < (room := batch - len(order)) < len(equal):
            sure, possible = ranks.among_first(equal, room)
            order += chance.take(sure)
            order += chance.take(possible, room - len(sure))
        order += chance.take(equal)
    return order


class _Ranks:
    """The ranks at the first batch. New pods that have their devices may be bound by then, or not."""

    def __init__(self, simulation: Simulation, rollout: Rollout) -> None:
        known = [*rollout.old, *rollout.plan.current]
        self._least = Counter(pod.node_name for pod in known if pod.key in simulation.every_pod)
        self._most = self._least + Counter(filter(None, map(simulation.node_of, rollout.made)))

    def among_first(self, pods: Sequence[Pod], count: int) -> tuple[list[Pod], list[Pod]]:
        """Find the pods that are certainly among the first ``count``, and those that can be."""
        least, most = self._least, self._most
        bounds = sorted(most[pod.node_name] for pod in pods)
        limit = sorted(least[pod.node_name] for pod in pods)[-count]
        sure = [pod for pod in pods if len(pods) - bisect_left(bounds, least[pod.node_name]) <= count]
        return sure, [pod for pod in pods if most[pod.node_name] >= limit]


class _Chance:
    """Chooses among pods that the controller may take in any order. ``pods`` are those of all rollouts."""

    def __init__(
        self, simulation: Simulation, pods: Sequence[Pod], barred_nodes: frozenset[str], lucky: bool
    ) -> None:
        self._barred_nodes, self._lucky = barred_nodes, lucky
        claims = {pod.key: [(pod.meta.namespace, entry.claim) for entry in pod.claims] for pod in pods}
        own, pools = {*of_pod for of_pod in claims.values()}, set(simulation.engine.reports.affinity_pools())
        staying = set(_shared_devices(simulation, simulation.claims.keys() - own))
        self._devices = {
            key: sorted(d for d in set(_shared_devices(simulation, names)) - staying if d[:2] in pools)
            for key, names in claims.items()
        }
        """For each pod that is left, its devices that only old pods hold."""
        self._holders = Counter(device for devices in self._devices.values() for device in devices)

    def take(self, pods: Iterable[Pod], count: int | None = None) -> list[Pod]:
        """Choose ``count`` of those pods that are left, or all, in the order in which they go."""
        left = sorted((pod for pod in pods if pod.key in self._devices), key=self._place)
        taken = (sorted(left, key=self._luck) if self._lucky else self._levelled(left))[:count]
        for pod in taken:
            self._holders.subtract(self._devices.pop(pod.key))
        return taken

    def _place(self, pod: Pod) -> tuple[list[_Device], str, str]:
        return self._devices[pod.key], pod.node_name, pod.meta.name

    def _luck(self, pod: Pod) -> tuple[bool, float]:
        holders = (self._holders[device] for device in self._devices[pod.key])
        return pod.node_name in self._barred_nodes, min(holders, default=inf)

    def _levelled(self, pods: Sequence[Pod]) -> list[Pod]:
        """Put the pods first whose end helps no new pod, and the last holder of each device last."""
        gone: Counter[_Device] = Counter()
        levels: dict[tuple[str, str], float] = {}
        for pod in pods:
            devices = self._devices[pod.key]
            levels[pod.key] = min((self._holders[device] - gone[device] for device in devices), default=inf)
            gone.update(devices)
        return sorted(pods, key=lambda pod: (pod.node_name not in self._barred_nodes, -levels[pod.key]))


def _shared_devices(simulation: Simulation, claims: Iterable[tuple[str, str]]) -> Iterator[_Device]:
    for key in claims:
        allocation = (simulation.claims.get(key, {}).get("status") or {}).get("allocation") or {}
        for result in (allocation.get("devices") or {}).get("results") or ():
            if result.get("shareID"):
                yield result["driver"], result["pool"], result["device"]
