"""Plays one side of a scenario on a control plane of its own."""

import asyncio
import sys
import time
from collections import defaultdict
from collections.abc import Iterable, Sequence
from contextlib import ExitStack
from statistics import mean
from typing import Final, NamedTuple

from harness.control_plane.background import in_background
from harness.control_plane.operator import ACCOUNT, SUBNET, Process, Site, eventually, install
from harness.week.feed import Change, follow, insist

from bench._overload.plane import limits, started
from bench._overload.scenarios import TENANTS, Job, Scenario, jobs
from bench._runs import SELF_TAINTING, failed_attempts, serve_webhook
from e2e import local
from e2e.cluster import Cluster
from sharing_affinity.kube.client import Client
from sharing_affinity.kubeconfig.login import Login

PATIENCE: Final = 180
"""Seconds after which an unbound pod counts with its wait so far."""


class Result(NamedTuple):
    waits: dict[str, float]
    """Mean seconds from the request that creates a pod to its binding: by priority, and for "all"."""
    counts: dict[str, float]
    """Means for a pod."""
    noise: float
    """Mean seconds of a binding request, beyond the delay of etcd."""


async def play(scenario: Scenario, side: str, seed: int) -> Result:
    """Measure kube-scheduler alone ("stock"), the "operator", or the operator with the "webhook"."""
    async with started(scenario) as plane, Client(Login(str(plane.cluster.kubeconfig))) as client:
        with ExitStack() as stack:
            await asyncio.to_thread(_prepare, plane.cluster, scenario, side, stack)
            await Pods(client, "warm").play(Job(tenant, lifetime=0.1) for tenant in TENANTS)
            await asyncio.sleep(3)  # for the release of their claims
            plane.etcd_delay, pods = scenario.etcd_delay, Pods(client, "job")
            await pods.play(jobs(scenario, seed))
            await asyncio.sleep(1)  # for the last Events
        events = await client.request("GET", "/api/v1/events", params={"fieldSelector": "type=Warning"})
        writes = plane.writes("job-")
        counts = {
            "attempts": scenario.pods - pods.unbound + failed_attempts(plane.cluster, r"\S+/job-"),
            "warnings": sum(one["involvedObject"]["name"].startswith("job-") for one in events["items"]),
            "PodScheduled=False": len(pods.refused),
            "writes": sum(write.user in ("kube-scheduler", ACCOUNT) for write in writes),
            "unbound": pods.unbound,
        }
    waits = {str(priority): mean(own) for priority, own in sorted(pods.waits.items(), reverse=True)}
    waits["all"] = sum(map(sum, pods.waits.values())) / scenario.pods
    binding = mean(one.seconds for one in writes if (one.user, one.verb) == ("kube-scheduler", "create"))
    return Result(waits, {k: n / scenario.pods for k, n in counts.items()}, binding - scenario.etcd_delay)


def _prepare(cluster: Cluster, scenario: Scenario, side: str, stack: ExitStack) -> None:
    site, operator = Site(cluster, TENANTS[0]), None
    if fenced := side != "stock":
        flags = ["--log-level=info", "--fence-settle=0", f"{SELF_TAINTING}={site.driver}", *limits(scenario)]
        operator = Process(install(cluster), *flags, python=sys.executable)
        stack.callback(operator.kill)
    for value in set(scenario.priorities) - {0}:
        body = {"metadata": {"name": f"p{value}"}, "value": value}
        cluster.request("POST", "/apis/scheduling.k8s.io/v1/priorityclasses", body)
    for node in (f"node-{number:02}" for number in range(scenario.nodes)):
        cluster.add_node(node)
        site.publish(node, slots=scenario.slots, extractors=(SUBNET,) if fenced else None, fenced=fenced)
    for tenant in TENANTS:
        cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": tenant}})
        for name in (f"net-{number}" for number in range(scenario.settings)):
            path = f"/apis/resource.k8s.io/v1/namespaces/{tenant}/resourceclaimtemplates"
            cluster.request(
                "POST", path, {"metadata": {"name": name}, "spec": {"spec": site.claim_spec(name)}}
            )
        local.wait_usable(cluster, tenant)
    if operator is not None:
        eventually("the operator to allocate", operator.allocating, process=operator)
        if side == "webhook":
            serve_webhook(cluster, operator)


class Pods:
    """Creates the pods of jobs, notes their waits, and ends them."""

    def __init__(self, client: Client, prefix: str) -> None:
        self._client, self._prefix = client, prefix
        self._bound: defaultdict[str, asyncio.Event] = defaultdict(asyncio.Event)
        self.waits: defaultdict[int, list[float]] = defaultdict(list)
        self.refused: set[str] = set()
        self.unbound = 0

    async def play(self, coming: Iterable[Job]) -> None:
        watch = follow(self._client, "/api/v1/pods", self._see)
        async with in_background(watch), asyncio.TaskGroup() as group:
            await asyncio.sleep(1)  # for the start of the watch
            for number, job in enumerate(coming):
                for index in range(job.pods):
                    group.create_task(self._live(f"{self._prefix}-{number}-{index}", job))

    def _see(self, changes: Sequence[Change]) -> None:
        for pod, _ in changes:
            name, conditions = pod["metadata"]["name"], pod["status"].get("conditions") or ()
            if pod["spec"].get("nodeName"):
                self._bound[name].set()
            elif any((one["type"], one["status"]) == ("PodScheduled", "False") for one in conditions):
                self.refused.add(name)

    async def _live(self, name: str, job: Job) -> None:
        spec = {
            "containers": [{"name": "main", "image": "none", "resources": {"claims": [{"name": "nic"}]}}],
            "resourceClaims": [{"name": "nic", "resourceClaimTemplateName": f"net-{job.setting}"}],
            "priorityClassName": f"p{job.priority}" if job.priority else "",
        }
        await asyncio.sleep(job.at)
        path, sent = f"/api/v1/namespaces/{job.tenant}/pods", time.monotonic()
        await insist(self._client, "POST", path, {"metadata": {"name": name}, "spec": spec})
        try:
            await asyncio.wait_for(self._bound[name].wait(), PATIENCE)
        except TimeoutError:
            self.unbound += 1
        self.waits[job.priority].append(time.monotonic() - sent)
        if job.lifetime:
            await asyncio.sleep(job.lifetime)
            await insist(self._client, "DELETE", f"{path}/{name}", {"gracePeriodSeconds": 0})
