"""The recipes for real drivers on a control plane. kube-scheduler without their SharingAffinityDrivers is the
control: it binds every pod, and puts pods with different settings on one device."""

from collections import defaultdict

import pytest
from harness.builders import recipes
from harness.control_plane.adopted import DRIVERS
from harness.control_plane.operator import eventually, install, running
from harness.plugins import sizes

from sharing_affinity.api.reasons import CLAIMS_ALLOCATED

pytestmark = pytest.mark.integration

PODS = "/api/v1/namespaces/default/pods"
CLAIMS = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"


def start(cluster, pod):
    """Create a pod, and wait for the decision. Returns its devices; none if the operator refuses it."""
    name = pod["metadata"]["name"]
    cluster.request("POST", PODS, pod)

    def decided():
        stored = cluster.request("GET", f"{PODS}/{name}")
        conditions = {one["type"]: one for one in stored["status"].get("conditions", ())}
        refused = conditions.get(CLAIMS_ALLOCATED, {}).get("reason") == "FailedAffinityAllocation"
        return (stored["spec"].get("nodeName") or refused) and stored

    (claim,) = eventually(f"a decision on {name}", decided)["status"]["resourceClaimStatuses"]
    status = cluster.request("GET", f"{CLAIMS}/{claim['resourceClaimName']}")["status"]
    return recipes.devices(status.get("allocation"))


def play(cluster, recipe):
    """Start the pods one by one, and remove them again. Returns the devices of each."""
    places = {pod["metadata"]["name"]: start(cluster, pod) for pod in recipes.objects(recipe, "Pod")}
    cluster.request("DELETE", PODS, {"gracePeriodSeconds": 0})
    eventually("the claims to go", lambda: not cluster.request("GET", CLAIMS)["items"])
    return places


def mixed_devices(recipe, places):
    """The devices with pods of several templates. The templates of a recipe exclude each other."""
    templates = defaultdict(set)
    for pod in recipes.objects(recipe, "Pod"):
        for device in places[pod["metadata"]["name"]]:
            templates[device].add(pod["spec"]["resourceClaims"][0]["resourceClaimTemplateName"])
    return [device for device, names in templates.items() if len(names) > 1]


def are_ready(cluster):
    drivers = cluster.request("GET", DRIVERS)["items"]
    conditions = [{one["type"]: one["status"] for one in found["status"]["conditions"]} for found in drivers]
    return all(one["Ready"] == "True" for one in conditions)


@pytest.mark.parametrize("recipe", sizes.first(1, recipes.PLACES))
def test_driver_recipe_separates_pods_that_kube_scheduler_puts_on_one_device(own_control_plane, recipe):
    cluster = own_control_plane
    for node in recipes.objects(recipe, "Node"):
        cluster.add_node(node["metadata"]["name"], allocatable=node["status"]["allocatable"])
    cluster.apply(*recipes.objects(recipe, "DeviceClass", "ResourceSlice", "ResourceClaimTemplate"))

    control = play(cluster, recipe)
    assert all(control.values())
    assert mixed_devices(recipe, control)

    with running(install(cluster), "--fence-settle=2", "--cool-down=2") as operator:
        cluster.apply(*recipes.objects(recipe, "SharingAffinityDriver"))
        eventually("the drivers to be ready", lambda: are_ready(cluster), process=operator)
        places = play(cluster, recipe)
    assert not mixed_devices(recipe, places)
    assert places == recipes.PLACES[recipe]
