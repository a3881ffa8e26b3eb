"""Further kube-schedulers: one behind a fault proxy, whose profile refuses nodes that the operator accepts,
and one that reads no DeviceTaintRules."""

import json
import subprocess
import threading
from contextlib import contextmanager
from dataclasses import dataclass

from e2e import build, state, versions
from harness.control_plane.faults import FaultProxy, Rule
from harness.control_plane.operator import eventually

PICKY = "picky"
#: The scheduler accepts only nodes with these labels.
LIKED = {"liked": "yes"}
#: Flags of an operator that serves both schedulers.
SERVED = ("--scheduler-names", f"default-scheduler,{PICKY}")
#: The profiles of the scheduler that reads no rules. Tests give the operator only the first name.
BLIND, UNLISTED = "blind", "unlisted"


@dataclass
class Scheduler:
    proxy: FaultProxy
    #: Clear one of these to delay a watch of the scheduler.
    claims: threading.Event
    pods: threading.Event


@contextmanager
def second_scheduler(site, folder, *flags, **settings):
    with FaultProxy(site.cluster.kubeconfig) as proxy:
        scheduler = Scheduler(proxy, threading.Event(), threading.Event())
        watches = []
        for path, flowing in (("/resourceclaims", scheduler.claims), (r"/pods\?", scheduler.pods)):
            flowing.set()
            watches.append(proxy.add(Rule(path=path, watch=True, flowing=flowing)))
        kubeconfig = proxy.kubeconfig(site.caller(PICKY, role="cluster-admin"), folder / "picky.kubeconfig")
        config = folder / "picky.json"
        config.write_text(json.dumps(_configuration(kubeconfig) | settings))
        program = state.load(site.cluster.folder).commands["scheduler"][0]
        with subprocess.Popen([program, f"--config={config}", "--secure-port=0", *flags]) as process:
            try:
                eventually("the second scheduler", lambda: all(watch.hits for watch in watches))
                yield scheduler
            finally:
                process.kill()


@contextmanager
def blind_scheduler(cluster, folder):
    """It tries a refused pod again every second, so that it would find any gap."""
    config = folder / "blind.json"
    profiles = [{"schedulerName": name} for name in (BLIND, UNLISTED)]
    settings = {**_configuration(cluster.kubeconfig), "profiles": profiles, "podMaxBackoffSeconds": 1}
    config.write_text(json.dumps(settings))
    (binaries,) = build.ensure(versions.kubernetes(cluster.kubernetes))
    flags = [f"--config={config}", "--secure-port=0", "--feature-gates=DRADeviceTaintRules=false"]
    if cluster.kubernetes == "1.38":  # it locks the gate
        flags.append("--emulated-version=1.37")
    with subprocess.Popen([binaries / "kube-scheduler", *flags], stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.kill()


def _configuration(kubeconfig):
    terms = [{"matchExpressions": [{"key": key, "operator": "Exists"} for key in LIKED]}]
    affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}
    plugin = {"name": "NodeAffinity", "args": {"addedAffinity": affinity}}
    return {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "leaderElection": {"leaderElect": False},
        # The proxy reads watches line by line.
        "clientConnection": {"kubeconfig": str(kubeconfig), "contentType": "application/json"},
        "profiles": [{"schedulerName": PICKY, "pluginConfig": [plugin]}],
    }
