"""With Spread and the default operator, pods that cannot move leave room for a later tier."""

from collections import defaultdict

import pytest
from harness.builders import apps
from harness.builders.running import LABEL, TIER
from harness.control_plane.history import History
from harness.control_plane.operator import eventually, running
from harness.control_plane.priorities import cluster_with_priorities
from harness.later_tiers.kubelets import kubelets
from harness.later_tiers.player import site_in

pytestmark = pytest.mark.integration

JOBS = [f"job-{number}" for number in range(10)]


def start(site, pods, kind, name, tier, **spec):
    made = apps.workload(kind, name, "gpu", **spec)
    made["metadata"]["namespace"] = site.namespace
    made["spec"]["template"]["metadata"]["labels"][LABEL] = tier
    pods.replicas[name] = spec.get("replicas") or spec["parallelism"]
    site.cluster.apply(made)


def gpus_by_tier(site):
    pods, claims = (site.cluster.request("GET", site.path(kind))["items"] for kind in ("pod", "claim"))
    tiers, found = (
        {pod["metadata"]["uid"]: pod["metadata"]["labels"][LABEL] for pod in pods},
        defaultdict(set),
    )
    for status in (claim["status"] for claim in claims):
        (user,), (result,) = status["reservedFor"], status["allocation"]["devices"]["results"]
        found[tiers[user["uid"]]].add((result["pool"], result["device"]))
    return found


def test_eight_replicas_run_after_forty_pods_of_jobs_and_no_pod_restarts():
    with (
        cluster_with_priorities("job", may_end_pods=False) as (cluster, kubeconfig),
        running(kubeconfig),
        site_in(cluster) as site,
        History(cluster.kubeconfig, site.namespace, pods=True) as history,
    ):
        for number in range(4):
            gpus = [f"gpu{index}" for index in range(4)]
            site.publish(site.node(f"n{number}"), gpus, slots=4, extractors=None, fenced=False)
        template = apps.template("gpu", site.claim_spec(None))
        cluster.apply(template | {"metadata": {"name": "gpu", "namespace": site.namespace}})
        site.declare(TIER, allocationPolicy="Spread")
        cluster.kubectl("wait", "--for=condition=Ready", f"sad/{site.driver}", "--timeout=2m", timeout=130)

        with kubelets(site, start_seconds=0) as pods:
            for name in JOBS:
                start(site, pods, "Job", name, "batch", parallelism=4, completions=4)
            eventually("the pods of the Jobs", lambda: pods.available.total() == 40, 240)
            assert len(gpus_by_tier(site)["batch"]) == 10 + 4  # packed, and the extra quarter

            start(site, pods, "Deployment", "online", "online", pod={"priorityClassName": "p100"}, replicas=8)
            eventually("the replicas", lambda: pods.available["online"] == 8, 240)
        gpus = gpus_by_tier(site)
        assert (len(gpus["online"]), gpus["online"] & gpus["batch"]) == (2, set())

        site.until_later_turn()
        seen = [pod["metadata"] for _, _, pod in history.events if LABEL in pod["metadata"].get("labels", {})]
        assert len({one["uid"] for one in seen}) == 48
        assert [one["name"] for one in seen if "deletionTimestamp" in one] == []
        assert (pods.moved, pods.losses, history.problem) == (set(), [], "")
