"""Draws and plays histories in which all tiers fit if they are packed, and all pods can move.

In the end, all pods have to run, and no move may be open. No Deployment may ever lose an available replica.
"""

import json
import random
import time
from contextlib import ExitStack, contextmanager, suppress
from math import ceil
from typing import NamedTuple

from e2e.api import MERGE_PATCH
from e2e.errors import ApiError
from e2e.names import fresh
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.operator import Site, eventually
from harness.later_tiers.kubelets import kubelets

SLOTS = 4
TROUBLES = ("none", "failover", "budget", "never ready")
_MOVE = "sharingaffinity.dev/move"


class Tiers(NamedTuple):
    """``trouble`` happens while the first move is open."""

    nodes: int
    per_node: int
    replicas: tuple[int, ...]
    max_surge: int | str = "25%"
    trouble: str = "none"


def draw(seed):
    """The first tier has a pod for each GPU. Each needs two GPUs, so that it can stay on two nodes."""
    pick = random.Random(f"later tiers {seed}")
    nodes, per_node = pick.choice(((1, 4), (1, 6), (2, 3), (2, 4), (3, 2)))
    gpus = nodes * per_node
    replicas = [pick.randint(max(gpus, SLOTS + 1), 2 * SLOTS)]
    while gpus - sum(ceil(count / SLOTS) for count in replicas) >= 2:
        replicas.append(pick.randint(SLOTS + 1, 2 * SLOTS))
    return Tiers(nodes, per_node, tuple(replicas), pick.choice((1, 2, "25%", "100%")), TROUBLES[seed % 4])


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
        has_had_trouble = False
        for number, replicas in enumerate(tiers.replicas):
            app, arrived_at = f"tier-{number}", time.monotonic()
            pods.replicas[app] = replicas
            cluster.apply(_deployment(site, app, replicas, tiers.max_surge))
            if number and not has_had_trouble:
                eventually("a move", pods.released, patience)
                _cause(tiers.trouble, site, pods, fail_over)
                has_had_trouble = True
            eventually(
                f"{app} of {tiers}", lambda app=app: pods.available[app] >= pods.replicas[app], patience
            )
        seconds = time.monotonic() - arrived_at
        eventually("the moves to end", lambda: len(pods.pods) == sum(tiers.replicas) and not pods.released())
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
    pod, strategy = {"terminationGracePeriodSeconds": 30}, {"rollingUpdate": {"maxSurge": max_surge}}
    made = apps.workload("Deployment", app, "gpu", pod, replicas=replicas, strategy=strategy)
    made["metadata"]["namespace"] = site.namespace
    made["spec"]["template"]["metadata"]["labels"][LABEL] = app
    return made


def _cause(trouble, site, pods, fail_over):
    if trouble == "failover":
        fail_over()
    elif trouble == "budget":
        budget = "-n", site.namespace, "pdb", "strict"
        site.cluster.kubectl("create", *budget, "--selector=app=tier-0", "--min-available=100")
        time.sleep(5)
        site.cluster.kubectl("delete", *budget)
    elif trouble == "never ready":
        pods.broken.add("tier-0")
        time.sleep(3)
        for pod in pods.released():
            _make_overdue(site, pod)
        time.sleep(3)
        pods.broken.clear()


def _make_overdue(site, pod):
    """Spare the test the ten minutes until a move is given up."""
    move = json.loads(pod["metadata"]["annotations"][_MOVE]) | {"deadline": 1}
    metadata = {
        "resourceVersion": pod["metadata"]["resourceVersion"],
        "annotations": {_MOVE: json.dumps(move)},
    }
    with suppress(ApiError):  # the move has ended
        path = site.path("pod", pod["metadata"]["name"])
        site.cluster.request("PATCH", path, {"metadata": metadata}, content_type=MERGE_PATCH)
