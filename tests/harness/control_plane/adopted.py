"""A site whose driver has a SharingAffinityDriver: its conditions and its rule."""

from contextlib import contextmanager
from typing import Any

from e2e.errors import ApiError
from e2e.installation import AsPods
from e2e.product import NIC_DRIVER
from harness.control_plane.operator import SUBNET, Site, eventually

DRIVERS = "/apis/sharingaffinity.dev/v1alpha1/sharingaffinitydrivers"
RULES = "/apis/resource.k8s.io/v1/devicetaintrules"


@contextmanager
def adoptable(cluster, namespace):
    """The example NIC driver on real nodes, with one device and without sharing affinity."""
    made = AsPods(cluster, cluster.nodes()[0])
    try:
        # Slices of an earlier test's driver remain for a while.
        cluster.kubectl("delete", "resourceslices,sharingaffinityslices", "--all")
        made.driver("--no-affinity", "--devices=1")
        yield made
    finally:
        cluster.kubectl("delete", "pods", "--all", "--namespace", namespace)
        cluster.kubectl("delete", "sharingaffinitydriver", NIC_DRIVER, "--ignore-not-found")
        cluster.kubectl("wait", "--for=delete", f"devicetaintrule/sharing-affinity-{NIC_DRIVER}", check=False)
        made.stop()


def conditions(site: Site) -> dict[str, dict[str, Any]]:
    status = site.cluster.request("GET", f"{DRIVERS}/{site.driver}").get("status") or {}
    return {condition["type"]: condition for condition in status.get("conditions") or ()}


def is_ready(site: Site) -> bool:
    return bool(conditions(site)["Ready"]["status"] == "True")


def rule(site: Site) -> dict[str, Any] | None:
    try:
        found: dict[str, Any] = site.cluster.request("GET", f"{RULES}/sharing-affinity-{site.driver}")
    except ApiError as error:
        if error.status != 404:
            raise
        return None
    return found


def contend(site: Site) -> None:
    """Adopt a driver with one device. Pod ``holder`` gets it, and pod ``waiter`` needs another subnet."""
    site.publish(site.node("n1"), ["eth1"], extractors=None, fenced=False)
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site))
    site.run("holder", "subnet-a")
    site.until_bound("holder")
    site.run("waiter", "subnet-b")
    eventually("waiter to be refused", lambda: site.condition_of("waiter"))
