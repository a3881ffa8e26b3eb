"""`make demo`: the product's main job on a real cluster, as a story for a terminal.

Three acts. On stock Kubernetes, tiers share a NIC, and a pod of another subnet cannot start. Then the
operator adopts the driver, `rebalance` moves the running pods apart, and `Spread` leaves a NIC clean for a
third tier. At last the driver publishes its own extractor. Every step says what should happen and checks the
result. If it is wrong, the exit code is 1.

Where this host can run nodes, real kubelets start real containers. Elsewhere the cluster is a control plane
with a hand-made node, and the demo plays the kubelet: it calls the driver over its socket, and says so.
"""

import argparse
import json
import os
import sys
import textwrap
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from typing import Any, override

import yaml

from e2e import progress, run
from e2e.cluster import Cluster, wait_for
from e2e.errors import ClusterError
from e2e.installation import LEASE_SECONDS, AsPods, Installation, install
from e2e.kubelets import PODS, Kubelet, kubelet_of
from e2e.product import METADATA, NIC_DRIVER, command

CLAIMS = "/apis/resource.k8s.io/v1/namespaces/default"
POOLS = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitypools"
CLASS = f"shared-{NIC_DRIVER}"
SHOWN = ("NIC_DEVICE", "NIC_SUBNET")
TIER = "example.com/tier"
ADOPTION = f"sharingaffinitydriver/{NIC_DRIVER}"
SETTLE_SECONDS = 3
SETTLE = f"--fence-settle={SETTLE_SECONDS}"
WIDTH = 88
"""Columns that the story uses: terminals and pictures of it have room for them."""
NEXT = """
What to try next:
    make kind-up                     keep a kind cluster with operator and driver
    docs/quick-start.md              run pods of your own on it
    make try FILE=my-manifests.yaml  who would share a device, without a cluster"""


class Story:
    """Prints the steps. A `$` marks commands that a reader can run."""

    def __init__(self, cluster: Cluster, heartbeat: progress.Heartbeat) -> None:
        self._cluster = cluster
        self._heartbeat = heartbeat
        self._colour = sys.stdout.isatty() and "NO_COLOR" not in os.environ
        self._step = 0
        self._start = time.monotonic()

    def act(self, title: str) -> None:
        self._print(f"\n== {title} ", "1;36", fill="=")

    def step(self, title: str) -> None:
        self._step += 1
        self._print(f"\n{self._step:2}. {title}", "1")
        self._heartbeat.begin(f"step {self._step} is running")

    @contextmanager
    def doing(self, what: str) -> Iterator[None]:
        """Announce a slow part of a step, and name it in the lines of progress."""
        self._print(f"    ... {what}", "2")
        self._heartbeat.begin(what)
        yield
        self._heartbeat.begin(f"step {self._step} is running")

    def say(self, text: str) -> None:
        print(_folded(" ".join(text.split()), "    "))

    def good(self, text: str) -> None:
        self._print(f"    ok  {text}", "32")

    def bad(self, text: str) -> None:
        self._print(f"    !!  {text}", "31")

    def kubectl(self, *args: str) -> str:
        """Run kubectl, and show the call with its output."""
        return self.show(f"kubectl {' '.join(args)}", self._cluster.kubectl(*args))

    def show(self, command: str, output: str) -> str:
        """Print a command and its output. Long lines are folded, and rows of tables are cut."""
        self._print(f"    $ {command}", "2")
        print("\n".join(_folded(line, "      ") for line in output.rstrip().splitlines()), flush=True)
        return output

    def seconds(self) -> float:
        return time.monotonic() - self._start

    def _print(self, text: str, style: str, fill: str = "") -> None:
        text = text + fill * max(0, WIDTH - len(text)) if fill else text
        print(f"\033[{style}m{text}\033[0m" if self._colour else text, flush=True)
        self._heartbeat.postpone()


def _folded(line: str, indent: str) -> str:
    if "   " in line and len(indent + line) > WIDTH:
        # A row of a table.
        return f"{indent}{line}"[: WIDTH - 3] + "..."
    return textwrap.fill(line, WIDTH, initial_indent=indent, subsequent_indent=indent, break_on_hyphens=False)


@dataclass(frozen=True, slots=True)
class Stage:
    """What every step works with."""

    cluster: Cluster
    product: Installation
    kubelet: Kubelet
    story: Story

    def pod(self, name: str, subnet: str) -> None:
        """Create a pod that asks for one slot of a shared NIC, in a subnet."""
        template = f"nic-{subnet}"
        self.cluster.apply(claim_template(template, subnet), pod(name, template, self.kubelet.image, SLEEP))
        self.story.show(f"kubectl apply -f {name}.yaml", f"pod/{name} created")

    def deployment(self, name: str, tier: str, replicas: int) -> None:
        """Create a Deployment of such pods, and wait until they are ready."""
        labels = {"app": "demo", TIER: tier}
        spec = pod(name, "nic-subnet-a", self.kubelet.image, SLEEP)["spec"]
        self.cluster.apply(
            claim_template("nic-subnet-a", "subnet-a"), deployment(name, labels, spec, replicas)
        )
        self.story.show(f"kubectl apply -f {name}.yaml", f"deployment.apps/{name} created")
        wait = ("-n", "default", "rollout", "status", f"deployment/{name}", "--timeout=100s")
        self.meanwhile(lambda: self.cluster.kubectl(*wait, timeout=110))

    def meanwhile[Result](self, work: Callable[[], Result]) -> Result:
        """Return the result of a call, while the kubelet starts and ends the pods of controllers."""
        with ThreadPoolExecutor(1) as pool:
            running = pool.submit(work)
            while not running.done():
                self.kubelet.sync()
                time.sleep(0.2)
            return running.result()

    def pods(self) -> list[str]:
        found = self.cluster.request("GET", f"{PODS}?labelSelector=app=demo")["items"]
        return [one["metadata"]["name"] for one in found]

    def gone(self, *names: str) -> None:
        """Delete pods as a step of the story."""
        self.remove(*names)
        self.story.show(
            f"kubectl delete pod {' '.join(names)}", "\n".join(f'pod "{n}" deleted' for n in names)
        )

    def remove(self, *names: str) -> None:
        """Delete pods and wait until their claims are gone too."""
        for name in names:
            self.kubelet.delete(name)
        wait_for(
            f"{names} and their claims are gone", lambda: not any(self.claim(name) for name in names), 60
        )

    def claim(self, pod_name: str) -> dict[str, Any] | None:
        """The claim that was made for a pod from its template."""
        for claim in self.cluster.request("GET", f"{CLAIMS}/resourceclaims")["items"]:
            if any(owner["name"] == pod_name for owner in claim["metadata"].get("ownerReferences", [])):
                found: dict[str, Any] = claim
                return found
        return None

    def device(self, pod_name: str) -> str | None:
        """The device allocated to a pod's claim."""
        allocation = ((self.claim(pod_name) or {}).get("status") or {}).get("allocation") or {}
        results = (allocation.get("devices") or {}).get("results") or []
        return str(results[0]["device"]) if results else None

    def lands_on(self, pod_name: str, device: str, subnet: str) -> None:
        """The pod runs, and its container sees the device in its subnet."""
        environment = self.kubelet.environment(pod_name)
        seen = {k: v for k, v in environment.items() if k in SHOWN}
        self.story.show(self.kubelet.shows(pod_name), "\n".join(f"{k}={v}" for k, v in sorted(seen.items())))
        expect(f"{pod_name} was allocated {device}", self.device(pod_name), device)
        expect(f"{pod_name} sees its device", seen.get("NIC_DEVICE"), device)
        expect(f"{pod_name} sees its subnet", seen.get("NIC_SUBNET"), subnet)
        self.story.good(f"{pod_name} runs on {device} in {subnet}")

    def locks(self) -> dict[str, Mapping[str, str]]:
        """Show the lock of each locked device, and return it. The operator's own view has to agree."""
        pools = json.loads(command(self.cluster, "locks", "-o", "json"))["pools"]
        rows = [row for pool in pools for row in pool["devices"]]
        held = {row["device"]: row["lock"] for row in rows if row["state"] == "Locked"}
        # The view follows the claims by a moment.
        wait_for(f"kubectl get sap shows {held}", lambda: self.viewed() == held)
        self.story.show("sharing-affinity locks", command(self.cluster, "locks"))
        return held

    def adopt(self) -> None:
        """Apply a SharingAffinityDriver with the key `tier`, and wait until it is in force."""
        key = {"name": "tier", "podLabel": TIER, "default": "none"}
        spec = {"allocationPolicy": "Spread", "sharingAffinity": [key]}
        adoption = {
            "apiVersion": "sharingaffinity.dev/v1alpha1",
            "kind": "SharingAffinityDriver",
            "metadata": {"name": NIC_DRIVER, "labels": {"app": "demo"}},
            "spec": spec,
        }
        self.story.show("cat tiers.yaml   # shortened", yaml.dump({"spec": spec}, sort_keys=False))
        applied = self.cluster.kubectl("apply", "-f", "-", stdin=json.dumps(adoption))
        self.story.show("kubectl apply -f tiers.yaml", applied)
        self.cluster.kubectl("wait", "--for=condition=Ready", ADOPTION, "--timeout=2m", timeout=130)

    def viewed(self) -> dict[str, Mapping[str, str]]:
        """The lock of each locked device as the operator shows it."""
        pools = self.cluster.request("GET", POOLS)["items"]
        devices = [device for pool in pools for device in (pool.get("status") or {}).get("devices") or []]
        return {d["name"]: d.get("lock") or {} for d in devices if d["state"] == "Locked"}


def claim_template(name: str, subnet: str | None) -> dict[str, Any]:
    """A ResourceClaimTemplate for one slot of a shared NIC; ``subnet`` goes into the driver's config."""
    parameters = {"apiVersion": f"{NIC_DRIVER}/v1", "kind": "NICConfig"}
    if subnet:
        parameters["subnet"] = subnet
    return slot_template(name, "nic", NIC_DRIVER, parameters)


def slot_template(name: str, request_name: str, driver: str, parameters: Mapping[str, str]) -> dict[str, Any]:
    """A ResourceClaimTemplate for one slot of a shared device of a mock driver."""
    config = {"requests": [request_name], "opaque": {"driver": driver, "parameters": parameters}}
    request = {"name": request_name, "exactly": {"deviceClassName": f"shared-{driver}"}}
    return {
        "apiVersion": "resource.k8s.io/v1",
        "kind": "ResourceClaimTemplate",
        "metadata": {"name": name, "namespace": "default", "labels": {"app": "demo"}},
        "spec": {"spec": {"devices": {"requests": [request], "config": [config]}}},
    }


#: Ends at SIGTERM at once, which `sleep` alone ignores as the first process of a container.
SLEEP = ("timeout", "1d", "sleep", "1d")


def pod(
    name: str, template: str, image: str, command: Sequence[str] = ("/test", "pause"), claim: str = "nic"
) -> dict[str, Any]:
    """A pod that sleeps, with one claim made from ``template``."""
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "labels": {"app": "demo"}},
        "spec": {
            "terminationGracePeriodSeconds": 1,
            "containers": [
                {
                    "name": "main",
                    "image": image,
                    "command": [*command],
                    "imagePullPolicy": "Never",
                    "resources": {"claims": [{"name": claim}]},
                }
            ],
            "resourceClaims": [{"name": claim, "resourceClaimTemplateName": template}],
        },
    }


def deployment(
    name: str, labels: Mapping[str, str], pod_spec: Mapping[str, Any], replicas: int = 1
) -> dict[str, Any]:
    """A Deployment that has the labels of its pods."""
    template = {"metadata": {"labels": labels}, "spec": pod_spec}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default", "labels": labels},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template},
    }


def expect(what: str, found: object, wanted: object) -> None:
    """Check a statement of the story; a wrong one ends the demo."""
    if found != wanted:
        raise ClusterError(f"{what}: expected {wanted!r}, found {found!r}")


# -- the story --------------------------------------------------------------------------------------------


def the_problem(stage: Stage) -> None:
    story = stage.story
    story.act("Kubernetes without sharing affinity")
    story.say(
        f"The driver offers four NICs on {stage.kubelet.node.name}. Up to 16 pods can share one if they need"
        " the same subnet. kube-scheduler counts free slots only."
    )
    with story.doing("starting the driver"):
        stage.product.driver("--no-affinity", "--devices=4")
    story.step("Start an online and an offline Deployment in subnet-a. All pods get eth1.")
    stage.deployment("chat", "online", 3)
    stage.deployment("reports", "offline", 1)
    expect("the devices", [stage.device(name) for name in stage.pods()], ["eth1"] * 4)
    locks = ("locks", "--driver", NIC_DRIVER, "-L", TIER)
    shown = story.show(f"sharing-affinity {' '.join(locks)}", command(stage.cluster, *locks))
    expect("locks shows the mixed NIC", "offline,online" in shown, True)
    story.step("Create a pod for subnet-b. It also gets eth1, and the driver refuses it.")
    stage.pod("stuck-b", "subnet-b")
    message = stage.kubelet.rejection("stuck-b")
    expect("the scheduler chose the NIC of the other subnet", stage.device("stuck-b"), "eth1")
    story.show("kubectl events --for pod/stuck-b", message)
    if "another subnet" not in message or "eth1" not in message:
        raise ClusterError(f"the rejection should name the device and the key: {message}")
    story.bad("stuck-b cannot start, although three NICs are free")
    stage.gone("stuck-b")


def adoption(stage: Stage) -> None:
    story = stage.story
    story.act("Adopt the driver under running pods")
    story.say(
        f"The demo shortens timers. New pods wait {SETTLE_SECONDS} s instead of 30 s when the operator takes"
        f" devices over (--fence-settle, --cool-down). The leader's Lease lasts {LEASE_SECONDS} s instead of"
        " 15 s (--lease-duration), and is renewed more often."
    )
    before = set(stage.pods())
    story.step("Install the operator, and adopt the driver. New pods take idle NICs first.")
    with story.doing("starting two replicas of the operator"):
        stage.product.operators(SETTLE, f"--cool-down={SETTLE_SECONDS}")
    stage.adopt()
    story.step("Move the running pods apart. Each new pod starts before the old one stops.")
    rebalance = ("rebalance", "--driver", NIC_DRIVER)
    moves = stage.meanwhile(lambda: command(stage.cluster, *rebalance, timeout=300))
    story.show(f"sharing-affinity {' '.join(rebalance)}", moves)
    expect("the NICs in use", len({stage.device(name) for name in stage.pods()}), 3)
    expect("the pods that stayed", len(before.intersection(stage.pods())), 2)
    story.good("two pods have moved. The tiers are apart, and chat has a second NIC")


def later_tier(stage: Stage) -> None:
    story = stage.story
    story.step("Start a third tier. Spread has left a NIC clean, so no pod has to move.")
    before = set(stage.pods())
    stage.deployment("notebooks", "research", 1)
    tiers = sorted(lock["tier"] for lock in stage.locks().values())
    expect("the tiers of the NICs", tiers, ["offline", "online", "online", "research"])
    expect("the pods that stayed", before.intersection(stage.pods()), before)
    story.good("notebooks runs, and no pod was restarted")
    story.step("Delete the Deployments, and undo the adoption.")
    names = stage.pods()
    story.kubectl("-n", "default", "delete", "deployments", "chat", "reports", "notebooks")
    stage.remove(*names)
    story.kubectl("delete", ADOPTION)


def sharing(stage: Stage) -> None:
    story = stage.story
    story.act("A driver with sharing affinity built in")
    story.step("Restart the driver with two NICs. It now says that the subnet has to be equal.")
    with story.doing("restarting the driver with sharing affinity"):
        stage.product.driver(SETTLE)
        wait_for("the operator has joined the pool", lambda: joined(stage))
    show_extractors(stage)
    story.say(
        "The expression reads the subnet from a claim's NICConfig, in both of its versions. Only claims with"
        " equal values share a NIC."
    )
    story.step("Create two pods for subnet-a. They share eth1.")
    stage.pod("a-1", "subnet-a")
    stage.lands_on("a-1", "eth1", "subnet-a")
    stage.pod("a-2", "subnet-a")
    stage.lands_on("a-2", "eth1", "subnet-a")
    story.step("Create a pod for subnet-b. It gets eth2.")
    stage.pod("b-1", "subnet-b")
    stage.lands_on("b-1", "eth2", "subnet-b")
    expect("the locks", stage.locks(), {"eth1": {"subnet": "subnet-a"}, "eth2": {"subnet": "subnet-b"}})


class _Blocks(yaml.SafeDumper):
    """Writes a text of several lines as a block, as kubectl does."""

    @override
    def represent_scalar(self, tag: str, value: Any, style: str | None = None) -> yaml.ScalarNode:
        return super().represent_scalar(tag, value, "|" if "\n" in value else style)


def show_extractors(stage: Stage) -> None:
    """Show the object with which the driver asks for sharing affinity, as the API server has it."""
    (found,) = (
        one
        for one in stage.cluster.request("GET", METADATA)["items"]
        if (one["spec"]["driver"], one["spec"].get("nodeName")) == (NIC_DRIVER, stage.kubelet.node.name)
    )
    spec = {field: found["spec"][field] for field in ("driver", "nodeName", "sharingAffinity")}
    shown = {"apiVersion": found["apiVersion"], "kind": found["kind"], "spec": spec}
    text = yaml.dump(shown, Dumper=_Blocks, sort_keys=False)
    stage.story.show("kubectl get sharingaffinityslices -o yaml   # shortened", text)


def pending(stage: Stage) -> None:
    story = stage.story
    story.step("Create a pod for subnet-c. It waits: both NICs are locked to other subnets.")
    stage.pod("c-1", "subnet-c")
    message = wait_for("c-1 has an Event of the operator", lambda: operator_event(stage, "Pod", "c-1"))
    story.show("kubectl events --for pod/c-1", message)
    expect("no device for c-1", stage.device("c-1"), None)


def release(stage: Stage) -> None:
    story = stage.story
    story.step("Delete the pods of subnet-a. The last one unlocks eth1, and c-1 gets the NIC.")
    stage.gone("a-1")
    expect("a-2 still holds eth1", stage.device("c-1"), None)
    stage.gone("a-2")
    stage.lands_on("c-1", "eth1", "subnet-c")
    expect("the locks", stage.locks(), {"eth1": {"subnet": "subnet-c"}, "eth2": {"subnet": "subnet-b"}})


def failover(stage: Stage) -> None:
    story = stage.story
    story.step("Kill the leader. The standby takes over and keeps the locks.")
    before = stage.viewed()
    killed = stage.product.leader()
    story.show(stage.product.kill_leader(), f"{killed} is gone")
    wait_for("another operator leads", lambda: stage.product.leader() != killed)
    story.good(f"{stage.product.leader()} is the leader")
    expect("the locks after the takeover", stage.locks(), before)
    stage.pod("b-2", "subnet-b")
    stage.lands_on("b-2", "eth2", "subnet-b")


def joined(stage: Stage) -> bool:
    slices = stage.cluster.request("GET", METADATA)["items"]
    conditions = [c for s in slices for c in (s.get("status") or {}).get("conditions") or []]
    return any(c["type"] == "Joined" and c["status"] == "True" for c in conditions)


def operator_event(stage: Stage, kind: str, name: str) -> str | None:
    """The text of the newest Event that the operator wrote on an object."""
    query = f"involvedObject.name={name},involvedObject.kind={kind}"
    events = stage.cluster.request("GET", f"/api/v1/namespaces/default/events?fieldSelector={query}")["items"]
    ours = [e for e in events if e.get("reportingComponent") == "sharingaffinity.dev/operator"]
    return f"{ours[-1]['reason']}: {ours[-1]['message']}" if ours else None


# -- running it -------------------------------------------------------------------------------------------


def play(cluster: Cluster, *, keep: bool) -> None:
    """The whole story on a running cluster; raises `ClusterError` at the first step that fails."""
    kubelet = kubelet_of(cluster)
    installation = install(cluster, kubelet.node, kubelet.driver_flags)
    with progress.during("the demo is running") as heartbeat, closing(installation):
        stage = Stage(cluster, installation, kubelet, Story(cluster, heartbeat))
        the_problem(stage)
        adoption(stage)
        later_tier(stage)
        sharing(stage)
        pending(stage)
        release(stage)
        failover(stage)
        stage.story.act("Done")
        for line in kubelet.not_shown:
            stage.story.say(f"Not shown here: {line}")
        stage.story.good(f"every step succeeded in {stage.story.seconds():.0f} s")
        with stage.story.doing("removing the demo's pods"):
            stage.remove("b-1", "b-2", "c-1")
            # The examples have templates with these names, and a template cannot be changed.
            cluster.kubectl("delete", "resourceclaimtemplates", "--selector=app=demo")
        if keep and cluster.ours and isinstance(installation, AsPods):
            with stage.story.doing("installing as in the quick start, with the default timers"):
                installation.quick_start()
        heartbeat.begin("cleaning up")


def main(argv: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(prog="python -m e2e.demo", description=__doc__)
    parser.add_argument("--cluster", default=os.environ.get("CLUSTER") or "auto", choices=run.CHOICES)
    parser.add_argument("--keep", action="store_true", help="leave the cluster running (KEEP=1)")
    args = parser.parse_args(argv)
    keep = args.keep or os.environ.get("KEEP") == "1"
    code = run.run(args.cluster, "demo", lambda cluster: play(cluster, keep=keep), keep=keep)
    if code == 0:
        print(NEXT)
    return code


if __name__ == "__main__":
    sys.exit(main())
