"""The operator as a real process against a real control plane, and objects as drivers and users write
them."""

import json
import re
import signal
import subprocess
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from e2e import thrift
from e2e.cluster import PATIENCE, Cluster
from e2e.errors import ApiError
from e2e.names import fresh
from harness.cli import forks
from sharing_affinity.api.reasons import CLAIMS_ALLOCATED

ROOT = Path(__file__).parents[3]
SYSTEM = "sharing-affinity-system"
ACCOUNT = "sharing-affinity-operator"
DRIVER = "nic.sharingaffinity.dev"
CLASS = "shared-nic.sharingaffinity.dev"
FENCE = {"key": "sharingaffinity.dev/managed", "effect": "NoSchedule"}
RECORD = "sharingaffinity.dev/allocation"
FINALIZER = "resource.kubernetes.io/delete-protection"
MERGE = "application/merge-patch+json"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
SUBNET = {
    "name": "subnet",
    "expression": 'object.kind == "NICConfig" && has(object.subnet) ? object.subnet : ""',
}
#: The shipped lease, which a busy machine does not lose. A released lease is noticed at once.
STEADY_LEASE = ("--lease-duration", "15", "--renew-deadline", "10", "--retry-period", "0.25")
#: For a leader whose lease has to expire.
QUICK_LEASE = ("--lease-duration", "4", "--renew-deadline", "3", "--retry-period", "0.25")
#: For an operator that gets a right later: it tries a forbidden list again after 12 s instead of 60.
QUICK_RETRY = ("--watch-silence", "10", "--stale-after", "20")
#: Validation would read the server's OpenAPI documents. The server refuses unknown fields all the same.
APPLY = ("apply", "--server-side", "--validate=false")

Json = dict[str, Any]


def install(cluster: Cluster) -> Path:
    """Apply the manifests without the Deployment, and return a kubeconfig of the operator's
    ServiceAccount."""
    before = _policies(cluster)
    cluster.kubectl(*APPLY, "--force-conflicts", "-k", str(ROOT / "manifests/overlays/local"))
    if _policies(cluster) != before:
        time.sleep(1.5)  # the API server looks for changed policies once a second, and a fork starts sooner
    return cluster.service_account_kubeconfig(SYSTEM, ACCOUNT)


def _policies(cluster: Cluster) -> set[tuple[str, int]]:
    root = "/apis/admissionregistration.k8s.io/v1/validatingadmission"
    found = (
        one for end in ("policies", "policybindings") for one in cluster.request("GET", root + end)["items"]
    )
    return {(one["metadata"]["uid"], one["metadata"]["generation"]) for one in found}


def rights_on_pods(cluster: Cluster) -> set[str]:
    """Ask the API server which of "patch", "delete" and "evict" the operator may do to pods."""
    rights = {"patch": ("patch", ""), "delete": ("delete", ""), "evict": ("create", "eviction")}

    def is_allowed(verb: str, subresource: str) -> bool:
        spec = {
            "user": f"system:serviceaccount:{SYSTEM}:{ACCOUNT}",
            "resourceAttributes": {"verb": verb, "resource": "pods", "subresource": subresource},
        }
        review = cluster.request("POST", "/apis/authorization.k8s.io/v1/subjectaccessreviews", {"spec": spec})
        return bool(review["status"]["allowed"])

    return {name for name, right in rights.items() if is_allowed(*right)}


def account(cluster: Cluster, namespace: str, name: str, *rules: Json) -> Path:
    """Create a ServiceAccount that has these rights in its namespace. Returns its kubeconfig."""
    meta = {"name": name, "namespace": namespace}
    api = "rbac.authorization.k8s.io"
    cluster.apply(
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": meta},
        {"apiVersion": f"{api}/v1", "kind": "Role", "metadata": meta, "rules": list(rules)},
        {
            "apiVersion": f"{api}/v1",
            "kind": "RoleBinding",
            "metadata": meta,
            "roleRef": {"apiGroup": api, "kind": "Role", "name": name},
            "subjects": [{"kind": "ServiceAccount", **meta}],
        },
    )
    return cluster.service_account_kubeconfig(namespace, name)


def command(kubeconfig: Path, *argv: str) -> subprocess.CompletedProcess[str]:
    """Run ``sharing-affinity ARGV`` against a cluster, to its end."""
    return forks.run([*map(str, argv), "--kubeconfig", str(kubeconfig)], timeout=240)


def answer(cluster: Cluster, *argv: str) -> Json:
    """The JSON output of a command of the administrator, which has to succeed."""
    done = command(cluster.kubeconfig, *argv, "-o", "json")
    assert done.returncode == 0, done.stderr
    content: Json = json.loads(done.stdout)
    return content


class Program:
    """One process of ``sharing-affinity``. Its log is kept; `kill` is SIGKILL, `stop` is SIGTERM."""

    def __init__(
        self,
        command: str,
        kubeconfig: Path,
        *flags: str,
        wrapper: Sequence[str] = (),
        python: str | None = None,
        module: str = forks.PRODUCT,
    ) -> None:
        self._lines: list[str] = []
        self.port = 0
        """Of the probes."""
        argv = [
            command, "--kubeconfig", str(kubeconfig), "--namespace", SYSTEM,
            "--http", "127.0.0.1:0", "--log-format", "json", "--log-level", "debug", *flags,
        ]  # fmt: skip
        self.process = forks.start([*map(str, argv)], wrapper, python, module)
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            self._lines.append(line.rstrip("\n"))
            if not self.port and (found := re.search(r'"port": (\d+)', line)):
                self.port = int(found[1])

    @property
    def lines(self) -> list[str]:
        """The log so far; all of it once the process has ended."""
        if self.process.poll() is not None:
            self._reader.join(PATIENCE)
        return list(self._lines)

    @property
    def log(self) -> str:
        return "\n".join(self.lines)

    def said(self, text: str) -> int:
        """How many lines of the log contain ``text``."""
        return sum(text in line for line in self.lines)

    def get(self, path: str, token: str | None = None) -> tuple[int, str]:
        """A probe: status and text; status 0 while nothing listens."""
        headers = {} if token is None else {"Authorization": f"Bearer {token}"}
        request = urllib.request.Request(f"http://127.0.0.1:{self.port}{path}", headers=headers)
        try:
            with urllib.request.urlopen(request, timeout=5) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()
        except OSError as error:
            return 0, str(error)

    def metric(self, name: str, labels: str = "") -> float:
        """The value of a metric, summed over all labels or those that contain ``labels``. 0.0 if missing."""
        _, text = self.get("/metrics")
        inside = rf"{{[^}}]*{re.escape(labels)}[^}}]*}}" if labels else r"(?:{[^}]*})?"
        values = re.findall(rf"^sharing_affinity_{name}{inside} (\S+)$", text, re.MULTILINE)
        return sum(map(float, values))

    def kill(self) -> None:
        self.process.send_signal(signal.SIGKILL)
        self.process.wait(60)

    def stop(self, within: float = 60) -> int:
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(within)
        except subprocess.TimeoutExpired:
            self.kill()
            raise


class Process(Program):
    """One operator."""

    def __init__(self, kubeconfig: Path, *flags: str, identity: str = "", **options: Any) -> None:
        self.identity = identity or fresh("op-")
        super().__init__("run", kubeconfig, "--identity", self.identity, *flags, **options)

    def allocating(self) -> bool:
        return bool(self.said('"event": "allocating"')) and self.metric("leader") == 1


@contextmanager
def running(kubeconfig: Path, *flags: str, wait: bool = True, **options: Any) -> Iterator[Process]:
    """An operator that allocates; stopped at the end, its log printed for the case that the test fails."""
    process = Process(kubeconfig, *STEADY_LEASE, *flags, **options)
    try:
        if wait:
            eventually("the operator to allocate", process.allocating, process=process)
        yield process
    finally:
        if process.process.poll() is None:
            process.stop()
        print(f"--- {process.identity}, exit {process.process.returncode} ---\n{process.log[-20000:]}")


def eventually(
    what: str, probe: Callable[[], Any], seconds: float = PATIENCE, process: Process | None = None
) -> Any:
    """What ``probe`` returns once that is true; AssertionError naming ``what`` otherwise.

    Parts of an object that are missing count as "not yet".
    """
    first = time.monotonic()
    while True:
        began = time.monotonic()
        if process is not None and process.process.poll() is not None:
            raise AssertionError(f"the operator ended while waiting for {what}:\n{process.log[-5000:]}")
        with suppress(LookupError):
            if found := probe():
                return found
        assert time.monotonic() < first + seconds, f"timed out after {seconds} s waiting for {what}"
        thrift.pause(first, began)


class Site:
    """One test's part of a cluster: nodes, pools and a class of its own, pods and claims in its namespace.

    The driver's name and the class are the test's own, so that tests on one control plane do not meet.
    """

    def __init__(self, cluster: Cluster, namespace: str, domain: str = "sharingaffinity.dev") -> None:
        self.cluster, self.namespace = cluster, namespace
        self.tag = namespace.rpartition("-")[2]
        self._slices: list[str] = []
        self.driver = f"nic-{self.tag}.{domain}"
        self.device_class = f"shared-nic-{self.tag}.sharingaffinity.dev"
        self._made: list[str] = []
        self._generation = 0
        self.starts_pods = False
        self.create_cluster(
            "/apis/resource.k8s.io/v1/deviceclasses",
            {
                "metadata": {"name": self.device_class},
                "spec": {"selectors": [{"cel": {"expression": f'device.driver == "{self.driver}"'}}]},
            },
        )

    # -- cluster-scoped -----------------------------------------------------------------------------

    def create_cluster(self, path: str, body: Json) -> Json:
        stored: Json = self.cluster.request("POST", path, body)
        self._made.append(f"{path}/{stored['metadata']['name']}")
        return stored

    def close(self) -> None:
        """Delete objects outside the namespace. Pods come first, so that none is bound to a deleted node."""
        self.delete_pods()
        for path in reversed(self._made):
            self._delete(path)

    def caller(self, name: str, *, role: str = "", within: str = "", rules: list[Json] | None = None) -> Path:
        """The kubeconfig of a fresh ServiceAccount bound to a ClusterRole, in one namespace or everywhere."""
        accounts = f"/api/v1/namespaces/{self.namespace}/serviceaccounts"
        self.cluster.request("POST", accounts, {"metadata": {"name": name}})
        full = f"{name}-{self.tag}"
        if rules is not None:
            self.create_cluster(f"{RBAC}/clusterroles", {"metadata": {"name": full}, "rules": rules})
            role = full
        binding = {
            "metadata": {"name": full},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role},
            "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": self.namespace}],
        }
        if within:
            self.cluster.request("POST", f"{RBAC}/namespaces/{within}/rolebindings", binding)
        else:
            self.create_cluster(f"{RBAC}/clusterrolebindings", binding)
        return self.cluster.service_account_kubeconfig(self.namespace, name)

    def _delete(self, path: str, **options: Any) -> None:
        try:
            self.cluster.request("DELETE", path, options or None)
        except ApiError as error:
            if error.status != 404:
                raise

    def node(self, name: str, **options: Any) -> str:
        """A hand-made node; the name gets the test's tag."""
        full = f"{name}-{self.tag}"
        self.cluster.add_node(full, **options)
        self._made.append(f"/api/v1/nodes/{full}")
        return full

    def publish(
        self,
        node: str,
        devices: Sequence[str] = ("eth1", "eth2"),
        *,
        slots: int = 16,
        extractors: Sequence[Json] | None = (SUBNET,),
        more: Sequence[Sequence[Json]] = (),
        fenced: bool = True,
        pool: str | None = None,
        keeps_setting: bool = False,
        **fields: Any,
    ) -> None:
        """Publish a pool as the NIC driver does: first metadata, then devices, then delete the old
        generation.

        ``extractors=None``: no metadata at all. ``more``: further metadata slices of the pool.
        ``fields`` are added to each device.
        """
        pool = pool or node
        old = [path for path in self._slices if f"/{pool}-" in path]
        self._generation += 1
        where = {"driver": self.driver, "nodeName": node}
        identity = {"name": pool, "generation": self._generation}
        metadata = ([extractors] if extractors is not None else []) + [list(entries) for entries in more]
        for entries in metadata:
            body = {
                "apiVersion": "sharingaffinity.dev/v1alpha1",
                "kind": "SharingAffinitySlice",
                "metadata": {"generateName": f"{pool}-"},
                "spec": {
                    **where,
                    "pool": {**identity, "resourceSliceCount": 1 + len(metadata)},
                    "sharingAffinity": list(entries),
                    **({"keepsSetting": True} if keeps_setting else {}),
                },
            }
            self._add_slice("/apis/sharingaffinity.dev/v1alpha1/sharingaffinityslices", body)
        body = {
            "metadata": {"generateName": f"{pool}-"},
            "spec": {
                **where,
                "pool": {**identity, "resourceSliceCount": 1},
                "devices": [self.device(name, slots, fenced) | fields for name in devices],
            },
        }
        self._add_slice("/apis/resource.k8s.io/v1/resourceslices", body)
        for path in old:
            self._delete(path)
            self._slices.remove(path)

    def declare(self, *extractors: Json, **spec: Any) -> None:
        """Create the SharingAffinityDriver of the site's driver."""
        body = {
            "apiVersion": "sharingaffinity.dev/v1alpha1",
            "kind": "SharingAffinityDriver",
            "metadata": {"name": self.driver},
            "spec": {"sharingAffinity": list(extractors), **spec},
        }
        self.create_cluster("/apis/sharingaffinity.dev/v1alpha1/sharingaffinitydrivers", body)

    def _add_slice(self, path: str, body: Json) -> None:
        self.create_cluster(path, body)
        self._slices.append(self._made[-1])

    def withdraw(self, pool: str) -> None:
        """The pool's slices go, as when the kubelet restarts."""
        for path in [path for path in self._slices if f"/{pool}-" in path]:
            self._delete(path)
            self._slices.remove(path)

    def device(self, name: str, slots: int = 16, fenced: bool = True) -> Json:
        result: Json = {
            "name": name,
            "allowMultipleAllocations": True,
            "capacity": {
                "slots": {"value": str(slots), "requestPolicy": {"default": "1", "validRange": {"min": "1"}}}
            },
        }
        if fenced:
            result["taints"] = [dict(FENCE)]
        return result

    # -- namespaced ---------------------------------------------------------------------------------

    def path(self, kind: str, name: str = "", subresource: str = "") -> str:
        base = {"claim": "/apis/resource.k8s.io/v1", "pod": "/api/v1", "event": "/apis/events.k8s.io/v1"}[
            kind
        ]
        plural = {"claim": "resourceclaims", "pod": "pods", "event": "events"}[kind]
        parts = (f"{base}/namespaces/{self.namespace}/{plural}", name, subresource)
        return "/".join(part for part in parts if part)

    def claim_spec(
        self, subnet: str | None = "a", *, config: Json | None = None, slots: int | None = None
    ) -> Json:
        request: Json = {"name": "nic", "exactly": {"deviceClassName": self.device_class}}
        if slots is not None:
            request["exactly"]["capacity"] = {"requests": {"slots": str(slots)}}
        devices: Json = {"requests": [request]}
        if config is None and subnet is not None:
            config = {"apiVersion": "nic.sharingaffinity.dev/v1", "kind": "NICConfig", "subnet": subnet}
        if config is not None:
            devices["config"] = [{"opaque": {"driver": self.driver, "parameters": config}}]
        return {"devices": devices}

    def claim(self, name: str, subnet: str | None = "a", **options: Any) -> Json:
        return self.add_claim(name, self.claim_spec(subnet, **options))

    def add_claim(self, name: str, spec: Json) -> Json:
        body = {"metadata": {"name": name}, "spec": spec}
        stored: Json = self.cluster.request("POST", self.path("claim"), body)
        return stored

    def get_claim(self, name: str) -> Json:
        found: Json = self.cluster.request("GET", self.path("claim", name))
        return found

    def delete_claim(self, name: str) -> None:
        self._delete(self.path("claim", name))

    def allocation(self, claim: str) -> tuple[str, str] | None:
        """(pool, device) of the claim's first result, or None."""
        allocation = (self.get_claim(claim).get("status") or {}).get("allocation")
        if not allocation:
            return None
        result = allocation["devices"]["results"][0]
        return result["pool"], result["device"]

    def pod(self, name: str, *claims: str, labels: Json | None = None, **spec: Any) -> Json:
        """A pod with these claims (its own name when none is given)."""
        names = claims or (name,)
        body = {
            "metadata": {"name": name, "labels": labels or {}},
            "spec": {
                "terminationGracePeriodSeconds": 0,
                "containers": [
                    {
                        "name": "main",
                        "image": "none",
                        "resources": {"claims": [{"name": f"c{number}"} for number in range(len(names))]},
                    }
                ],
                "resourceClaims": [
                    {"name": f"c{number}", "resourceClaimName": claim} for number, claim in enumerate(names)
                ],
                **spec,
            },
        }
        stored: Json = self.cluster.request("POST", self.path("pod"), body)
        return stored

    def run(self, name: str, subnet: str | None = "a", **spec: Any) -> None:
        """A claim and a pod of the same name."""
        self.claim(name, subnet)
        self.pod(name, **spec)

    def get_pod(self, name: str) -> Json:
        found: Json = self.cluster.request("GET", self.path("pod", name))
        return found

    def until_bound(self, *pods: str, seconds: float = PATIENCE) -> None:
        """Wait until these pods have nodes."""
        eventually(f"{', '.join(pods)} to be bound", lambda: all(map(self.node_of, pods)), seconds)
        for pod in pods if self.starts_pods else ():
            running = {"status": {"phase": "Running"}}
            self.cluster.request("PATCH", self.path("pod", pod, "status"), running, content_type=MERGE)

    def until_later_turn(self) -> None:
        """Wait until the operator has refused a new pod. By then it has seen all earlier pods and claims."""
        name = fresh("turn-")
        self.run(name, nodeSelector={"kubernetes.io/hostname": "none"})
        eventually("a later turn of the operator", lambda: self.condition_of(name))
        self.delete_pod(name)
        self.delete_claim(name)

    def gone(self, pod: str) -> bool:
        try:
            self.get_pod(pod)
        except ApiError as error:
            return error.status == 404
        return False

    def condition_of(self, pod: str, kind: str = CLAIMS_ALLOCATED) -> Json | None:
        found = self.get_pod(pod)["status"].get("conditions") or ()
        return next((condition for condition in found if condition["type"] == kind), None)

    def node_of(self, pod: str) -> str:
        return str(self.get_pod(pod)["spec"].get("nodeName", ""))

    def delete_pod(self, name: str) -> None:
        self._delete(self.path("pod", name), gracePeriodSeconds=0)

    def delete_pods(self) -> None:
        for pod in self.cluster.request("GET", self.path("pod"))["items"]:
            self.delete_pod(pod["metadata"]["name"])

    def events(self, name: str = "", reason: str = "") -> list[Json]:
        found = self.cluster.request("GET", self.path("event"))["items"]
        return [
            event
            for event in found
            if event.get("reportingController") == "sharingaffinity.dev/operator"
            and (not name or event["regarding"]["name"] == name)
            and (not reason or event["reason"] == reason)
        ]

    def locks(self, kubeconfig: Path) -> dict[str, tuple[str, Json | None, list[str]]]:
        """The lock table as ``sharing-affinity locks`` derives it from the claims alone: device to state,
        lock and holders, over this test's pools."""
        done = command(kubeconfig, "locks", "-o", "json")
        assert done.returncode == 0, done.stderr
        return {
            f"{pool['pool']}/{device['device']}": (
                device["state"],
                device["lock"],
                sorted(holder["claim"] for holder in device["holders"]),
            )
            for pool in json.loads(done.stdout)["pools"]
            if pool["driver"] == self.driver
            for device in pool["devices"]
        }

    def shown_locks(self) -> dict[str, tuple[str, Json | None, list[str]]]:
        """The same from the operator's view."""
        return {
            name: (row["state"], row.get("lock"), sorted(holder["name"] for holder in row.get("holders", [])))
            for name, row in self.table().items()
        }

    def table(self) -> dict[str, Json]:
        """The lock table as SharingAffinityPool shows it: device to its row, over this test's pools."""
        path = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitypools"
        rows: dict[str, Json] = {}
        for view in self.cluster.request("GET", path)["items"]:
            if view["spec"]["driver"] == self.driver:
                for device in (view.get("status") or {}).get("devices") or []:
                    rows[f"{view['spec']['pool']}/{device['name']}"] = device
        return rows

    def condition(self, name: str) -> dict[str, tuple[str, str]]:
        """Conditions of this test's metadata slices: type to (status, reason)."""
        path = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinityslices"
        found = {}
        for item in self.cluster.request("GET", path)["items"]:
            if item["spec"]["driver"] == self.driver and item["spec"]["pool"]["name"] == name:
                for condition in (item.get("status") or {}).get("conditions") or []:
                    found[condition["type"]] = (condition["status"], condition["reason"])
        return found
