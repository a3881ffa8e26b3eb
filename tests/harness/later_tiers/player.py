"""Draws and plays histories in which all tiers fit if they are packed, and all pods can move.

In the end, all pods have to run, and no move may be open. No Deployment may ever lose an available replica.
"""

import random
import time
from contextlib import ExitStack, contextmanager
from math import ceil
from typing import NamedTuple

from e2e.names import fresh
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.operator import Site, eventually
from harness.later_tiers.kubelets import kubelets
from harness.later_tiers.troubles import FIRST, LOADS, TROUBLES, Scene, is_loading

SLOTS = 4


class Tiers(NamedTuple):
    """``trouble`` names one of `TROUBLES`. It happens while the first move is open."""

    nodes: int
    per_node: int
    replicas: tuple[int, ...]
    max_surge: int | str = "25%"
    trouble: str = "none"


def draw(seed):
    """The first tier has a pod for each GPU. Each needs two GPUs, so that it can stay on two nodes."""
    pick = random.Random(f"later tiers {seed}")
    trouble = list(TROUBLES)[seed % len(TROUBLES)]
    most = 2 * SLOTS - (trouble == "scale-up")
    shapes = [(1, 4), (1, 6), (2, 3), (2, 4), (3, 2)]
    nodes, per_node = pick.choice([shape for shape in shapes if shape[0] * shape[1] <= most])
    gpus = nodes * per_node
    replicas = [pick.randint(max(gpus, SLOTS + 1), most)]
    while gpus - sum(ceil(count / SLOTS) for count in replicas) >= 2:
        replicas.append(pick.randint(SLOTS + 1, 2 * SLOTS))
    return Tiers(nodes, per_node, tuple(replicas), pick.choice((1, 2, "25%", "100%")), trouble)


@contextmanager
def site_in(cluster):
    namespace = fresh("tiers-")
    cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
    accounts = f"/api/v1/namespaces/{namespace}/serviceaccounts"
    eventually("the default ServiceAccount", lambda: cluster.request("GET", accounts)["items"])
    with ExitStack() as cleanup:
        cleanup.callback((site := Site(cluster, namespace)).close)
        cleanup.callback(cluster.request, "DELETE", f"/apis/apps/v1/namespaces/{namespace}/deployments")
        yield site


def play(cluster, tiers, fail_over, *, start_seconds=1, patience=240):
    """Return the number of moved pods, and the seconds from the last tier's arrival until all pods ran."""
    with site_in(cluster) as site, kubelets(site, start_seconds) as pods:
        _adopt(site, tiers)
        for number, replicas in enumerate(tiers.replicas):
            app, arrived_at = f"tier-{number}", time.monotonic()
            pods.replicas[app] = replicas
            if number == 1 and tiers.trouble != "none":
                pods.broken.add(FIRST)
            cluster.apply(_deployment(site, app, replicas, tiers.max_surge))
            if pods.broken:
                eventually("a move", lambda: is_loading(pods), patience)
                TROUBLES[tiers.trouble](Scene(site, pods, fail_over))
                pods.broken.clear()
            eventually(
                f"{app} of {tiers}", lambda app=app: pods.available[app] >= pods.replicas[app], patience
            )
        seconds = time.monotonic() - arrived_at
        total = sum(pods.replicas.values())
        eventually("the moves to end", lambda: len(pods.live()) == total and not pods.released())
        eventually("all pods", lambda: pods.available.total() == total)
        assert (pods.losses, dict(pods.available)) == ([], pods.replicas), tiers
        return len(pods.moved), seconds


def _adopt(site, tiers):
    gpus = [f"gpu{number}" for number in range(tiers.per_node)]
    for number in range(tiers.nodes):
        site.publish(site.node(f"n{number}"), gpus, slots=SLOTS, extractors=None, fenced=False)
    template = apps.template("gpu", site.claim_spec(None))
    site.cluster.apply(template | {"metadata": {"name": "gpu", "namespace": site.namespace}})
    site.declare(TIER, allocationPolicy="Spread")
    site.cluster.kubectl("wait", "--for=condition=Ready", f"sad/{site.driver}", "--timeout=2m", timeout=130)


def _deployment(site, app, replicas, max_surge):
    pod, rolling = {"terminationGracePeriodSeconds": 30}, {"maxSurge": max_surge, "maxUnavailable": max_surge}
    spec = {"strategy": {"rollingUpdate": rolling}, "progressDeadlineSeconds": LOADS}
    made = apps.workload("Deployment", app, "gpu", pod, replicas=replicas, **spec)
    made["metadata"]["namespace"] = site.namespace
    made["spec"]["template"]["metadata"]["labels"][LABEL] = app
    return made
