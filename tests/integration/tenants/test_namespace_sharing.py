"""`shareWithin: Namespace` is set and removed under pods of two namespaces that share a device."""

import copy
import json
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from harness.control_plane.adopted import DRIVERS, conditions, is_ready
from harness.control_plane.operator import MERGE, SUBNET, Process, Site, command, eventually

from e2e import local

FLAGS = ("--fence-settle=1", "--cool-down=2")


@pytest.fixture
def neighbour(site: Site) -> Iterator[Site]:
    """The driver and the class of the site, in another namespace."""
    other = copy.copy(site)
    other.namespace = f"other-{site.tag}"
    site.create_cluster("/api/v1/namespaces", {"metadata": {"name": other.namespace}})
    local.wait_usable(site.cluster, other.namespace)
    yield other
    other.delete_pods()


def extractors(site: Site, folder: Path, content: object, *argv: str) -> tuple[int, str]:
    path = folder / "driver.yaml"
    path.write_text(yaml.safe_dump(content))
    done = command(site.cluster.kubeconfig, "extractors", *argv, "--driver", site.driver, "-f", str(path))
    return done.returncode, done.stdout + done.stderr


def manifest(site: Site, **spec: object) -> dict[str, object]:
    kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    return {**kind, "metadata": {"name": site.driver}, "spec": spec}


def test_it_is_turned_on_and_off_under_running_pods(
    operator: Process, site: Site, neighbour: Site, tmp_path: Path
) -> None:
    node, stored = site.node("n1"), f"{DRIVERS}/{site.driver}"
    site.publish(node, ["eth1"], extractors=None, fenced=False)
    site.declare(SUBNET)
    eventually("the driver to be ready", lambda: is_ready(site), process=operator)
    for tenant in (site, neighbour):
        tenant.run("old")
        tenant.until_bound("old")
    before = [tenant.get_claim("old")["status"] for tenant in (site, neighbour)]

    wanted = manifest(site, sharingAffinity=[SUBNET], shareWithin="Namespace")
    code, told = extractors(site, tmp_path, wanted, "apply")
    assert (code, "sets shareWithin" in told) == (0, True), told
    eventually(
        "all conditions to follow",
        lambda: {condition["observedGeneration"] for condition in conditions(site).values()} == {2},
        process=operator,
    )
    for tenant, other in ((site, neighbour), (neighbour, site)):
        tenant.run("new")
        eventually("the new pod to be refused", lambda t=tenant: t.condition_of("new") and t.events("new"))
        assert "in use by pods of another namespace" in tenant.condition_of("new")["message"]
        assert other.namespace not in json.dumps([tenant.get_pod("new")["status"], tenant.events()])
        assert not tenant.events(reason="MixedKeys")
    assert [tenant.get_claim("old")["status"] for tenant in (site, neighbour)] == before
    false = {kind for kind, one in conditions(site).items() if one["status"] != "True"}
    assert false == {"OthersAffected", "PodsSeparated"}
    assert operator.metric("unreconstructable_devices") == 0
    doctor = command(site.cluster.kubeconfig, "doctor", "--driver", site.driver, "-o", "json")
    found = [f for f in json.loads(doctor.stdout)["findings"] if site.driver in f["found"]]
    assert [(f["check"], f["verdict"]) for f in found if f["verdict"] != "ok"] == [("mixed", "unknown")]

    # Neither a list of extractors nor an outdated manifest removes the field.
    narrow = {"sharingAffinity": [{**SUBNET, "kind": "NICConfig"}]}
    assert extractors(site, tmp_path, narrow, "apply")[0] == 0
    outdated = manifest(site, sharingAffinity=[SUBNET])
    assert "apply would refuse this" in extractors(site, tmp_path, outdated, "plan")[1]
    code, told = extractors(site, tmp_path, outdated, "apply", "--force")
    assert (code, "has shareWithin, and the file does not" in told) == (2, True), told
    assert site.cluster.request("GET", stored)["spec"] == {**narrow, "shareWithin": "Namespace"}

    neighbour.delete_pod("old")
    site.until_bound("new")
    assert neighbour.allocation("new") is None
    site.cluster.request("PATCH", stored, {"spec": {"shareWithin": None}}, content_type=MERGE)
    neighbour.until_bound("new")


def test_apply_sets_it_for_a_driver_that_publishes_its_own_extractors(
    operator: Process, site: Site, neighbour: Site, tmp_path: Path
) -> None:
    site.publish(site.node("n1"))
    site.declare()
    wanted = manifest(site, sharingAffinity=[], shareWithin="Namespace")
    code, told = extractors(site, tmp_path, wanted, "apply")
    assert code == 0, told
    assert site.cluster.request("GET", f"{DRIVERS}/{site.driver}")["spec"] == wanted["spec"]
    eventually("the operator to see it", lambda: conditions(site)["Ready"]["observedGeneration"] == 2)
    for tenant in (site, neighbour):
        tenant.run("pod")
        tenant.until_bound("pod")
    assert site.allocation("pod") != neighbour.allocation("pod")
