"""Replays pods that come, go and are moved, and checks a policy's answers with no code of the product.

The policy sees each pod from its arrival. No pod may wait while it fits, and none may move unless one waits.
The new pod of a move starts first, so it must fit beside the old one. A move takes no time.
"""

import heapq
from collections.abc import Sequence
from typing import Protocol

from bench._trace.judge import Host, Place, ReplayError, check
from bench._trace.timed_judge import Stay
from bench._trace.timelines import Timeline
from bench._trace.workload import Pod

Starts = Sequence[tuple[int, Place]]
"""The numbers of pods and their new places, in order. A pod that has a place already is moved."""


class MovingPolicy(Protocol):
    def arrive(self, number: int, pod: Pod, now: float) -> Starts: ...

    def leave(self, number: int, pod: Pod, now: float) -> Starts: ...


def stays(timeline: Timeline, policy: MovingPolicy) -> dict[int, list[Stay]]:
    """Return where and when the pods began, by their numbers. Each move adds a stay."""
    jobs, hosts = timeline.jobs, [Host(node) for node in timeline.nodes]
    found: dict[int, list[Stay]] = {}
    waiting: set[int] = set()
    events = sorted((job.arrival, True, number) for number, job in enumerate(jobs))

    def release(number: int) -> None:
        place = found[number][-1].place
        hosts[place.node].add(jobs[number].pod, place.gpus, -1)

    def start(number: int, place: Place, now: float) -> None:
        job = jobs[number]
        check(hosts, number, job.pod, place)
        hosts[place.node].add(job.pod, place.gpus)
        if number in waiting:
            waiting.remove(number)
            heapq.heappush(events, (now + job.seconds, False, number))
        elif waiting:
            release(number)
        else:
            raise ReplayError(f"pod {number} was moved, but no pod waits")
        found.setdefault(number, []).append(Stay(place, now))

    while events and events[0][0] <= timeline.end:
        now, arrives, number = heapq.heappop(events)
        if arrives:
            waiting.add(number)
        else:
            release(number)
        for started, place in (policy.arrive if arrives else policy.leave)(number, jobs[number].pod, now):
            start(started, place, now)
        for other in waiting:
            if any(host.usable(jobs[other].pod) is not None for host in hosts):
                raise ReplayError(f"pod {other} waits, but it fits")
    return found
