"""The operator learns from a ReplicaSet that its pods belong to a kind that it cannot read."""

import json

import pytest
from harness.builders.apps import template, workload
from harness.control_plane import operator
from harness.control_plane.operator import Site, eventually

from sharing_affinity.api.reasons import PREEMPTION

pytestmark = pytest.mark.integration

ROLLOUT = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "name": "web", "uid": "web"}


@pytest.fixture
def site(control_plane, namespace):
    made = Site(control_plane, namespace)
    yield made
    made.close()


def revision(site, name, subnet):
    """Create a ReplicaSet of the Rollout and its pod. This control plane has no controller for them."""
    replica_set = workload("ReplicaSet", name, subnet)
    replica_set["metadata"]["ownerReferences"] = [{**ROLLOUT, "controller": True}]
    stored = site.cluster.request(
        "POST", f"/apis/apps/v1/namespaces/{site.namespace}/replicasets", replica_set
    )
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name, "uid": stored["metadata"]["uid"]}
    pod = replica_set["spec"]["template"]
    pod["metadata"] |= {"name": name, "ownerReferences": [{**owner, "controller": True}]}
    site.cluster.request("POST", site.path("pod"), pod)


def test_replica_sets_of_an_argo_rollout_count_as_one_workload(site):
    site.publish(site.node("n1"), devices=("eth1",))
    templates = f"/apis/resource.k8s.io/v1/namespaces/{site.namespace}/resourceclaimtemplates"
    for subnet in "ab":
        site.cluster.request("POST", templates, template(subnet, site.claim_spec(subnet)))
    flags = ("--lock-preemption=close", "--close-after=0.001", "--fence-settle=0")
    with operator.running(operator.install(site.cluster), *flags):
        revision(site, "stable", "a")
        site.until_bound("stable")
        revision(site, "canary", "b")
        eventually("the answer for the canary", lambda: site.condition_of("canary"))
        # The canary is older, so the device would be closed for it first.
        site.run("rival", "c")
        eventually("the plan of the rival", lambda: site.condition_of("rival", PREEMPTION))
        assert site.condition_of("canary", PREEMPTION) is None

        revision(site, "sibling", "a")
        site.until_bound("sibling")
        argv = ("explain", "rollout/web", "-n", site.namespace, "-o", "json")
        groups = json.loads(operator.command(site.cluster.kubeconfig, *argv).stdout)["groups"]
    assert {pod["name"] for group in groups for pod in group["pods"]} == {"stable", "canary", "sibling"}
    assert "suggestion" not in groups[0]["answer"]
