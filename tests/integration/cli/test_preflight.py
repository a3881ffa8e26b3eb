"""`sharing-affinity preflight` on a real API server: what it finds and what it knows of the manifests."""

import contextlib
import io
import json
from pathlib import Path
from typing import Any

import pytest
from harness.control_plane import quotas
from harness.control_plane.admission import changing_pods

from e2e.cluster import Cluster, wait_for
from e2e.manifests import load_all
from e2e.product import MANIFESTS
from sharing_affinity import __version__
from sharing_affinity.cli import main
from sharing_affinity.commands.preflight.cluster import INSTALLED
from sharing_affinity.engine import Options
from sharing_affinity.runtime.leader import leader_report

Json = dict[str, Any]
FENCE = {"key": "sharingaffinity.dev/managed", "operator": "Exists"}


def findings(kubeconfig: Path, *flags: str) -> list[Json]:
    with contextlib.redirect_stdout(io.StringIO()) as text:
        code = main(["preflight", f"--kubeconfig={kubeconfig}", "-o", "json", *flags])
    found: list[Json] = json.loads(text.getvalue())["findings"]
    assert code == int(any(finding["verdict"] == "wrong" for finding in found))
    return found


def test_preflight_lists_existing_claims_that_the_policies_would_refuse(own_control_plane: Cluster) -> None:
    """On a cluster without the policies, as before an install."""
    spec: Json = {"devices": {"requests": [{"name": "nic", "exactly": {"deviceClassName": "nic"}}]}}
    tolerant: Json = {"devices": {"requests": [{"name": "nic", "exactly": {"deviceClassName": "nic"}}]}}
    tolerant["devices"]["requests"][0]["exactly"]["tolerations"] = [FENCE]
    for kind, name, content in (
        ("ResourceClaim", "plain", spec),
        ("ResourceClaim", "tolerant", tolerant),
        ("ResourceClaimTemplate", "template", {"spec": tolerant}),
    ):
        meta = {"name": name, "namespace": "default"}
        own_control_plane.apply(
            {"apiVersion": "resource.k8s.io/v1", "kind": kind, "metadata": meta, "spec": content}
        )
    found = findings(own_control_plane.kubeconfig)
    refused = sorted(
        finding["found"].partition(" will")[0] for finding in found if finding["check"] == "claims"
    )
    assert refused == ["ResourceClaim default/tolerant", "ResourceClaimTemplate default/template"]
    others = {finding["check"]: finding["verdict"] for finding in found if finding["check"] != "claims"}
    assert others == {"API server": "ok", "feature gates": "ok", "permissions": "ok", "pods": "ok"}


def test_preflight_ignores_the_lease_of_an_uninstalled_old_operator(own_control_plane: Cluster) -> None:
    metadata, spec = {"name": "operator", "namespace": "default"}, {"holderIdentity": "one"}
    own_control_plane.apply(
        {"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": metadata, "spec": spec}
    )
    assert wrong(own_control_plane, "version", "--lease=default/operator") == []


def test_preflight_reports_missing_permissions_to_install(control_plane: Cluster) -> None:
    control_plane.kubectl("apply", "--server-side", "-k", str(MANIFESTS / "operator/access"))
    account = control_plane.service_account_kubeconfig("sharing-affinity-system", "sharing-affinity-operator")
    (finding,) = (one for one in findings(account) if one["check"] == "permissions")
    assert finding["verdict"] == "wrong"
    assert "create customresourcedefinitions.apiextensions.k8s.io" in finding["found"]
    assert [one["verdict"] for one in findings(account) if one["check"] == "pods"] == ["unknown"]


def test_preflight_checks_permissions_for_exactly_the_cluster_scoped_kinds_of_the_manifests(
    control_plane: Cluster,
) -> None:
    rendered = control_plane.kubectl("kustomize", str(MANIFESTS / "overlays/default"))
    paths = [control_plane.api.resource_path(one).split("/")[1:] for one in load_all(rendered)]
    # /api/VERSION/PLURAL/NAME and /apis/GROUP/VERSION/PLURAL/NAME; those in a namespace are longer.
    core = {("", path[1], path[2]) for path in paths if len(path) == 4}
    grouped = {tuple(path[1:4]) for path in paths if len(path) == 5}
    assert core | grouped == set(INSTALLED)


def wrong(cluster: Cluster, check: str, *flags: str) -> list[str]:
    found = findings(cluster.kubeconfig, *flags)
    return [f"{f['found']}; {f['remedy']}" for f in found if (f["check"], f["verdict"]) == (check, "wrong")]


@pytest.mark.parametrize(
    ("resource", "little", "enough"), [("pods", "3", "4"), ("limits.memory", "1Gi", "2560Mi")]
)
def test_preflight_reports_a_quota_that_is_too_small_for_all_replicas(
    control_plane: Cluster, namespace: str, resource: str, little: str, enough: str
) -> None:
    quotas.limit(control_plane, namespace, {resource: little})
    (found,) = wrong(control_plane, "quota", "-n", namespace)
    assert f"raise it to {enough} " in found
    quotas.limit(control_plane, namespace, {resource: enough})
    assert wrong(control_plane, "quota", "-n", namespace) == []


def test_preflight_reports_a_quota_that_requires_cpu_limits(control_plane: Cluster, namespace: str) -> None:
    quotas.limit(control_plane, namespace, {"limits.cpu": "10"})
    wait_for("the quota", lambda: wrong(control_plane, "pods", "-n", namespace))
    operator, webhook = wrong(control_plane, "pods", "-n", namespace)
    assert "must specify limits.cpu for: operator" in operator
    assert "must specify limits.cpu for: webhook" in webhook


GKE = "gke.io/optimize-utilization-scheduler"


def test_preflight_reports_admission_that_changes_the_scheduler_name(
    control_plane: Cluster, namespace: str, tmp_path: Path
) -> None:
    def found(*flags: str) -> list[str]:
        return wrong(control_plane, "pods", "-n", namespace, *flags)

    rendered = control_plane.kubectl("kustomize", str(MANIFESTS / "overlays/default"))
    rendered = rendered.replace("sharing-affinity-system", namespace)
    files = {name: tmp_path / f"{name}.yaml" for name in ("gke", "other")}
    for name, served in (("gke", GKE), ("other", "other")):
        files[name].write_text(
            rendered.replace("- run\n", f"- run\n        - --scheduler-names=a,{served}\n")
        )
    with changing_pods(control_plane, namespace, "schedulerName", GKE):
        operator, _ = found("--scheduler-names=default-scheduler")
        assert f"changes their scheduler to {GKE}" in operator
        assert "--scheduler-names" not in operator
        assert len(found(f"--manifests={files['other']}")) == 2
        assert found(f"--manifests={files['gke']}") == []


def test_preflight_reports_admission_that_adds_a_scheduling_gate(
    control_plane: Cluster, namespace: str
) -> None:
    with changing_pods(control_plane, namespace, "schedulingGates", [{"name": "kueue.x-k8s.io/admission"}]):
        operator, _ = wrong(control_plane, "pods", "-n", namespace)
    assert "adds the scheduling gate kueue.x-k8s.io/admission" in operator
    assert "managedJobsNamespaceSelector" in operator


def test_preflight_reports_tainted_nodes_and_a_blocked_api_server_port(
    own_control_plane: Cluster, tmp_path: Path
) -> None:
    cluster = own_control_plane
    cluster.add_node("gpu", taints=[{"key": "gpu", "effect": "NoSchedule"}])
    # An API server on loopback does not publish its port.
    cluster.apply(
        {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": "kubernetes", "namespace": "default"},
            "addressType": "IPv4",
            "ports": [{"name": "https", "port": 16443}],
        }
    )
    assert len(wrong(cluster, "nodes")) == 2
    assert ["port 16443" in found for found in wrong(cluster, "network")] == [True, True]

    cluster.add_node("plain")
    manifests = tmp_path / "install.yaml"
    rendered = cluster.kubectl("kustomize", str(MANIFESTS / "overlays/default"))
    manifests.write_text(rendered.replace("port: 6443", "port: 16443"))
    assert "wrong" not in {one["verdict"] for one in findings(cluster.kubeconfig, f"--manifests={manifests}")}


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "no Deployment or DaemonSet"),
        ("operator: {replicas: 1}", "kind is missing"),
        ("{kind: Deployment, spec: {replicas: two}}", "spec.replicas"),
    ],
)
def test_preflight_exits_with_2_for_invalid_manifests(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], text: str, problem: str
) -> None:
    (tmp_path / "bad.yaml").write_text(text)
    assert (
        main(["preflight", f"--manifests={tmp_path / 'bad.yaml'}", f"--kubeconfig={tmp_path / 'none'}"]) == 2
    )
    assert problem in capsys.readouterr().err


@pytest.mark.parametrize(
    ("version", "named"), [("", "0.1.0"), ("0.7.0", "0.7.0"), ("0.8.0", None), (__version__, None)]
)
@pytest.mark.parametrize("holder", ["one", ""], ids=["running", "stopped"])
def test_preflight_reports_an_operator_that_is_too_old_to_upgrade(
    control_plane: Cluster, namespace: str, version: str, named: str | None, holder: str
) -> None:
    control_plane.kubectl("apply", "--server-side", "-k", str(MANIFESTS / "operator/access"))
    report = json.loads(leader_report.encode("one", Options(), ())[leader_report.ANNOTATION])
    annotations = {leader_report.ANNOTATION: json.dumps(report | {"version": version})} if version else {}
    control_plane.apply(
        {
            "apiVersion": "coordination.k8s.io/v1",
            "kind": "Lease",
            "metadata": {"name": "operator", "namespace": namespace, "annotations": annotations},
            "spec": {"holderIdentity": holder, "leaseDurationSeconds": 1},
        }
    )
    refusal = (
        f"the operator has version {named}, and an upgrade needs 0.8.0 or newer; "
        "upgrade to 0.8.0 first, with the manual and the command line of that version"
    )
    assert wrong(control_plane, "version", f"--lease={namespace}/operator") == ([refusal] if named else [])
