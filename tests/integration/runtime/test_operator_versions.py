"""The operator on the oldest Kubernetes it supports, and on one that lacks what it needs."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.builders import objects as o
from harness.control_plane import quotas
from harness.control_plane.operator import (
    FINALIZER,
    RECORD,
    ROOT,
    SUBNET,
    SYSTEM,
    Site,
    command,
    eventually,
    install,
    running,
)

from e2e import local
from e2e.cluster import Cluster
from e2e.fixtures import DEFINITIONS

pytestmark = pytest.mark.integration


@pytest.fixture
def old_site(control_plane_1_36: Cluster, namespace: str) -> Iterator[Site]:
    made = Site(control_plane_1_36, namespace)
    yield made
    made.close()


def test_preflight_needs_no_taint_rules_for_a_self_tainting_driver(old_site: Site, tmp_path: Path) -> None:
    old_site.publish(old_site.node("n1"))
    file = tmp_path / "driver.json"
    file.write_text(json.dumps(o.affinity_driver([], old_site.driver, lockLimits={"default": 1})))
    done = command(old_site.cluster.kubeconfig, "preflight", "-f", str(file))
    assert (done.returncode, "DeviceTaintRules" in done.stdout) == (0, False), done


def test_allocated_shared_and_released_on_1_36(control_plane_1_36: Cluster, old_site: Site) -> None:
    site, kubeconfig = old_site, install(control_plane_1_36)
    node = site.node("n1")
    site.publish(node)
    with running(kubeconfig, "--fence-settle", "0") as operator:
        for name, subnet in (("a1", "a"), ("a2", "a"), ("b1", "b")):
            site.run(name, subnet)
        eventually("all to be bound", lambda: all(map(site.node_of, ("a1", "a2", "b1"))), process=operator)
        assert site.allocation("a1") == site.allocation("a2") != site.allocation("b1")

        for name in ("a1", "a2", "b1"):
            site.delete_pod(name)
        eventually(
            "all to be free", lambda: not any(map(site.allocation, ("a1", "a2", "b1"))), process=operator
        )

        def tidy() -> bool:
            claims = [site.get_claim(name)["metadata"] for name in ("a1", "a2", "b1")]
            return not any(
                FINALIZER in claim.get("finalizers", ()) or RECORD in claim.get("annotations", {})
                for claim in claims
            )

        eventually("records and finalizers to go", tidy, process=operator)


def test_without_device_taint_rules_the_driver_stays_with_kube_scheduler(old_site: Site) -> None:
    site = old_site
    site.publish(site.node("n1"), extractors=None, fenced=False)
    with running(install(site.cluster), "--rule-fences"):
        site.declare(SUBNET)
        reason = "{.status.conditions[?(@.type=='Fenced')].reason}=RulesNotServed"
        driver = f"sharingaffinitydriver/{site.driver}"
        site.cluster.kubectl("wait", f"--for=jsonpath={reason}", driver, "--timeout=50s")
        site.run("a", "a")
        site.until_bound("a")
        assert RECORD not in site.get_claim("a")["metadata"].get("annotations", {})


@pytest.mark.long
def test_driver_can_be_adopted_with_the_beta_api_of_device_taint_rules() -> None:
    options = local.Options(
        name=f"pytest-beta-{os.getpid()}",
        kubernetes="1.36",
        nodes=0,
        feature_gates="DRADeviceTaintRules=true",
        runtime_config="resource.k8s.io/v1beta2=true",
        definitions=DEFINITIONS,
    )
    cluster = local.up(options)
    try:
        site, kubeconfig = Site(cluster, "default"), install(cluster)
        site.publish(site.node("n1"), extractors=None, fenced=False)
        with running(kubeconfig, "--rule-fences", "--fence-settle=1", "--cool-down=2"):
            site.declare(SUBNET)
            driver = f"sharingaffinitydriver/{site.driver}"
            cluster.kubectl("wait", "--for=condition=Ready", driver, "--timeout=50s")
            for name in ("a", "b", "a2"):
                site.run(name, name[0])
                site.until_bound(name)
            assert site.allocation("a") == site.allocation("a2") != site.allocation("b")
            site.run("c", "c")
            eventually("c to be refused", lambda: site.condition_of("c"))
        cluster.kubectl("delete", "-k", str(ROOT / "manifests/policies"))
        assert command(cluster.kubeconfig, "cleanup", "--yes").returncode == 1
        cluster.kubectl("delete", driver, "--cascade=orphan")
        # The deleted policies hold for another second.
        eventually("cleanup", lambda: command(cluster.kubeconfig, "cleanup", "--yes").returncode == 0)
        site.until_bound("c")
    finally:
        cluster.down()


@pytest.mark.long
def test_operator_exits_and_names_the_feature_gates_that_are_off_in_the_api_server() -> None:
    """Exit code 3, every gate named, nothing started: fields that the server drops cannot be relied on."""
    gates = "DRAConsumableCapacity=false,DRADeviceTaints=false"
    cluster = local.up(
        local.Options(name=f"pytest-gates-{os.getpid()}", kubernetes="1.36", nodes=0, feature_gates=gates)
    )
    try:
        done = command(install(cluster), "run", "--namespace", SYSTEM, "--http", "")
        quotas.forbid_claims(cluster, "default")
        with_quota = command(cluster.kubeconfig, "preflight")
    finally:
        cluster.down()

    assert "DRAConsumableCapacity, DRADeviceTaints is off" in with_quota.stdout
    assert done.returncode == 3
    assert "feature gate DRAConsumableCapacity is off in the API server" in done.stderr
    assert "feature gate DRADeviceTaints is off in the API server" in done.stderr
