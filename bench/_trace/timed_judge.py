"""Replays pods that come and go, and checks and measures a policy's answers with no code of the product.

A pod is offered to the policy as soon as it fits on a node, the oldest first, and must then be placed.
A GPU keeps its setting after its last pod, and takes time to load another. A pod works when the load is done.

A policy that is blind to settings can put a pod on a GPU that is in use with another setting. That pod keeps
its share, and waits until the GPU's working pods have ended.
"""

import heapq
import math
from collections import defaultdict
from dataclasses import dataclass, field
from statistics import fmean
from typing import NamedTuple

from bench._trace.judge import Host, Place, Policy, ReplayError, check
from bench._trace.timelines import HOUR, Timeline
from bench._trace.workload import Pod


class Outcome(NamedTuple):
    """Only pods that arrive after time 0 are counted."""

    pods: float
    loads: float
    """How often a GPU loaded a setting, its first one too."""
    wrong: float
    """The pods that were put on a GPU in use with another setting."""
    waited: float
    """The pods that fit on no node when they arrived."""
    hours: float
    """How long all pods waited for a node."""
    mean: float
    """The seconds from a pod's arrival until it can work, or until the end of the replay."""
    p95: float


class Stay(NamedTuple):
    place: Place
    began: float


@dataclass
class _Gpu:
    setting: str | None = None
    loaded: float = 0.0
    """When the latest load ends."""
    users: set[int] = field(default_factory=set)
    blocked: list[int] = field(default_factory=list)


def replay(timeline: Timeline, policy: Policy, load_seconds: float, *, blind: bool = False) -> Outcome:
    return _Replay(timeline, policy, load_seconds, blind).run()


def stays(timeline: Timeline, policy: Policy) -> dict[int, Stay]:
    """Replay without loads. Return where and when the pods began, by their numbers."""
    (played := _Replay(timeline, policy, 0, blind=False)).run()
    return played.stays()


class _Replay:
    def __init__(self, timeline: Timeline, policy: Policy, load_seconds: float, blind: bool) -> None:
        self._jobs, self._end = timeline.jobs, timeline.end
        self._policy, self._load_seconds = policy, load_seconds
        self._pods: list[Pod] = [job.pod._replace(setting="") if blind else job.pod for job in self._jobs]
        self._hosts = [Host(node) for node in timeline.nodes]
        self._gpus: dict[tuple[int, int], _Gpu] = defaultdict(_Gpu)
        self._places: dict[int, Place] = {}
        self._placed_at: dict[int, float] = {}
        self._works_at: dict[int, float] = {}
        self._waiting: list[int] = []
        self._endings: list[tuple[float, int]] = []
        self._now = 0.0
        self._loads = self._wrong = 0

    def run(self) -> Outcome:
        for number, job in enumerate(self._jobs):
            self._advance(job.arrival)
            if any(host.usable(self._pods[number]) is not None for host in self._hosts):
                self._place(number)
            else:
                self._waiting.append(number)
        self._advance(self._end)
        arrivals = {number: job.arrival for number, job in enumerate(self._jobs) if job.arrival}
        waits = [self._placed_at.get(number, self._end) - arrival for number, arrival in arrivals.items()]
        delays = sorted(self._works_at.get(n, self._end) - arrival for n, arrival in arrivals.items()) or [
            0.0
        ]
        waited, p95 = sum(wait > 0 for wait in waits), delays[math.ceil(0.95 * len(delays)) - 1]
        return Outcome(len(arrivals), self._loads, self._wrong, waited, sum(waits) / HOUR, fmean(delays), p95)

    def stays(self) -> dict[int, Stay]:
        return {number: Stay(place, self._placed_at[number]) for number, place in self._places.items()}

    def _advance(self, until: float) -> None:
        while self._endings and self._endings[0][0] <= until:
            self._now, number = heapq.heappop(self._endings)
            self._leave(number)
        self._now = until

    def _place(self, number: int) -> None:
        pod = self._pods[number]
        if (place := self._policy.place(number, pod)) is None:
            raise ReplayError(f"pod {number} was refused, but it fits")
        check(self._hosts, number, pod, place)
        self._hosts[place.node].add(pod, place.gpus)
        self._places[number], self._placed_at[number] = place, self._now
        if busy := self._obstacle(number):
            busy.blocked.append(number)
            self._wrong += bool(self._jobs[number].arrival)
        else:
            self._prepare(number)

    def _gpus_of(self, number: int) -> list[_Gpu]:
        place = self._places[number]
        return [self._gpus[place.node, gpu] for gpu in place.gpus]

    def _obstacle(self, number: int) -> _Gpu | None:
        setting = self._jobs[number].pod.setting
        return next((gpu for gpu in self._gpus_of(number) if gpu.users and gpu.setting != setting), None)

    def _prepare(self, number: int) -> None:
        job, gpus = self._jobs[number], self._gpus_of(number)
        for gpu in gpus:
            if gpu.setting != job.pod.setting and job.arrival:
                self._loads += 1
                gpu.loaded = self._now + self._load_seconds
            gpu.setting = job.pod.setting
            gpu.users.add(number)
        self._works_at[number] = max(self._now, *(gpu.loaded for gpu in gpus))
        heapq.heappush(self._endings, (self._works_at[number] + job.seconds, number))

    def _leave(self, number: int) -> None:
        pod, place, blocked = self._pods[number], self._places[number], []
        host = self._hosts[place.node]
        host.add(pod, place.gpus, -1)
        self._policy.remove(number, pod, place)
        for gpu in self._gpus_of(number):
            gpu.users.remove(number)
            blocked += gpu.blocked
            gpu.blocked = []
        for other in blocked:
            if busy := self._obstacle(other):
                busy.blocked.append(other)
            else:
                self._prepare(other)
        for other in list(self._waiting):
            if host.usable(self._pods[other]) is not None:
                self._waiting.remove(other)
                self._place(other)
