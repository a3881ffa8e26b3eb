"""The policies that the product is compared with. Each gives a pod the cheapest of all nodes.

Best fit and FGD follow Weng et al., "Beware of Fragmentation: Scheduling GPU-Sharing Workloads with
Fragmentation Gradient Descent", USENIX ATC 2023. Scores are whole numbers, as in kube-scheduler, and a tie
goes to the first node. Settings only filter GPUs.
"""

import heapq
import math
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache
from typing import Final

from bench._trace.judge import Host, Place
from bench._trace.workload import WHOLE, Node, Pod, Workload

Offer = tuple[int, Sequence[int]]
"""A cost, and the GPUs for the pod."""
Rule = Callable[[Host, Pod, list[int]], Offer | None]
"""Makes the offer of a node on which a pod fits, from its usable GPUs."""
WASTEFUL: Final = ("exclusive", "partition")
"""These policies refuse pods that would fit."""
_LARGEST: Final = Node(128_000, 0, 8)
_TYPICAL: Final = 0.95


class Cheapest:
    """A policy of a rule. Each kind of pod keeps a heap of offers, so only changed nodes are scored again."""

    def __init__(self, hosts: Sequence[Host], rule: Rule) -> None:
        self._hosts, self._rule = hosts, rule
        self._changed = list(range(len(hosts)))
        self._versions = [0] * len(hosts)
        self._offers: dict[Pod, list[tuple[int, int, int, Sequence[int]]]] = {}
        self._seen: dict[Pod, int] = {}

    def place(self, number: int, pod: Pod) -> Place | None:
        kind = pod if pod.share % WHOLE else pod._replace(setting="")
        offers = self._offers.setdefault(kind, [])
        for node in set(self._changed[self._seen.get(kind, 0) :]):
            usable = self._hosts[node].usable(pod)
            if usable is not None and (offer := self._rule(self._hosts[node], pod, usable)):
                heapq.heappush(offers, (offer[0], node, self._versions[node], offer[1]))
        self._seen[kind] = len(self._changed)
        while offers:
            _, node, version, gpus = heapq.heappop(offers)
            if version == self._versions[node]:
                self.add(pod, place := Place(node, tuple(gpus)))
                return place
        return None

    def add(self, pod: Pod, place: Place, count: int = 1) -> None:
        self._hosts[place.node].add(pod, place.gpus, count)
        self._versions[place.node] += 1
        self._changed.append(place.node)

    def remove(self, number: int, pod: Pod, place: Place) -> None:
        self.add(pod, place, -1)


def kube_scheduler(host: Host, pod: Pod, usable: list[int]) -> Offer:
    """Score by LeastAllocated and BalancedAllocation, and take the first GPUs. Replicas are not spread."""
    node = host.node

    def balance(cpu: int, memory: int) -> int:
        skew = (node.cpu - cpu) / node.cpu - (node.memory - memory) / node.memory
        return int(100 * (1 - abs(skew) / 2))

    cpu, memory = host.cpu - pod.cpu, host.memory - pod.memory
    free = (100 * cpu // node.cpu + 100 * memory // node.memory) // 2
    gain = (balance(cpu, memory) - balance(host.cpu, host.memory)) // 2
    return -(free + gain), usable[: pod.gpus]


def device_plugin(host: Host, pod: Pod, usable: list[int]) -> Offer:
    """Take kube-scheduler's node, and there the emptiest GPUs, as NVIDIA's device plugin does."""
    return kube_scheduler(host, pod, sorted(usable, key=lambda gpu: -host.free[gpu]))


def best_fit(host: Host, pod: Pod, usable: list[int]) -> Offer:
    """Leave the least CPU and GPU capacity, as shares of the largest node, and take the fullest GPUs."""
    rest = (host.cpu - pod.cpu) / _LARGEST.cpu + (sum(host.free) - pod.size) / (_LARGEST.gpus * WHOLE)
    return -int(100 - 50 * rest), sorted(usable, key=lambda gpu: host.free[gpu])[: pod.gpus]


def fgd(pods: Sequence[Pod]) -> Rule:
    """Add the least GPU capacity that a typical pod cannot use. FGD knows 95 % of the pods beforehand."""
    typical: Counter[tuple[int, int, int, tuple[str, ...]]] = Counter()
    for shape, count in Counter((pod.cpu, pod.gpus, pod.share, pod.models) for pod in pods).most_common():
        if typical.total() >= _TYPICAL * len(pods):
            break
        typical[shape] = count
    levels = sorted({0} | {cpu for cpu, *_ in typical})

    @cache
    def at_level(level: int, free: tuple[int, ...], model: str) -> float:
        usable = 0
        for (cpu, gpus, share, models), count in typical.items():
            if models and model not in models:
                continue
            if gpus and cpu <= level and len(large := [one for one in free if one >= share]) >= gpus:
                usable += count * sum(large)
        return sum(free) - usable / typical.total()

    def fragments(cpu: int, free: Sequence[int], model: str) -> float:
        return at_level(levels[bisect_right(levels, cpu) - 1], tuple(sorted(free)), model)

    def rule(host: Host, pod: Pod, usable: list[int]) -> Offer:
        before = fragments(host.cpu, host.free, host.node.model)

        def offer(gpus: list[int]) -> Offer:
            free = [one - pod.share if gpu in gpus else one for gpu, one in enumerate(host.free)]
            growth = fragments(host.cpu - pod.cpu, free, host.node.model) - before
            return -int(100 / (1 + math.exp(growth / WHOLE))), gpus

        if pod.gpus != 1:
            return offer(usable[: pod.gpus])
        sizes = [host.free[gpu] for gpu in usable]
        return min(offer([usable[sizes.index(size)]]) for size in set(sizes))

    return rule


def _among(allowed: Callable[[Host, Pod, int], bool]) -> Rule:
    """Restrict kube-scheduler to some GPUs."""

    def rule(host: Host, pod: Pod, usable: list[int]) -> Offer | None:
        gpus = [gpu for gpu in usable if allowed(host, pod, gpu)]
        return kube_scheduler(host, pod, gpus) if len(gpus) >= pod.gpus else None

    return rule


def _partition(hosts: Sequence[Host], pods: Sequence[Pod]) -> Rule:
    """Give each setting a fixed set of GPUs, sized by the exact demand. Whole GPUs come from one more set."""

    def group(pod: Pod) -> str:
        return "whole" if pod.share == WHOLE else pod.setting

    demand: Counter[str] = Counter()
    for pod in pods:
        demand[group(pod)] += pod.size
    gpus = [(host, gpu) for host in hosts for gpu in range(host.node.gpus)]
    owners: dict[tuple[Host, int], str] = {}
    served = 0
    for name in sorted(demand):
        served += demand[name]
        owners |= dict.fromkeys(gpus[len(owners) : round(len(gpus) * served / demand.total())], name)
    return _among(lambda host, pod, gpu: owners[host, gpu] == group(pod))


def names_for(workload: Workload) -> list[str]:
    """Name the references of a workload. kube-scheduler can share GPUs only if all pods have one setting."""
    return ["FGD", "best fit", "kube-scheduler" if workload.case.settings == 1 else "partition", "exclusive"]


def reference(name: str, workload: Workload) -> Cheapest:
    hosts = [Host(node) for node in workload.nodes]
    rules: dict[str, Callable[[], Rule]] = {
        # FGD does better if its typical pods include those without GPUs, as in the paper.
        "FGD": lambda: fgd(workload.drawn or workload.pods),
        "best fit": lambda: best_fit,
        "kube-scheduler": lambda: kube_scheduler,
        "device plugin": lambda: device_plugin,
        "exclusive": lambda: _among(lambda host, _, gpu: host.free[gpu] == WHOLE),
        "partition": lambda: _partition(hosts, workload.pods),
    }
    rule = rules[name]()
    if workload.case.cpu_pods != "bound":
        return Cheapest(hosts, rule)
    return Cheapest(hosts, lambda host, pod, gpus: (rule if pod.gpus else kube_scheduler)(host, pod, gpus))
