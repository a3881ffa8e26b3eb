"""The policies that warm placement is compared with. They place pods with one GPU."""

import math
from bisect import bisect_right
from collections import Counter, defaultdict
from random import Random

from bench._trace.judge import Host, Place
from bench._trace.references import kube_scheduler
from bench._trace.timelines import Timeline
from bench._trace.workload import WHOLE, Pod


class Scheduler:
    """A model of kube-scheduler. It takes any of the best nodes, and there the first GPU with room."""

    def __init__(self, timeline: Timeline) -> None:
        self._hosts, self._random = [Host(node) for node in timeline.nodes], Random(timeline.seed)

    def place(self, number: int, pod: Pod) -> Place | None:
        offers = {
            node: kube_scheduler(host, pod, usable)
            for node, host in enumerate(self._hosts)
            if (usable := host.usable(pod))
        }
        if not offers:
            return None
        node = min(offers, key=lambda node: (offers[node][0], self._random.random()))
        self._hosts[node].add(pod, gpus := tuple(offers[node][1]))
        return Place(node, gpus)

    def remove(self, number: int, pod: Pod, place: Place) -> None:
        self._hosts[place.node].add(pod, place.gpus, -1)


class Simple:
    """Joins the fullest lock, else takes a free GPU with the setting, else the one free for longest."""

    def __init__(self, timeline: Timeline) -> None:
        self._hosts = [Host(node) for node in timeline.nodes]
        self._settings: dict[Place, str] = {}
        self._freed: dict[Place, int] = {}
        self._departures = 0

    def place(self, number: int, pod: Pod) -> Place | None:
        usable = [Place(n, (gpu,)) for n, host in enumerate(self._hosts) for gpu in host.usable(pod) or ()]
        if not usable:
            return None
        if warm := [place for place in usable if self._settings.get(place) == pod.setting]:
            place = min(warm, key=lambda place: self._hosts[place.node].free[place.gpus[0]])
        else:
            unused = (place for place in usable if place not in self._settings)
            place = next(unused, None) or self._overwritten(number, usable)
        self._hosts[place.node].add(pod, place.gpus)
        self._settings[place] = pod.setting
        return place

    def remove(self, number: int, pod: Pod, place: Place) -> None:
        self._hosts[place.node].add(pod, place.gpus, -1)
        self._departures += 1
        self._freed[place] = self._departures

    def _overwritten(self, number: int, free: list[Place]) -> Place:
        return min(free, key=self._freed.__getitem__)


class Foreseeing(Simple):
    """Overwrites the GPU that will be missed last: when its setting next needs all GPUs that have it now.

    It knows all arrivals and durations, but not the delays that its own loads cause. So it is not a bound.
    """

    def __init__(self, timeline: Timeline) -> None:
        super().__init__(timeline)
        self._needs: dict[tuple[str, int], list[int]] = defaultdict(list)
        """For a setting and a number of GPUs, the pods at whose arrival the setting needs that many."""
        running: dict[str, list[tuple[float, int]]] = defaultdict(list)
        for number, (arrival, seconds, pod) in enumerate(timeline.jobs):
            alive = [(end, share) for end, share in running[pod.setting] if end > arrival]
            running[pod.setting] = alive = [*alive, (arrival + seconds, pod.share)]
            self._needs[pod.setting, math.ceil(sum(share for _, share in alive) / WHOLE)].append(number)

    def _overwritten(self, number: int, free: list[Place]) -> Place:
        copies = Counter(self._settings.values())

        def missed_at(place: Place) -> float:
            setting = self._settings[place]
            needs = self._needs[setting, copies[setting]]
            return needs[index] if (index := bisect_right(needs, number)) < len(needs) else math.inf

        return max(free, key=missed_at)
