"""Whether the operator's memory stays level during an hour of churn, with all features on.

One control plane with hand-made nodes, played kubelets and an adopted driver. Eviction, repacking, extended
resources, shareWithin and a node group are on. Every 40 s a namespace comes, and it goes after 200 s. It has
Deployments and Jobs with pods of real size, a rollout to another value, and an urgent Job. No name or value
comes twice. The node group has too few devices and never grows, so pods wait there and holders are evicted.

Target: the resident memory at the end is at most 1.05 of that after ten minutes. Each is the median of a
minute. A run of less than twenty minutes compares with its middle. Exit code 1 when the target is missed, or
when the operator has stopped allocating. Pages of files are left out, since the kernel drops them at will.
"""

import argparse
import asyncio
import itertools
import os
import time
from collections.abc import Sequence
from statistics import median

from harness.control_plane import adopted, extended
from harness.control_plane.operator import APPLY, MERGE, SUBNET, Process, Site, install
from harness.engine.node_groups import POOL, node_group
from harness.week.feed import Change, follow
from harness.week.manifests import SECONDS

from bench._real_pods import VerboseKubelets, template
from bench._runs import DEVICES, Bench, Json, mebibytes, running, show, until
from e2e import local
from e2e.controlplane import FEW_CONTROLLERS
from e2e.product import MANIFESTS, allow_evictions, allow_moves
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import NODE_GROUPS
from sharing_affinity.kubeconfig.login import Login

GROWTH = 1.05
PERIOD, SAMPLE, PROGRESS = 40, 5, 120
"""Seconds between two namespaces, two readings of the memory, and two lines of progress."""
GROUP_NODES, URGENT, RESOURCE = 2, 100, "example.com/nic"
CONTROLLERS = ("deployment", "replicaset", "job", "ttl-after-finished", "disruption")
FEATURES = ("--lock-preemption=evict", "--repack=true")
COUNTERS = {
    "decisions": "decisions_total",
    "closings": "closings_total",
    "evictions": "evictions_total",
    "moves": "moved_pods_total",
    "asked nodes": "node_group_asked_nodes",
    "pending": "pending_pods",
}


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when the target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench endurance", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--minutes", type=int, default=60)
    parser.add_argument("--nodes", type=int, default=50)
    parser.add_argument("--python", help="run the operator with this Python")
    parser.set_defaults(raised_limits=False)
    args = parser.parse_args(argv)
    if args.minutes < 2 or args.nodes < 10:
        parser.error("a run needs at least 2 minutes and 10 nodes")
    controllers = (*FEW_CONTROLLERS, *(f"{name}-controller" for name in CONTROLLERS))
    cluster = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0, controllers=controllers))
    try:
        install(cluster)
        allow_evictions(cluster)
        allow_moves(cluster)
        extended.turn_on(cluster)
        cluster.kubectl(*APPLY, "-k", str(MANIFESTS / "components/autoscaling"))
        missed = asyncio.run(Churn(cluster, Client(Login(str(cluster.kubeconfig))), args).endure())
    finally:
        cluster.down()
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


class Churn(Bench):
    shared: Site
    finished = 0
    """Pods with a device that have succeeded."""

    async def endure(self) -> list[str]:
        """Returns the missed targets."""
        async with self.admin:
            await self._adopt()
            self._kubelets = VerboseKubelets(self.admin)
            with running(self.cluster, self.args, more=FEATURES) as operator:
                await until("the driver to be ready", lambda: adopted.is_ready(self.shared), operator)
                async with asyncio.TaskGroup() as group:
                    pods = follow(self.admin, "/api/v1/pods", self._see)
                    tasks = [*map(group.create_task, (pods, self._kubelets.raise_errors(), self._tenants()))]
                    missed = await self._observe(operator)
                    for task in tasks:
                        task.cancel()
        return missed

    async def _adopt(self) -> None:
        """Make the nodes, the driver with its two classes, and the node group."""
        site = self.shared = Site(self.cluster, "endurance")
        for number in range(self.args.nodes):
            node = site.node(f"node-{number:02}", labels=POOL if number < GROUP_NODES else None)
            site.publish(node, DEVICES[:2], slots=4, extractors=None, fenced=False)
        site.declare(SUBNET, shareWithin="Namespace")
        spec = {
            "extendedResourceName": RESOURCE,
            "selectors": [{"cel": {"expression": f'device.driver == "{site.driver}"'}}],
            "config": site.claim_spec("extended")["devices"]["config"],
        }
        converted = {"metadata": {"name": "extended", "labels": extended.CONVERT}, "spec": spec}
        group = node_group(deviceClassNames=[site.device_class]) | {"metadata": {"name": "nics"}}
        await self.create([(extended.CLASSES, converted), (NODE_GROUPS.path, group)])
        await self.priority_classes(URGENT)

    def _see(self, changes: Sequence[Change]) -> None:
        for pod, there in changes:
            self._kubelets.see(pod, there)
            if not there and pod["status"]["phase"] == "Succeeded" and "resourceClaims" in pod["spec"]:
                self.finished += 1

    async def _observe(self, operator: Process) -> list[str]:
        """Read the memory until the end. Returns the missed targets."""
        began, spent, memory, finished = time.monotonic(), sum(self.cpu(operator).values()), [], []
        spent += time.process_time()
        for second in range(SAMPLE, self.args.minutes * 60 + 1, SAMPLE):
            await asyncio.sleep(began + second - time.monotonic())
            if operator.process.poll() is not None:
                return [f"the operator has ended:\n{operator.log[-5000:]}"]
            memory.append(mebibytes(operator, "RssAnon"))
            finished.append(self.finished)
            if second % PROGRESS == 0 or second == self.args.minutes * 60:
                cores = (sum(self.cpu(operator).values()) + time.process_time() - spent) / second
                figures = {"MiB": memory[-1], "with files": mebibytes(operator), "all cores": cores}
                figures["finished pods"] = self.finished
                for name, metric in COUNTERS.items():
                    figures[name] = await asyncio.to_thread(operator.metric, metric)
                show(f"{second // 60} min", figures | {"errors": operator.said('"level": "error"')})
        minute, early = 60 // SAMPLE, min(10, self.args.minutes // 2)
        first, last = median(memory[(early - 1) * minute : early * minute]), median(memory[-minute:])
        ratio = last / first
        print(f"{first:.1f} MiB after {early} min, {last:.1f} at the end: {ratio:.3f} (target {GROWTH})")
        targets = {
            "memory": ratio <= GROWTH,
            "no Job ran in the last minute": finished[-1] > finished[-minute],
        }
        return [text for text, met in targets.items() if not met]

    async def _tenants(self) -> None:
        async with asyncio.TaskGroup() as group:
            for number in itertools.count():
                group.create_task(self._tenant(number))
                await asyncio.sleep(PERIOD)

    async def _tenant(self, number: int) -> None:
        """Play the life of one namespace."""
        name, workloads = f"tenant-{number}", itertools.count(10 * number)
        apps, batch = (f"/apis/{group}/v1/namespaces/{name}" for group in ("apps", "batch"))

        async def pods(value: str = "", **spec: object) -> Json:
            workload = next(workloads)
            claim = {"resourceClaimTemplateName": f"{value}-{workload}"} if value else {}
            for made in claim.values():
                body = {"metadata": {"name": made}, "spec": {"spec": self.shared.claim_spec(made)}}
                path = f"/apis/resource.k8s.io/v1/namespaces/{name}/resourceclaimtemplates"
                await self.admin.request("POST", path, body=body)
            found = template(workload, **claim)
            found["spec"] |= spec
            return found

        async def deploy(role: str, replicas: int, pod: Json) -> None:
            pod["metadata"]["annotations"]["sharingaffinity.dev/delete-by-device"] = "true"
            selector = {"matchLabels": pod["metadata"]["labels"]}
            spec = {"replicas": replicas, "selector": selector, "template": pod}
            await self.create(
                [(f"{apps}/deployments", {"metadata": {"name": f"{role}-{number}"}, "spec": spec})]
            )

        async def run(role: str, count: int, pod: Json) -> None:
            pod["metadata"]["annotations"][SECONDS] = "8"
            pod["spec"]["restartPolicy"] = "Never"
            spec = {"completions": count, "parallelism": count, "ttlSecondsAfterFinished": 2, "template": pod}
            await self.create([(f"{batch}/jobs", {"metadata": {"name": f"{role}-{number}"}, "spec": spec})])

        await self.namespace(name)
        await deploy("plain", 1, await pods())
        await deploy("web", 2, await pods("web"))
        await deploy("scarce", 2, await pods("scarce", nodeSelector=POOL))
        await asyncio.sleep(PERIOD * 1.25)
        await run("batch", 2, await pods("batch"))
        converted = await pods()
        converted["spec"]["containers"][0]["resources"]["limits"][RESOURCE] = "1"
        await run("extended", 1, converted)
        await asyncio.sleep(PERIOD * 1.25)
        rollout = {
            "spec": {"template": {"spec": {"resourceClaims": (await pods("web"))["spec"]["resourceClaims"]}}}
        }
        await self.admin.request(
            "PATCH", f"{apps}/deployments/web-{number}", body=rollout, content_type=MERGE
        )
        await asyncio.sleep(PERIOD * 1.25)
        await run("urgent", 1, await pods("urgent", nodeSelector=POOL, priorityClassName=f"p{URGENT}"))
        await asyncio.sleep(PERIOD * 1.25)
        await self.delete(f"/api/v1/namespaces/{name}")
