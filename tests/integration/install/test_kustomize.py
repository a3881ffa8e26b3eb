"""The manifests as kustomize and Flux change them."""

import json
import re

import pytest
import yaml
from harness.cli.health import doctor_once_fenced
from harness.control_plane.adopted import contend
from harness.control_plane.operator import (
    ACCOUNT,
    APPLY,
    RBAC,
    ROOT,
    SYSTEM,
    Site,
    account,
    eventually,
    rights_on_pods,
    running,
)

from e2e.api import ApiClient
from e2e.errors import ApiError, ClusterError
from e2e.fixtures import CRDS, DEFINITIONS
from e2e.manifests import load_all
from e2e.product import MANIFESTS, WORKLOADS

OTHER = "gpu-system"
PAGE = (ROOT / "docs/tasks/configure.md").read_text()


def example(title):
    (text,) = re.findall(rf'title="kustomization.yaml \({title}\)"\n(.*?)```', PAGE, re.DOTALL)
    return yaml.safe_load(text)


def build(cluster, folder, kustomization):
    """Build in a folder that looks like the root of a clone."""
    folder.mkdir(exist_ok=True)
    for name in ("manifests", "examples"):
        (folder / name).symlink_to(ROOT / name)
    (folder / "kustomization.yaml").write_text(json.dumps(kustomization))
    return cluster.kubectl("kustomize", str(folder))


@pytest.mark.parametrize(
    ("folder", "components", "namespace"),
    [
        (
            "manifests/overlays/default",
            ["lock-eviction", "moves", "repacking", "extended-resources", "pod-webhook"],
            SYSTEM,
        ),
        ("manifests/monitoring", [], SYSTEM),
        ("manifests/driver-nic", [], "sharing-affinity-drivers"),
        ("manifests/driver-fpga", [], "sharing-affinity-drivers-fpga"),
        ("examples/crypto-driver/deploy", [], "serviceaccount:crypto-driver"),
    ],
)
def test_another_namespace_leaves_nothing_of_the_first(
    control_plane, tmp_path, folder, components, namespace
):
    kustomization = {
        "namespace": OTHER,
        "resources": [folder],
        "components": [f"manifests/components/{name}" for name in components],
    }
    assert namespace not in build(control_plane, tmp_path, kustomization)


def test_the_operator_works_in_another_namespace(own_control_plane, tmp_path):
    cluster = own_control_plane
    for title, folder in (("namespace", tmp_path), ("autoscaling", tmp_path / "subfolder")):
        text = build(cluster, folder, example(title))
        assert SYSTEM not in text
        kept = [one for one in load_all(text) if one["kind"] not in WORKLOADS]
        cluster.kubectl(*APPLY, "--force-conflicts", "-f", "-", stdin=yaml.safe_dump_all(kept))

    # A tenant's account has the operator's name, and all rights in its namespace.
    everything = {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}
    tenant = ApiClient(account(cluster, "default", ACCOUNT, everything))
    claim = {"metadata": {"name": "forged", "annotations": {"sharingaffinity.dev/probe": ""}}, "spec": {}}

    def refused():
        try:
            tenant.request(
                "POST", "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims?dryRun=All", claim
            )
        except ApiError as error:
            return "sharing-affinity-record-claims" in error.message

    eventually("the policy to refuse the tenant", refused)

    site = Site(cluster, "default")
    with running(
        cluster.service_account_kubeconfig(OTHER, ACCOUNT), "--namespace", OTHER, "--fence-settle=0"
    ):
        contend(site)
        assert site.allocation("waiter") is None
        assert {"leader", "policies", "object"} <= doctor_once_fenced(cluster.kubeconfig)["ok"].keys()


def test_the_right_to_move_goes_with_its_component_and_with_its_policy(own_control_plane):
    cluster = own_control_plane

    def apply(overlay, rights):
        cluster.kubectl(*APPLY, "--force-conflicts", "-k", str(ROOT / "manifests/overlays" / overlay))
        eventually(f"the rights of {overlay}", lambda: rights_on_pods(cluster) == rights)

    def is_protected():
        try:
            cluster.request("DELETE", f"{RBAC}/clusterroles/{ACCOUNT}?dryRun=All")
        except ApiError as error:
            return "sharing-affinity-in-use" in error.message

    apply("repack", {"patch", "delete", "evict"})
    apply("default", set())
    apply("moves", {"patch", "delete", "evict"})
    with running(cluster.service_account_kubeconfig(SYSTEM, ACCOUNT)):
        Site(cluster, "default").declare()
        eventually("the adoption to protect the operator", is_protected)
    with pytest.raises(ClusterError, match="sharing-affinity-in-use"):
        cluster.kubectl("delete", "--wait=false", "-k", str(ROOT / "manifests/overlays/default"))
    assert ACCOUNT in cluster.kubectl("get", "clusterrolebindings", "-o=name")
    assert "operator-pods" not in cluster.kubectl("get", "validatingadmissionpolicies", "-o=name")
    eventually("the right to go", lambda: rights_on_pods(cluster) == set())


@pytest.mark.parametrize("flag", ["-f", "-k"])
def test_the_folder_of_the_definitions_applies_with_either_flag(control_plane, flag):
    applied = control_plane.kubectl("apply", "--dry-run=server", "-o=name", flag, f"{CRDS}/")
    assert len(set(applied.split())) == len(DEFINITIONS)


def test_the_folder_of_the_manifests_is_the_default_installation(control_plane):
    top, default = (control_plane.kubectl("kustomize", str(MANIFESTS / f)) for f in ("", "overlays/default"))
    assert top == default


def test_flux_finds_no_variable_to_substitute(control_plane):
    folders = (
        "overlays/quick-start",
        "driver-fpga",
        "monitoring",
        "components/autoscaling",
        "components/extended-resources",
    )
    texts = (control_plane.kubectl("kustomize", str(ROOT / "manifests" / folder)) for folder in folders)
    with_variables = {
        (
            one["metadata"]["name"],
            one["metadata"].get("annotations", {}).get("kustomize.toolkit.fluxcd.io/substitute"),
        )
        for text in texts
        for one in load_all(text)
        if re.search(r"\$[{$]", json.dumps(one))
    }
    assert with_variables == {("sharing-affinity-dashboard", "disabled")}
