"""Imitates the kubelets of one namespace, and judges the replicas of its Deployments from the same watch."""

import threading
import time
from collections import Counter
from contextlib import contextmanager, suppress

from e2e.api import STRATEGIC_PATCH
from e2e.errors import ApiError
from harness.control_plane.history import History
from harness.real_controllers.progress import is_available
from harness.real_controllers.record import app_of, ends, has_finished

_MOVING = "sharingaffinity.dev/moving"
_READY = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
CRASH_LOOP = {
    "phase": "Running",
    "conditions": [{"type": "Ready", "status": "False"}],
    "containerStatuses": [
        {"name": "main", "restartCount": 3, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    ],
}
FAILED = {"phase": "Failed", "reason": "Evicted", "conditions": [{"type": "Ready", "status": "False"}]}
"""The status of a pod that its kubelet has evicted."""


@contextmanager
def kubelets(site, start_seconds):
    with History(site.cluster.kubeconfig, site.namespace, pods=True) as history:
        played, stop = Kubelets(site, history, start_seconds), threading.Event()
        thread = threading.Thread(target=played.run, args=(stop,), daemon=True)
        thread.start()
        try:
            yield played
        finally:
            stop.set()
            thread.join()
        assert not history.problem


class Kubelets:
    """A pod gets ready ``start_seconds`` after its bind, unless its app is `broken`. It ends within a second.

    `losses` names the apps that had fewer available pods than before, up to their `replicas`. A pod that
    has failed is no loss.
    """

    def __init__(self, site, history, start_seconds):
        self._site, self._history, self._start_seconds = site, history, start_seconds
        self.replicas, self.broken, self.losses = {}, set(), []
        self.available, self.pods, self.moved = Counter(), {}, set()
        self._reached, self._seen, self._due = Counter(), 0, {}

    def released(self):
        return [pod for pod in list(self.pods.values()) if _MOVING in pod["metadata"]["labels"]]

    def live(self, app=""):
        pods = [pod for pod in list(self.pods.values()) if not ends(pod)]
        return [pod for pod in pods if app in ("", app_of(pod))]

    def report(self, pod, status):
        path = self._site.path("pod", pod["metadata"]["name"], "status")
        self._site.cluster.request("PATCH", path, {"status": status}, content_type=STRATEGIC_PATCH)

    def run(self, stop):
        while not stop.wait(0.1):
            events = self._history.events[self._seen :]
            self._seen += len(events)
            for _, kind, pod in events:
                self._follow(kind, pod)
            for name in [name for name, at in self._due.items() if at <= time.monotonic()]:
                with suppress(ApiError):  # the pod is gone
                    self._act(self.pods[name])

    def _follow(self, kind, pod):
        name, app = pod["metadata"]["name"], pod["metadata"]["labels"]["app"]
        before = self.pods.pop(name, None)
        self.available[app] -= bool(before and is_available(before))
        self._reached[app] -= bool(before and is_available(before)) and has_finished(pod)
        if kind == "DELETED":
            self._due.pop(name, None)
        else:
            self.pods[name] = pod
            self.available[app] += bool(is_available(pod))
            self._plan(pod)
        if _MOVING in pod["metadata"]["labels"]:
            self.moved.add(name)
        if self.available[app] < self._reached[app]:
            self.losses.append(f"{app} has {self.available[app]} of {self._reached[app]} replicas")
        self._reached[app] = max(self._reached[app], min(self.available[app], self.replicas[app]))

    def _plan(self, pod):
        name = pod["metadata"]["name"]
        if "deletionTimestamp" in pod["metadata"]:
            self._due[name] = time.monotonic() + 1
        elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
            self._due.setdefault(name, time.monotonic() + self._start_seconds)
        else:
            self._due.pop(name, None)

    def _act(self, pod):
        name, cluster = pod["metadata"]["name"], self._site.cluster
        if "deletionTimestamp" in pod["metadata"]:
            del self._due[name]
            cluster.request("DELETE", self._site.path("pod", name), {"gracePeriodSeconds": 0})
        elif app_of(pod) not in self.broken:
            del self._due[name]
            self.report(pod, _READY)
