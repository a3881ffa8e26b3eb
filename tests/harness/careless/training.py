"""A Job whose two workers need each other, on a GPU of its own that an important pod waits for."""

from e2e.api import STRATEGIC_PATCH
from harness.builders import apps
from harness.builders.running import LABEL
from harness.careless.histories import SLOTS
from harness.control_plane.operator import eventually
from sharing_affinity.api.reasons import PlanReason

_TAINT = {"key": "training", "effect": "NoSchedule"}


class Training:
    def __init__(self, stage):
        """Start the Job. No other workload tolerates its node."""
        self.stage, node = stage, stage.node("training", taints=[_TAINT])
        stage.publish(node, ["gpu0"], slots=SLOTS, extractors=None, fenced=False)
        stage.template("whole", stage.claim_spec(None, slots=SLOTS))
        self.place = {"nodeSelector": {"kubernetes.io/hostname": node}, "tolerations": [_TAINT]}
        self._start("train", "gpu", {}, completions=2, parallelism=2, completionMode="Indexed")
        self._until_running("train", 2)

    def play(self, *, closes):
        """An important pod comes, and each worker fails once. Both Jobs have to run to their end."""
        self._start("urgent", "whole", self.stage.priority(100))
        (urgent,) = eventually("the important pod", lambda: self.stage.pods("urgent"))
        if closes:
            waiting = urgent["metadata"]["name"]
            eventually("the closing", lambda: self.stage.plan_of(waiting) == PlanReason.CLOSING)
        for name in self._until_running("train", 2):
            self._end(name, "Failed")
            self._until_running("train", 2)
        for name in self._until_running("train", 2):
            self._end(name, "Succeeded")
        self._until_running("urgent", 1)

    def _start(self, name, template, pod, **spec):
        made = apps.workload("Job", name, template, self.place | pod, **spec)
        made["metadata"]["namespace"] = self.stage.namespace
        made["spec"]["template"]["metadata"]["labels"][LABEL] = name
        self.stage.cluster.apply(made)

    def _until_running(self, job, count):
        def running():
            pods = [pod for pod in self.stage.pods(job) if pod["status"]["phase"] == "Running"]
            return len(pods) == count and [pod["metadata"]["name"] for pod in pods]

        return eventually(f"{count} pod(s) of Job {job}", running, 120)

    def _end(self, name, phase):
        path, body = self.stage.path("pod", name, "status"), {"status": {"phase": phase}}
        self.stage.cluster.request("PATCH", path, body, content_type=STRATEGIC_PATCH)
