"""Ordinary days of a cluster, one at a time: pods that can never run, replicas that share a claim, a
scheduler that is away, rolling updates of pods that use one named claim.

Each scenario compares with what stock Kubernetes does for devices without affinity: a pod that fits is bound
without waiting for a timer, and nobody takes its devices away.
"""

import time
from collections.abc import Iterator
from typing import Any

import pytest
from harness.control_plane.background import Background
from harness.control_plane.history import History
from harness.control_plane.operator import Process, Site, eventually

from e2e.cluster import PATIENCE, Cluster

pytestmark = [pytest.mark.integration, pytest.mark.usefixtures("starting_pods")]

GRACE = 5.0
FLAGS = (
    *("--lease-duration", "15", "--renew-deadline", "10", "--retry-period", "2"),
    *("--fence-settle", "0.2", "--grace", str(GRACE)),
    *("--cool-down", "3600", "--exclusion", "3600"),
)
"""No test outlasts the cool-down, an exclusion, or the five minutes until kube-scheduler tries again."""
MORE_THAN_ANY_DEVICE = 1000


@pytest.fixture
def history(control_plane: Cluster, site: Site) -> Iterator[History]:
    with History(control_plane.kubeconfig, site.namespace) as history:
        yield history


# -- pods that can never run ------------------------------------------------------------------------


@pytest.mark.long
def test_hundreds_of_unschedulable_pods_do_not_delay_a_new_pod(operator: Process, site: Site) -> None:
    for number in range(100):
        site.publish(site.node(f"n{number}"), ["eth1"])
    for number in range(500):
        site.claim(f"hopeless-{number}", slots=MORE_THAN_ANY_DEVICE)
        site.pod(f"hopeless-{number}")

    with Background("pods that end", lambda number: end_a_pod(site, number), pause=0.5) as ending:
        ending.more(6, PATIENCE)
        for number in range(3):
            site.run(f"newcomer-{number}")
            site.until_bound(f"newcomer-{number}")
    assert ending.problem is None


def end_a_pod(site: Site, number: int) -> None:
    """One more pod without claims starts on the first node and ends."""
    body = {
        "nodeName": f"n0-{site.tag}",
        "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "main", "image": "none"}],
    }
    site.cluster.request("POST", site.path("pod"), {"metadata": {"name": f"ends-{number}"}, "spec": body})
    site.delete_pod(f"ends-{number}")


# -- pods that share a claim ------------------------------------------------------------------------


def test_one_of_three_replicas_with_anti_affinity_gets_the_shared_claim(
    operator: Process, site: Site
) -> None:
    """The claim is on one node, so one replica runs and two wait. The scheduler clears allocations that no
    pod has reserved whenever it fails to place one of those that wait."""
    for number in range(3):
        site.publish(site.node(f"n{number}"))
    for number in range(5):
        app = f"app-{number}"
        site.claim(app)
        replicas = [f"{app}-{replica}" for replica in range(3)]
        for replica in replicas:
            site.pod(replica, app, affinity=apart_from(app, site), labels={"app": app})
        # A replica's own attempt that began before the allocation may still clear it; the next one succeeds.
        eventually(f"one of {app}", lambda names=replicas: any(map(site.node_of, names)))


def test_a_pod_gets_a_shared_claim_beside_a_more_important_one_that_cannot_use_it(
    operator: Process, site: Site, history: History
) -> None:
    """The more important pod selects a node without devices."""
    site.publish(site.node("n1"))
    elsewhere = site.node("n2")
    site.create_cluster(
        "/apis/scheduling.k8s.io/v1/priorityclasses",
        {"metadata": {"name": f"high-{site.tag}"}, "value": 1000},
    )
    for number in range(5):
        claim = f"claim-{number}"
        site.claim(claim)
        site.pod(
            f"high-{number}",
            claim,
            priorityClassName=f"high-{site.tag}",
            nodeSelector={"kubernetes.io/hostname": elsewhere},
        )
        site.pod(f"low-{number}", claim)
        site.until_bound(f"low-{number}")

    assert taken_back(history) == []


def apart_from(app: str, site: Site) -> dict[str, Any]:
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": app}}}
    return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}


# -- a scheduler that is away -----------------------------------------------------------------------


def test_allocations_are_kept_while_kube_scheduler_is_down(
    control_plane: Cluster, operator: Process, site: Site, history: History
) -> None:
    """One pod that nothing can serve waits meanwhile. Its wait is no reason to free what others got."""
    site.publish(site.node("n1"))
    pods = [f"pod-{number}" for number in range(20)]
    control_plane.kill("scheduler")
    try:
        site.claim("hopeless", slots=MORE_THAN_ANY_DEVICE)
        site.pod("hopeless")
        for pod in pods:
            site.run(pod)
        eventually("all allocations", lambda: all(map(site.allocation, pods)))
        time.sleep(3 * GRACE)
        site.until_later_turn()
        assert taken_back(history) == []
    finally:
        control_plane.start("scheduler")
    site.until_bound(*pods)

    assert taken_back(history) == []


# -- rolling updates of pods that use one named claim -----------------------------------------------


def test_the_next_pod_of_a_rolling_update_is_placed_with_a_slow_scheduler(
    control_plane: Cluster, operator: Process, site: Site
) -> None:
    """The new pod waits for the host port of the old one. The claim is deallocated when that has ended,
    unless the scheduler has reserved it for the new pod by then."""
    site.publish(site.node("n1"))
    site.claim("shared")
    site.pod("version-0", "shared", containers=[with_host_port()])
    site.until_bound("version-0")
    for number in range(1, 4):
        control_plane.kill("scheduler")
        try:
            site.pod(f"version-{number}", "shared", containers=[with_host_port()])
            time.sleep(0.5)
            site.delete_pod(f"version-{number - 1}")
            eventually("the old pod's reservation to go", lambda old=number - 1: not reserved(site, old))
        finally:
            control_plane.start("scheduler")
        site.until_bound(f"version-{number}")


def reserved(site: Site, version: int) -> bool:
    users = (site.get_claim("shared").get("status") or {}).get("reservedFor") or ()
    return any(user["name"] == f"version-{version}" for user in users)


def test_the_next_pods_of_deployments_with_recreate_are_placed_at_once(operator: Process, site: Site) -> None:
    site.publish(site.node("n1"))
    apps = [f"app-{number}" for number in range(10)]
    for app in apps:
        site.claim(app)
        site.pod(f"{app}-0", app)
    for version in range(1, 5):
        site.until_bound(*(f"{app}-{version - 1}" for app in apps))
        for app in apps:
            site.delete_pod(f"{app}-{version - 1}")
            site.pod(f"{app}-{version}", app)


def with_host_port() -> dict[str, Any]:
    ports = [{"containerPort": 80, "hostPort": 80}]
    return {"name": "main", "image": "none", "ports": ports, "resources": {"claims": [{"name": "c0"}]}}


# -- what is judged ---------------------------------------------------------------------------------


def taken_back(history: History) -> list[str]:
    """Claims that lost an allocation. No pod has ended, so none may."""
    assert not history.problem
    found, allocated = [], set()
    for version, _, claim in history.events:
        name = claim["metadata"]["name"]
        if (claim.get("status") or {}).get("allocation"):
            allocated.add(name)
        elif name in allocated:
            allocated.remove(name)
            found.append(f"{name} at {version}")
    return found
