"""How fast missing nodes are planned and asked for.

**The plan**, in the engine alone: 1,000 nodes with 2 locked devices of 4 slots and 10 pods each, and 5,000
waiting pods with 1, 1,000 or 5,000 values. *Woken*: a node has changed, so no refusal is certain any more,
as in a cluster that is never idle. Target: at most 2 s of CPU.

**The operator**, in the cluster of `newcomers --lock-preemption`, whose locked nodes are a node group. First
ten pods come one by one, each needing a node. Target: its ask pod exists at most 5 s after the pod. Then
5,000 pods wait, and a new operator starts. Newcomers come while it plans, and one more pod needs a node.
Targets: the newcomers' 99th percentile is at most 1 s, and that pod gets its ask pod as soon.

Exit code 1 when a target is missed.
"""

import argparse
import asyncio
import itertools
import os
import time
import uuid
from collections.abc import Iterator, Sequence

from harness.builders import objects
from harness.control_plane.operator import ROOT, install
from harness.engine.node_groups import ZONE, finish, machine, node_group

from bench._observer import Seen
from bench._runs import Json, running, show
from bench.engine import CONTAINERS, claim, node_name
from bench.engine import running as plain_pods
from bench.newcomers import LOCKED, Newcomers
from e2e import local
from sharing_affinity.api.sharing.placeholders import ASK, KEEP, NAMESPACE, ROLE_LABEL
from sharing_affinity.engine import Applied, Engine, Options
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.kinds import NODE_GROUPS
from sharing_affinity.kubeconfig.login import Login
from sharing_affinity.runtime.replica import tune_collector

CPU, ASKED, P99 = 2.0, 5.0, 1.0
SINGLES = 10
PLACEHOLDERS = f"/api/v1/namespaces/{NAMESPACE}/pods"


def main(argv: Sequence[str]) -> int:
    """Run it; 1 when a target is missed."""
    parser = argparse.ArgumentParser(
        prog="python -m bench scale_up", description=(__doc__ or "").splitlines()[0]
    )
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--waiting", type=int, default=5000)
    parser.add_argument("--newcomers", type=int, default=200, help="0 leaves the operator out")
    parser.set_defaults(raised_limits=False)
    args = parser.parse_args(argv)
    tune_collector()
    missed = [text for values in (1, args.waiting // 5, args.waiting) for text in plans(args, values)]
    if args.newcomers:
        cluster = local.up(local.Options(name=f"bench-{os.getpid()}", nodes=0, scheduler_qps=50))
        try:
            install(cluster)
            cluster.kubectl("apply", "--server-side", "-k", str(ROOT / "manifests/components/autoscaling"))
            for number in range(args.nodes):
                cluster.add_node(f"node-{number:02}", labels=LOCKED if number % 10 else None)
            missed += asyncio.run(Asking(cluster, Client(Login(str(cluster.kubeconfig))), args).measure())
        finally:
            cluster.down()
    print("missed: " + ", ".join(missed) if missed else "all targets met")
    return 1 if missed else 0


def full_cluster(nodes: int, waiting: int, values: int) -> Iterator[Json]:
    yield from (objects.device_class(), node_group(maxNodes=nodes + waiting), *plain_pods(nodes))
    for index in range(nodes):
        name = node_name(index)
        yield from machine(name, labels={ZONE: f"zone-{index % 3}"})
        for device in "eth0", "eth1":
            holder = f"{name}-{device}"
            yield objects.allocated(claim(holder, holder), device, pool=name, share=str(uuid.uuid4()))
            yield objects.pod(holder, containers=CONTAINERS, nodeName=name)
    for index in range(waiting):
        yield claim(f"waiting-{index}", f"value-{index % values}")
        yield objects.pod(f"waiting-{index}", containers=CONTAINERS)


def plans(args: argparse.Namespace, values: int) -> Iterator[str]:
    """Measure the plan for refused pods, and for woken ones. Yields the missed targets."""
    engine = Engine(Options(fence_settle=0.0))
    for raw in full_cluster(args.nodes, args.waiting, values):
        engine.observe(Applied(raw))
    for _ in engine.run_until_settled(1.0, lambda: str(uuid.uuid4())):
        pass
    for name in f"{values} values", f"{values} values, woken":
        times = [time.process_time()]
        plan = finish(engine.node_planner.plan(1.0), lambda times=times: times.append(time.process_time()))
        spent = time.process_time() - times[0]
        longest = max(after - before for before, after in itertools.pairwise(times))
        show(name, {"CPU": spent, "longest step": longest, "nodes": plan.nodes.total()})
        if spent > CPU or len(plan.served) != args.waiting:
            yield f"{name}: {spent:.2f} s for {len(plan.served)} pods"
        engine.observe(Applied(objects.node("changed")))


def _is_new(pod: Json) -> bool:
    """Whether kube-scheduler has not tried a pod yet."""
    return not pod["status"].get("conditions")


class Asking(Newcomers):
    async def measure(self) -> list[str]:
        """Returns the missed targets."""
        async with self.admin:
            await self.add_holders()
            spec = {"deviceClassNames": [self.shared.device_class], "nodeSelector": LOCKED, "maxNodes": 9999}
            group = node_group(**spec) | {"metadata": {"name": "nics"}}
            await self.admin.request("POST", NODE_GROUPS.path, body=group)
            await self.namespace("singles")
            with running(self.cluster, self.args) as self.operator:
                await self._until(KEEP, sum(number % 10 > 0 for number in range(self.args.nodes)))
                quiet = max([await self._one_more(number) for number in range(SINGLES)])
            await self.add_waiters()
            needed = SINGLES + (self.args.waiting // 5 + 1) // 2
            with running(self.cluster, self.args) as self.operator:
                await self.first_pass("first")
                newcomers = asyncio.create_task(self.newcomers("newcomers"))
                await self._until(ASK, needed)
                busy = await self._one_more(SINGLES)
                in_time, figures = not newcomers.done(), await newcomers
                asks = await self._count(ASK)
        show("operator", figures | {"ask pod": quiet, "ask pod, busy": busy, "ask pods": asks})
        targets = {
            f"ask pod after {quiet:.1f} s": quiet <= ASKED,
            f"ask pod after {busy:.1f} s beside the waiting pods": busy <= ASKED,
            f"p99 {figures['p99']:.2f} s": figures["p99"] <= P99,
            f"{asks} ask pods of {needed + 1}, or too late": in_time and asks == needed + 1,
        }
        return [text for text, met in targets.items() if not met]

    async def _one_more(self, number: int) -> float:
        """Seconds from the creation of a pod that needs a whole node until its ask pod exists."""
        wanted = {**self.claim(self.shared, number), "spec": self.shared.claim_spec(f"single-{number}")}
        wanted["spec"]["devices"]["requests"][0]["exactly"]["count"] = 2
        seen, version = (
            Seen(self.admin, PLACEHOLDERS, "spec.nodeName=", _is_new),
            await self.version(PLACEHOLDERS),
        )
        began = time.monotonic()
        await self.pod_with_claim("singles", number, wanted, nodeSelector=LOCKED)
        async with asyncio.timeout(60):
            await seen.follow(version, 1)
        return time.monotonic() - began

    async def _until(self, role: str, pods: int) -> None:
        async with asyncio.timeout(300):
            while await self._count(role) < pods:  # noqa: ASYNC110 - the answer is the API server's
                await asyncio.sleep(1.0)

    async def _count(self, role: str) -> int:
        params = {"labelSelector": f"{ROLE_LABEL}={role}"}
        return len((await self.admin.request("GET", PLACEHOLDERS, params=params))["items"])
