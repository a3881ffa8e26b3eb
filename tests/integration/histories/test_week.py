"""A week of cluster life in fast motion: the operator among apps that come and go, priorities and evictions,
rolling updates, lost nodes, driver upgrades, hundreds of hopeless pods, and restarts of every component.

Each seed is a plan (`harness.week.plan`), so a seed that fails can be played again. The long week is also
played with preemption off, and without the operator, on devices that kube-scheduler allocates itself.
"""

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from typing import NamedTuple

import pytest
from harness.control_plane import pod_webhook
from harness.control_plane.background import in_background
from harness.control_plane.operator import Process, eventually, install
from harness.week.allocations import Allocations
from harness.week.evictions import Evictions
from harness.week.feed import Change, follow
from harness.week.judge import Judge
from harness.week.kubelets import Kubelets
from harness.week.manifests import node_name
from harness.week.plan import FILLER, End, LoseNode, Size, Start, draw, urgent
from harness.week.player import Player, Restarts

from e2e import interrupts, local
from e2e.cluster import Cluster
from e2e.controlplane import FEW_CONTROLLERS
from e2e.product import allow_evictions
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

pytestmark = pytest.mark.integration

CONTROLLERS = (
    *FEW_CONTROLLERS,
    "deployment-controller",
    "replicaset-controller",
    "job-controller",
    "ttl-after-finished-controller",
    "taint-eviction-controller",
    "pod-garbage-collector-controller",
)
SHORT = Size(nodes=30, seconds=40, pods=400)
CALM = Size(nodes=30, seconds=120, pods=700)
LONG = Size(nodes=100, seconds=600, pods=10_000)
REST = 120.0
"""Seconds without progress after which a pod that waits has been left behind."""
VIEWS = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitypools"

Timeline = list[tuple[float, str]]


@pytest.mark.parametrize("seed", [0])
@pytest.mark.long
def test_a_short_week(seed: int) -> None:
    with started() as cluster, Operator(cluster, "evict") as operator:
        asyncio.run(play(cluster, seed, SHORT, operator))


@pytest.mark.long
@pytest.mark.measures
@pytest.mark.parametrize("scheduler_qps", [1000, 50], ids=["calm", "equal-limits"])
def test_a_week_and_the_same_without_the_operator(scheduler_qps: int) -> None:
    """The operator has its default of 50 requests per second, which is also that of kube-scheduler."""
    outcomes = {}
    for mode in ("evict", "off"):
        with started(scheduler_qps) as cluster, Operator(cluster, mode) as operator:
            outcomes[mode] = asyncio.run(play(cluster, 0, CALM, operator))
    with started(scheduler_qps) as cluster:
        stock = asyncio.run(play(cluster, 0, CALM, None))

    for mode, ours in outcomes.items():
        print(f"{mode}/kube-scheduler: p50 {ours.p50 / stock.p50:.2f}, p99 {ours.p99 / stock.p99:.2f}")
    assert outcomes["evict"].refused == outcomes["off"].refused == []


@pytest.mark.long
@pytest.mark.measures
@pytest.mark.parametrize(
    ("mode", "webhook"),
    [("evict", True), ("evict", False), ("off", False), (None, False)],
    ids=["webhook", "evict", "off", "alone"],
)
def test_a_busy_week(mode: str | None, webhook: bool) -> None:
    """kube-scheduler and the operator may both send 1,000 requests per second."""
    limits = ("--kube-api-qps=1000", "--kube-api-burst=1000")
    with (
        started() as cluster,
        Operator(cluster, mode, *limits) if mode else nullcontext() as operator,
        pod_webhook.serving(cluster) if webhook else nullcontext(),
    ):
        asyncio.run(play(cluster, 1, LONG, operator))


class Outcome(NamedTuple):
    """Seconds from creation to binding of pods that fit, and the pods with a refused node."""

    p50: float
    p99: float
    refused: list[tuple[str, str]]


@contextmanager
def started(scheduler_qps: int = 1000) -> Iterator[Cluster]:
    interrupts.end_in_order()
    options = local.Options(
        name=f"pytest-week-{os.getpid()}", nodes=0, controllers=CONTROLLERS, scheduler_qps=scheduler_qps
    )
    cluster = local.up(options)
    try:
        yield cluster
    finally:
        cluster.down()


class Operator:
    """One operator with its shipped settings and a mode of preemption, in place of the Deployment that would
    start it again."""

    def __init__(self, cluster: Cluster, mode: str, *flags: str) -> None:
        self.mode, self._flags = mode, flags
        self._kubeconfig = install(cluster)
        if mode == "evict":
            allow_evictions(cluster)
        self.process = self._start()

    def _start(self) -> Process:
        return Process(self._kubeconfig, "--log-level", "info", "--lock-preemption", self.mode, *self._flags)

    def __enter__(self) -> Operator:
        eventually("the operator to allocate", self.process.allocating, process=self.process)
        return self

    def __exit__(self, *_: object) -> None:
        self._end(kill=False)

    def restart(self, kill: bool) -> None:
        self._end(kill)
        self.process = self._start()

    def until_started(self) -> None:
        """An operator ends if it finds no API server at its start, and here no kubelet tries again."""
        process = self.process
        eventually("the operator to start", lambda: process.said('"event": "starting"'), REST, process)

    def _end(self, kill: bool) -> None:
        by_itself = self.process.process.poll() is not None
        if kill:
            self.process.kill()
        else:
            self.process.stop()
        print(f"--- operator, exit {self.process.process.returncode} ---\n{self.process.log[-5000:]}")
        assert not by_itself, "the operator ended by itself"


async def play(cluster: Cluster, seed: int, size: Size, operator: Operator | None) -> Outcome:
    """Play the seed's plan, let the cluster come to rest, end everything; fail on what the judge finds."""
    judge, allocations, plan = Judge(keyed=operator is not None), Allocations(), draw(seed, size)
    evictions, evicts = Evictions(), operator is not None and operator.mode == "evict"
    timeline: Timeline = []
    async with Client(Login(str(cluster.kubeconfig))) as client:
        kubelets = Kubelets(client)

        def see_pods(changes: Sequence[Change]) -> None:
            for pod, there in changes:
                judge.see_pod(pod, there, time.monotonic())
                allocations.see_pod(pod, there)
                evictions.see_pod(pod, there)
                kubelets.see(pod, there)

        def see_claims(changes: Sequence[Change]) -> None:
            known = len(judge.double)
            judge.see_claims(changes)
            timeline.extend((time.monotonic(), problem) for problem in judge.double[known:])
            for claim, there in changes:
                allocations.see_claim(claim, there, time.monotonic())

        def see_views(changes: Sequence[Change]) -> None:
            for view, there in changes:
                judge.see_view(view, there)

        watching = [
            follow(client, path, see)
            for path, see in (
                ("/api/v1/pods", see_pods),
                ("/apis/resource.k8s.io/v1/resourceclaims", see_claims),
                *([(VIEWS, see_views)] if operator else []),
            )
        ]
        async with in_background(*watching, kubelets.raise_errors()):
            player = Player(
                client, kubelets, restarts(cluster, operator, timeline), fenced=operator is not None
            )
            await player.prepare(size.nodes)
            began = time.monotonic()
            await player.play(plan)
            took = time.monotonic() - began
            if evicts and not evictions.victims:
                # On a slow machine, all urgent jobs can come before the filler has its devices.
                await rest(judge.left_behind)
                await player.play([(0, Start(urgent("late")))])
                await rest(lambda: [] if evictions.victims else ["an eviction"])
            await player.play([(0, End(FILLER))])
            left_behind = await rest(lambda: judge.left_behind() + judge.closed() + evictions.plans_left())
            await player.end()
            leaks = await rest(lambda: judge.leaks() + judge.closed())
    who = f"operator, {operator.mode}" if operator else "kube-scheduler alone"
    waits = sorted((seconds, pod) for pod, seconds in judge.waits.items())
    slowest = waits[len(waits) * 99 // 100 :]
    p50, p99 = waits[len(waits) // 2][0], slowest[0][0]
    print(f"{who}, seed {seed}: {judge.pods} pods in {took:.0f} s, {len(evictions.victims)} evicted")
    print(f"{allocations.given_way} allocations gave way")
    for priority in sorted(set(judge.priorities.values()), reverse=True):
        own = [seconds for seconds, pod in waits if judge.priorities[pod] == priority]
        median, late = own[len(own) // 2], own[len(own) * 99 // 100]
        print(f"priority {priority}: {len(own)} pods, p50 {median:.2f} s, p99 {late:.2f} s")
    print(f"from creation to binding: p50 {p50:.2f} s, p99 {p99:.2f} s; the slowest:")
    for seconds, pod in slowest[-10:]:
        created, seen = judge.created[pod], allocations.last_seen(pod)
        allocated = "" if seen is None else f", allocated after {max(0.0, seen - created):.2f} s"
        print(f"  {pod}: created at {created - began:.1f} s{allocated}, bound after {seconds:.2f} s")
    # A node can be lost between allocation and binding, which no choice avoids.
    lost = {node_name(action.node) for _, action in plan if isinstance(action, LoseNode)}
    cleared = allocations.refused()
    refused = [(pod, node) for pod, node in cleared if node not in lost]
    print(
        f"refused nodes: {len(refused)} {refused[:10]}, and {len(cleared) - len(refused)} that the plan loses"
    )
    print(f"devices given out twice: {len(judge.double)}")
    for moment, what in sorted(timeline) if judge.double else ():
        print(f"  {moment - began:.1f} s: {what}")
    # In the busy week, a device can be overbooked with kube-scheduler 1.37 alone: see test_overbooking.
    if operator or size is not LONG:
        assert judge.double == []
    assert (evictions.mistakes(), left_behind, leaks) == ([], [], [])
    assert bool(evictions.victims) == evicts
    return Outcome(p50, p99, refused)


def restarts(cluster: Cluster, operator: Operator | None, timeline: Timeline) -> Restarts:
    def restart(name: str, kill: bool) -> None:
        if name == "apiserver" and operator is not None:
            operator.until_started()
        timeline.append((time.monotonic(), f"{name} ends"))
        cluster.restart(name, kill9=kill)
        timeline.append((time.monotonic(), f"{name} is back"))

    def component(name: str) -> Callable[[bool], Awaitable[None]]:
        return lambda kill: asyncio.to_thread(restart, name, kill)

    found = {name: component(name) for name in ("scheduler", "controller-manager", "apiserver")}
    if operator is not None:
        found["operator"] = lambda kill: asyncio.to_thread(operator.restart, kill)
    return found


async def rest(look: Callable[[], Sequence[str]]) -> Sequence[str]:
    """Wait until ``look`` finds nothing. Returns what it still finds if for a while nothing goes away for the
    first time.

    So a slow machine needs more time, and does not fail. Apps may still create pods meanwhile. Something that
    comes and goes is a failure.
    """
    found, gone, since = look(), set[str](), time.monotonic()
    while found and time.monotonic() < since + REST:
        await asyncio.sleep(0.5)
        before, found = found, look()
        if ended := set(before) - set(found) - gone:
            gone |= ended
            since = time.monotonic()
    return found
