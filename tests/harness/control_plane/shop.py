"""A small cluster with mixed tiers, on which `rebalance` runs."""

import json
import signal

from compatibility import schemas

from harness.builders import apps
from harness.builders.running import LABEL, PREFERRED
from harness.cli import forks
from harness.control_plane.operator import command, eventually
from harness.real_controllers.progress import is_available


def outcome_of(process):
    """Wait for a command from `Shop.start`. Returns its exit code, and the output that was not read yet."""
    with process.stdout:
        text = process.stdout.read()
    return process.wait(60), text


class Shop:
    """kube-scheduler puts `chat` and `reports` on one GPU, which only `reports` may leave."""

    def __init__(self, stage):
        self.stage, self.cluster = stage, stage.cluster
        stage.publish(stage.node("n"), ["gpu0", "gpu1", "gpu2"], slots=4, extractors=None, fenced=False)
        stage.template("gpu", stage.claim_spec(None))
        self.kubeconfig = stage.caller("mover", role="sharing-affinity-rebalance")
        self.access = [f"--kubeconfig={self.kubeconfig}"]

    def fill(self, kind="Deployment", policy="Pack", replicas=1, **fields):
        self.serve(
            "Deployment", "chat", 4 - replicas, annotations={"sharingaffinity.dev/do-not-move": "true"}
        )
        self.serve(kind, "reports", replicas, **fields)
        self.adopt(policy)
        self.before = set(self.pods())

    def adopt(self, policy="Pack"):
        self.stage.declare(PREFERRED, allocationPolicy=policy)
        self.kubectl(
            "wait", "--for=condition=Ready", f"sharingaffinitydriver/{self.stage.driver}", "--timeout=1m"
        )

    def serve(self, kind, name, replicas, pod=None, spec=None, **metadata):
        """Start a workload whose tier is its name."""
        pod = {"terminationGracePeriodSeconds": 30, **(pod or {})}
        made = apps.workload(kind, name, "gpu", pod, replicas=replicas, **(spec or {}))
        made["spec"]["template"]["metadata"] |= metadata
        made["spec"]["template"]["metadata"]["labels"][LABEL] = name
        self.apply(made)
        eventually(f"{name} to run", lambda: sum(map(is_available, self.pods(name).values())) == replicas)

    def apply(self, raw):
        self.cluster.apply(raw | {"metadata": {**raw["metadata"], "namespace": self.stage.namespace}})

    def kubectl(self, *words):
        return self.cluster.kubectl("-n", self.stage.namespace, *words)

    def pods(self, app="reports"):
        listed = self.cluster.request("GET", f"{self.stage.path('pod')}?labelSelector=app={app}")["items"]
        return {pod["metadata"]["uid"]: pod for pod in listed}

    def rebalance(self, *flags):
        done = command(self.kubeconfig, "rebalance", "--driver", self.stage.driver, "-o", "json", *flags)
        assert done.returncode in (0, 1), done.stderr
        schemas.validator("rebalance").validate(answer := json.loads(done.stdout))
        assert done.returncode == bool(answer["mixedDevices"]["after"] or answer["failed"])
        return answer

    def start(self, *flags):
        return forks.start(["rebalance", "--driver", self.stage.driver, *flags, *self.access])

    def interrupt(self, number=signal.SIGKILL, *flags):
        """Send the command a signal while the new pod starts. Returns its exit code."""
        self.stage.starting = False
        process = self.start(*flags)
        self.until_bound(len(self.before) + 1)
        process.send_signal(number)
        with process.stdout:
            return process.wait(60)

    def until_bound(self, count):
        eventually(
            "new pods", lambda: sum("nodeName" in pod["spec"] for pod in self.pods().values()) >= count
        )

    def is_as_before(self):
        labels = {uid: pod["metadata"]["labels"] for uid, pod in self.pods().items()}
        return labels.keys() == self.before and all("pod-template-hash" in one for one in labels.values())

    def events(self, kind, name):
        """Return the type and reason of our Events about an object, as `kubectl describe` finds them."""
        uid = self.kubectl("get", f"{kind}/{name}", "-o=jsonpath={.metadata.uid}")
        found = json.loads(
            self.kubectl("get", "events", f"--field-selector=involvedObject.uid={uid}", "-o=json")
        )
        return [(one["type"], one["reason"]) for one in found["items"] if one["reason"].startswith("Mov")]
