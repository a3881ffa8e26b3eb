"""Runs on a control plane: the operator's process, a load of pods, and what they cost."""

import argparse
import asyncio
import json
import os
import re
import sys
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from datetime import datetime
from functools import partial
from itertools import pairwise
from pathlib import Path
from typing import Any

from harness.control_plane import pod_webhook
from harness.control_plane.operator import ACCOUNT, MERGE, SUBNET, SYSTEM, Process, Site, eventually
from prometheus_client.parser import text_string_to_metric_families

from bench._admission import policy_times
from bench._real_pods import template
from e2e import local, paths, processes
from e2e.cluster import Cluster
from sharing_affinity.kube.client import Client
from sharing_affinity.kube.errors import ApiError
from sharing_affinity.kube.kinds import CLAIMS, METADATA, POOL_VIEWS
from sharing_affinity.kube.snapshot import pages

ROOT = Path(__file__).parent.parent
SUBNETS = 40
REPLICAS = 25
SINGLES = 24
TOGETHER = "scheduling CPU ms"
"""Of kube-scheduler and the operator's process, which also serves the webhook."""
WHOLE = "whole CPU ms"
"""Also of the API server, etcd and kube-controller-manager."""
REST, IDLE = 2.0, 0.15
"""A cluster is at rest if it needs less than this share of a core for so many seconds."""
PARAMETER_WRITTEN = "DeviceClasses with fenced devices"
"""The operator logs this when it has written the parameter of the policies."""
SELF_TAINTING = "--self-tainting-drivers"
DEVICES = [f"eth{number}" for number in range(8)]
Json = dict[str, Any]


def checkout(text: str) -> Path:
    """Read the argument that names another checkout."""
    if not Path(text, "operator/sharing_affinity").is_dir():
        raise argparse.ArgumentTypeError(f"{text} is not a checkout of this project")
    return Path(text).resolve()


def code_of(other: Path | None) -> tuple[str, ...]:
    """Return the start of a command that runs the operator of another checkout."""
    return ("env", f"PYTHONPATH={other / 'operator'}") if other else ()


def failed_attempts(cluster: Cluster, prefix: str) -> int:
    """Count how often kube-scheduler has refused the pods whose NAMESPACE/NAME has this prefix."""
    return len(re.findall(rf'"(?:Unable to|Error) schedul.* pod="{prefix}', cluster.logs("scheduler")))


def show(what: str, figures: Mapping[str, float]) -> None:
    print(
        f"{what:9} "
        + "  ".join(f"{name} {value:.{3 if value < 999 else 6}g}" for name, value in figures.items()),
        flush=True,
    )


@contextmanager
def running(
    cluster: Cluster, args: argparse.Namespace, other: Path | None = None, more: Sequence[str] = ()
) -> Iterator[Process]:
    """``sharing-affinity run`` with its shipped settings and ``more`` flags, for the time of a block."""
    flags = ["--log-level", "info", "--fence-settle", "0", *more]
    if args.raised_limits and "operator" in args.raised_limits:
        flags += ["--kube-api-qps", "1000", "--kube-api-burst", "1000", "--concurrency", "32"]
    kubeconfig = cluster.service_account_kubeconfig(SYSTEM, ACCOUNT, seconds=30 * 86400)  # for `endurance`
    operator = Process(kubeconfig, *flags, wrapper=code_of(other), python=getattr(args, "python", None))
    try:
        yield operator
    finally:
        operator.stop()


def serve_webhook(cluster: Cluster, operator: Process) -> None:
    """Turn the pod webhook on. The leader gets a pod to label, or it would keep trying."""
    restricted = {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "runAsNonRoot": True,
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    spec = {
        "nodeName": "none",
        "containers": [{"name": "main", "image": "none", "securityContext": restricted}],
    }
    local.wait_usable(cluster, SYSTEM)
    pod = {"metadata": {"name": operator.identity}, "spec": spec}
    cluster.request("POST", f"/api/v1/namespaces/{SYSTEM}/pods", pod)
    pod_webhook.install(cluster)
    eventually("the pod webhook to answer", partial(pod_webhook.answers, cluster), process=operator)


async def until(what: str, probe: Callable[[], Any], operator: Process, seconds: float = 120) -> None:
    """Return when ``probe`` returns something true."""
    await asyncio.to_thread(eventually, what, probe, seconds, operator)


def mebibytes(operator: Process, what: str = "VmRSS") -> float:
    text = Path(f"/proc/{operator.process.pid}/status").read_text()
    found = re.search(rf"{what}:\s+(\d+) kB", text)
    return int(found[1]) / 1024 if found else 0.0


class Bench:
    """Loads a cluster. Pods and claims are made by many requests at once, the rest by `Site`."""

    def __init__(self, cluster: Cluster, admin: Client, args: argparse.Namespace) -> None:
        self.cluster, self.admin, self.args = cluster, admin, args
        self.folder = paths.cluster_dir(cluster.name)
        self.installed = ROOT
        self.last_requests: dict[str, float] = {}
        """Those of one pod in the last run."""

    async def many(self, work: Iterable[Callable[[], Awaitable[Any]]], concurrency: int = 24) -> None:
        queue = list(work)
        queue.reverse()

        async def worker() -> None:
            while queue:
                await queue.pop()()

        await asyncio.gather(*(worker() for _ in range(concurrency)))

    async def delete(self, path: str) -> None:
        try:
            await self.admin.request("DELETE", path, body={"gracePeriodSeconds": 0})
        except ApiError as error:
            if error.status != 404:
                raise

    async def namespace(self, name: str) -> None:
        """Make a namespace in which pods can be made."""
        await self.admin.request("POST", "/api/v1/namespaces", body={"metadata": {"name": name}})
        accounts = f"/api/v1/namespaces/{name}/serviceaccounts"
        while not (await self.admin.request("GET", accounts))["items"]:  # noqa: ASYNC110 - the server's state
            await asyncio.sleep(0.1)

    async def priority_classes(self, *values: int) -> None:
        """Make a PriorityClass ``pVALUE`` of each value."""
        path = "/apis/scheduling.k8s.io/v1/priorityclasses"
        await self.create((path, {"metadata": {"name": f"p{value}"}, "value": value}) for value in values)

    async def site(
        self, namespace: str, fenced: bool = True, devices: Sequence[str] = DEVICES, slots: int = 16
    ) -> Site:
        """A namespace, and a pool of devices on each node for its pods."""
        await self.namespace(namespace)
        site = Site(self.cluster, namespace)
        extractors = (SUBNET,) if fenced else None
        for number in range(self.args.nodes):
            site.publish(f"node-{number:02}", devices, slots=slots, extractors=extractors, fenced=fenced)
        return site

    def claim(self, site: Site, number: int, slots: int | None = None) -> Json:
        return {
            "metadata": {"name": f"c{number}"},
            "spec": site.claim_spec(f"net-{number % SUBNETS}", slots=slots),
        }

    def pod(self, number: int) -> Json:
        container = {"name": "main", "image": "none", "resources": {"claims": [{"name": "nic"}]}}
        return {
            "metadata": {"name": f"p{number}"},
            "spec": {
                "terminationGracePeriodSeconds": 0,
                "containers": [container],
                "resourceClaims": [{"name": "nic", "resourceClaimName": f"c{number}"}],
            },
        }

    def replica(self, number: int, workload: int, **claim: str) -> Json:
        """Build a pod of the runs in turns. ``claim`` names its claim or claim template."""
        if self.args.tiny_pods:
            pod = self.pod(number)
            pod["spec"]["resourceClaims"] = [{"name": "nic", **claim}]
            return pod
        pod = template(workload, **claim)
        pod["metadata"]["name"] = f"p{number}"
        pod["spec"]["terminationGracePeriodSeconds"] = 0  # no kubelet would end it
        return pod

    async def use_policies_of(self, other: Path | None) -> None:
        """Replace the rights and policies by those of another checkout, or of this one."""
        if (other or ROOT) != self.installed:
            self.cluster.kubectl("delete", "-k", str(self.installed / "manifests/policies"))
            self.installed = other or ROOT
            for folder in ("manifests/operator/access", "manifests/policies"):
                self.cluster.kubectl("apply", "--server-side", "-k", str(self.installed / folder))
            await asyncio.sleep(2.0)  # the API server compiles them within a second

    async def throughput(self, kind: str, name: str, other: Path | None) -> dict[str, float]:
        """One run in a namespace of its own: pods/s from the first pod made to the last one bound."""
        site = await self.site(name, fenced=kind != "stock")
        await self.use_policies_of(other)
        named = [f"{SELF_TAINTING}={site.driver}"]
        with running(self.cluster, self.args, other, named) if kind != "stock" else nullcontext() as operator:
            if webhook := kind == "operator" and not self.args.no_webhook:
                serve_webhook(self.cluster, operator)
            figures = await self.measure(site, operator)
            if webhook:
                pod_webhook.remove(self.cluster)
            if self.args.admission and operator is not None:
                singles = (partial(self.single, site, self.args.pods + n) for n in range(SINGLES))
                figures |= await policy_times(self.admin, singles)
                # The speed of a shared core changes between runs, so only shares can be compared.
                figures["policies %"] = 100 * figures["policies ms"] / figures["apiserver CPU ms"]
            if "controller-manager" in self.args.raised_limits:
                await self.clear(site)
            else:
                await self.clear_without_controllers(site)
        site.close()
        await self.delete(POOL_VIEWS.path)
        return figures

    async def single(self, site: Site, number: int) -> None:
        """Make one pod with its claim, and wait until it is bound."""
        pod = self.replica(number, number // REPLICAS, resourceClaimName=f"c{number}")
        await self.create([(site.path("claim"), self.claim(site, number))])
        await self.create([(site.path("pod"), pod)])
        await asyncio.to_thread(site.until_bound, f"p{number}")

    def workload(self, site: Site) -> tuple[list[tuple[str, Json]], list[tuple[str, Json]]]:
        """Paths and objects: those that exist before a run, and those that start it."""
        total = self.args.pods
        if not self.args.deployments:
            claims = [(site.path("claim"), self.claim(site, n)) for n in range(total)]
            pods = (self.replica(n, n // REPLICAS, resourceClaimName=f"c{n}") for n in range(total))
            return claims, [(site.path("pod"), pod) for pod in pods]
        templates, deployments = [], []
        within = f"v1/namespaces/{site.namespace}"
        for number, first in enumerate(range(0, total, REPLICAS)):
            claim = self.claim(site, number)
            claim["spec"] = {"spec": claim["spec"]}
            pod = self.replica(number, number, resourceClaimTemplateName=f"c{number}")
            name = pod["metadata"].pop("name")
            labels = pod["metadata"].setdefault("labels", {"app": name})
            spec = {
                "replicas": min(REPLICAS, total - first),
                "selector": {"matchLabels": labels},
                "template": pod,
            }
            templates.append((f"/apis/resource.k8s.io/{within}/resourceclaimtemplates", claim))
            deployments.append(
                (f"/apis/apps/{within}/deployments", {"metadata": {"name": name}, "spec": spec})
            )
        return templates, deployments

    async def create(self, objects: Iterable[tuple[str, Json]]) -> dict[str, float]:
        """Create objects. Returns when each was made, by name."""
        created = {}

        async def make(path: str, body: Json) -> None:
            await self.admin.request("POST", path, body=body)
            created[body["metadata"]["name"]] = time.monotonic()

        await self.many(partial(make, path, body) for path, body in objects)
        return created

    async def clear(self, site: Site) -> None:
        """Delete the workload and wait for its end, which would otherwise be part of the next run."""
        apps = f"/apis/apps/v1/namespaces/{site.namespace}"
        for path in (f"{apps}/deployments", f"{apps}/replicasets", site.path("pod"), site.path("claim")):
            while left := (await self.admin.request("GET", path))["items"]:
                names = [o["metadata"]["name"] for o in left if "deletionTimestamp" not in o["metadata"]]
                await self.many(partial(self.delete, f"{path}/{name}") for name in names)
                await asyncio.sleep(0.3)

    async def clear_without_controllers(self, site: Site) -> None:
        """At its default limit, the controller manager would need minutes to release the claims."""
        self.cluster.kill("controller-manager")
        claims = (await self.admin.request("GET", site.path("claim")))["items"]
        release = partial(
            self.admin.request, "PATCH", body={"metadata": {"finalizers": None}}, content_type=MERGE
        )
        await self.many(partial(release, site.path("claim", o["metadata"]["name"])) for o in claims)
        await self.clear(site)
        self.cluster.start("controller-manager")

    async def measure(
        self, site: Site, operator: Process | None, standby: Process | None = None
    ) -> dict[str, float]:
        """Start the pods. Returns what one costs, until the cluster is at rest again."""
        name, claims, pods, total = site.namespace, site.path("claim"), site.path("pod"), self.args.pods
        before, starting = self.workload(site)
        await self.create(before)
        if operator is not None:
            await until("the operator to allocate", operator.allocating, operator)
            # Pools and slices get their first status at the start, which is no cost of a pod.
            await until("the first statuses", partial(_has_statuses, site), operator)
        await asyncio.sleep(1.0)
        # Start before the first pod, or a slow watch would miss a fast scheduler.
        observer = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "bench._observer", str(self.cluster.kubeconfig), name),
            *(
                await self.version(pods),
                "" if self.args.deployments else await self.version(claims),
                str(total),
            ),
            cwd=ROOT,
            stdout=asyncio.subprocess.PIPE,
            limit=1 << 26,
        )
        assert observer.stdout is not None
        await observer.stdout.readline()
        asked = await self.requests()
        spent = self.cpu(standby or operator)
        started, started_at = time.monotonic(), time.time()
        created = await self.create(starting)
        making = time.monotonic() - started
        try:
            async with asyncio.timeout(300):
                seen = json.loads(await observer.stdout.readline())
        except TimeoutError as error:
            observer.terminate()
            raise RuntimeError(f"not all of {total} pods were bound within 300 s") from error
        await observer.wait()
        took = max(seen["bound"].values()) - started
        figures = {"rate": total / took, "seconds": took, "making": making, "resumed": seen["resumed"]}
        if not self.args.deployments:
            waits = sorted(seen["allocated"][f"c{n}"] - created[f"p{n}"] for n in range(total))
            figures |= {"p50": waits[len(waits) // 2], "p99": waits[int(len(waits) * 0.99)]}
        figures["pause"] = max((b - a for a, b in pairwise(sorted(seen["bound"].values()))), default=0)
        operator = standby or operator
        at_rest = await self.at_rest(operator)
        figures |= {f"{what} CPU ms": (now - spent[what]) * 1000 / total for what, now in at_rest.items()}
        figures[WHOLE] = (sum(at_rest.values()) - sum(spent.values())) * 1000 / total
        self.last_requests = {what: n / total for what, n in (await self.requests() - asked).most_common()}
        figures["requests"] = sum(self.last_requests.values())
        figures["creating"] = await self._last_creation(pods) - started_at
        figures[TOGETHER] = figures["scheduler CPU ms"] + figures.get("operator CPU ms", 0)
        figures["attempts"] = 1 + failed_attempts(self.cluster, f"{name}/") / total
        if operator is not None:
            figures["MiB"] = mebibytes(operator)
        return figures

    async def _last_creation(self, path: str) -> float:
        """Return when the last object was created, within half a second: timestamps have whole seconds."""
        listed = await self.admin.request("GET", path)
        last = max(one["metadata"]["creationTimestamp"] for one in listed["items"])
        return datetime.fromisoformat(last).timestamp() + 0.5

    async def at_rest(self, operator: Process | None) -> dict[str, float]:
        """Wait for the Events and views that follow a burst. Returns the CPU time so far."""
        spent = self.cpu(operator)
        while True:
            await asyncio.sleep(REST)
            before, spent = spent, self.cpu(operator)
            if sum(spent.values()) - sum(before.values()) < REST * IDLE:
                return before

    async def requests(self) -> Counter[str]:
        """Count the requests that the API server has answered, by verb and resource."""
        found = Counter[str]()
        text = await self.admin.request("GET", "/metrics", decoder=bytes.decode)
        for family in text_string_to_metric_families(
            "\n".join(re.findall(r"(?m)^apiserver_request_total.*", text))
        ):
            for one in family.samples:
                if one.labels["resource"] and one.labels["verb"] != "WATCH":
                    what = "{verb} {resource}/{subresource}".format_map(one.labels)
                    found[what.rstrip("/")] += int(one.value)
        return found

    async def version(self, path: str) -> str:
        """Where a watch of ``path`` starts that shall miss nothing from now on."""
        listed = await self.admin.request("GET", path, params={"limit": "1"})
        return str(listed["metadata"]["resourceVersion"])

    def cpu(self, operator: Process | None) -> dict[str, float]:
        """Seconds of CPU so far of everything that serves the pods."""
        spent: dict[str, float] = {}
        for process in processes.find(self.folder):
            spent[process.component] = spent.get(process.component, 0.0) + cpu_seconds(process.pid)
        if operator is not None:
            spent["operator"] = cpu_seconds(operator.process.pid)
        return spent

    async def hold(self, site: Site, number: int, node: str, device: str, pod: Json | None) -> None:
        """Write an allocated claim, reserved for a pod if there is one."""
        stored = await self.admin.request("POST", site.path("claim"), body=self.claim(site, number))
        await self.allocate(site, stored, node, [(device, _share(number))], {"slots": "1"}, pod)

    async def allocate(
        self,
        site: Site,
        stored: Json,
        node: str,
        shares: Iterable[tuple[str, str]],
        each: Json,
        pod: Json | None,
    ) -> None:
        """Write the allocation of a claim. ``shares`` are devices with IDs, ``each`` their capacity."""
        common = {"request": "nic", "driver": site.driver, "pool": node, "consumedCapacity": each}
        results = [common | {"device": device, "shareID": share} for device, share in shares]
        config = {"source": "FromClaim", **stored["spec"]["devices"]["config"][0]}
        only = {"key": "metadata.name", "operator": "In", "values": [node]}
        stored["status"] = {
            "allocation": {
                "devices": {"results": results, "config": [config]},
                "nodeSelector": {"nodeSelectorTerms": [{"matchFields": [only]}]},
                "allocationTimestamp": "2026-01-01T00:00:00Z",
            }
        }
        if pod is not None:
            user = {"resource": "pods", "name": pod["metadata"]["name"], "uid": pod["metadata"]["uid"]}
            stored["status"]["reservedFor"] = [user]
        await self.admin.request("PUT", site.path("claim", stored["metadata"]["name"], "status"), body=stored)

    async def restart(self, total: int) -> dict[str, float]:
        """A fresh process over ``total`` allocated claims."""
        name = "restart"
        site = await self.site(name)

        async def run(number: int) -> Json:
            body = self.pod(number)
            body["spec"]["nodeName"] = f"node-{number % self.args.nodes:02}"
            if number >= total:
                del body["spec"]["resourceClaims"], body["spec"]["containers"][0]["resources"]
            stored: Json = await self.admin.request("POST", f"/api/v1/namespaces/{name}/pods", body=body)
            return stored

        async def make(number: int) -> None:
            pod = await run(number) if number < self.args.running_pods else None
            await self.hold(site, number, f"node-{number % self.args.nodes:02}", f"eth{number % 8}", pod)

        await self.many((lambda n=n: make(n)) for n in range(total))
        await self.many((lambda n=n: run(n)) for n in range(total, self.args.running_pods))
        listing = []
        for _ in range(3):
            started = time.monotonic()
            async for _page in pages(self.admin, CLAIMS):
                pass
            listing.append(time.monotonic() - started)
        with running(self.cluster, self.args) as operator:
            await until("it to listen", lambda: operator.port, operator)
            beginning = time.monotonic()
            await until("it to be ready", lambda: operator.get("/readyz")[0] == 200, operator)
            ready = time.monotonic() - beginning
            await until("it to allocate", operator.allocating, operator)
            # The views of the pools are written in the first seconds.
            await asyncio.sleep(12)
            memory, peak = mebibytes(operator), mebibytes(operator, "VmHWM")
            cpu = cpu_seconds(operator.process.pid)
            await asyncio.sleep(10)
            idle = (cpu_seconds(operator.process.pid) - cpu) / 10
        return {
            "claims": total,
            "pods": self.args.running_pods,
            "list": min(listing),
            "ready": ready,
            "ready/list": ready / min(listing),
            "MiB": memory,
            "peak MiB": peak,
            "idle CPU": idle,
        }


def cpu_seconds(pid: int) -> float:
    """CPU of one process so far, user and system."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def _has_statuses(site: Site) -> bool:
    return all("status" in one for one in site.cluster.request("GET", METADATA.path)["items"])


def _share(number: int) -> str:
    return f"00000000-0000-4000-8000-{number:012}"
