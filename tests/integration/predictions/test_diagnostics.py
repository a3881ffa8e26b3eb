"""What the operator and the commands say about pods that wait for a driver or a controller."""

import json

from harness.control_plane import adopted, quotas
from harness.control_plane.operator import MERGE, command, eventually

FLAGS = ("--fence-settle=0",)
RESOURCES = "/apis/resource.k8s.io/v1"
POOLS = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitypools"


def explained(site, pod, kubeconfig=None):
    argv = ("explain", "pod", pod, "-n", site.namespace, "-o", "json")
    return json.loads(command(kubeconfig or site.cluster.kubeconfig, *argv).stdout)


def list_devices(site, *names):
    """Change the driver's only slice in place, as dranet does."""
    (stored,) = site.cluster.request(
        "GET", f"{RESOURCES}/resourceslices?fieldSelector=spec.driver={site.driver}"
    )["items"]
    change = {"spec": {"devices": [site.device(name, fenced=False) for name in names]}}
    path = f"{RESOURCES}/resourceslices/{stored['metadata']['name']}"
    site.cluster.request("PATCH", path, change, content_type=MERGE)


def summaries(site):
    views = site.cluster.request("GET", POOLS)["items"]
    return [view["status"]["summary"] for view in views if view["spec"]["driver"] == site.driver]


def test_a_pod_waits_for_a_withdrawn_device_and_starts_when_it_returns(operator, site):
    adopted.contend(site)
    list_devices(site)
    says = f"driver {site.driver} no longer publishes 1 device(s) in use"
    eventually("the condition", lambda: says in site.condition_of("waiter")["message"], process=operator)
    eventually("the Event", lambda: any(says in event["note"] for event in site.events("waiter")))
    eventually("the pool's view", lambda: summaries(site) == ["eth1 Withdrawn (1)"])
    assert says in explained(site, "waiter")["message"]
    doctor = command(site.cluster.kubeconfig, "doctor", "--driver", site.driver).stdout
    assert "1 of 1 pools are usable; 1 device(s) are in use, but no longer published" in doctor

    list_devices(site, "eth1")
    eventually("the holder's lock", lambda: summaries(site) == ["eth1 subnet=subnet-a (1)"])
    site.delete_pod("holder")
    site.until_bound("waiter")


def test_explain_says_why_a_claim_is_not_created(kubeconfig, site):
    def add_template(name):
        body = {"metadata": {"name": name}, "spec": {"spec": site.claim_spec()}}
        site.cluster.request("POST", f"{RESOURCES}/namespaces/{site.namespace}/resourceclaimtemplates", body)

    def is_reported(text):
        return any(
            text in event["note"] for event in site.cluster.request("GET", site.path("event"))["items"]
        )

    quotas.forbid_claims(site.cluster, site.namespace)
    site.pod("pod", resourceClaims=[{"name": "c0", "resourceClaimTemplateName": "nic"}])
    assert explained(site, "pod")["finding"]["reason"] == "ResourceClaimTemplate nic does not exist"

    add_template("nic")
    eventually("the refusal of the claim", lambda: is_reported("exceeded quota"))
    finding = explained(site, "pod")["finding"]
    assert (finding["cause"], finding["actor"]) == ("CLAIM_OVER_QUOTA", "cluster administrator")
    assert "exceeded quota: limits, requested: count/resourceclaims.resource.k8s.io=1" in finding["reason"]

    viewer = site.caller("viewer", role="sharing-affinity-view")
    answer = explained(site, "pod", viewer)
    assert answer["finding"]["cause"] == "NOT_GENERATED"
    assert "Event" in [entry["kind"] for entry in answer["unseen"]]
