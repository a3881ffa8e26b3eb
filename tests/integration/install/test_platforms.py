"""The install with kubectl, on a control plane that has the admission rules of GKE and OpenShift."""

import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.control_plane import quotas
from harness.control_plane.operator import ACCOUNT, command, running
from harness.manual.reader import Reader
from harness.manual.shell import shell
from harness.manual.transcripts import sections

from e2e import controlplane, local
from e2e.cluster import Cluster, wait_for
from e2e.errors import ApiError
from e2e.product import DRIVER_NAMESPACES, MANIFESTS, NAMESPACE, ROOT

DATA = ROOT / "tests/data"
PAGE = sections((ROOT / "docs/tasks/install.md").read_text())
REFERENCE = sections((ROOT / "docs/reference/installation.md").read_text())
REGISTRY = "registry.example.com/team"
WORKLOAD_CONTROLLERS = ("deployment-controller", "replicaset-controller", "daemonset-controller")


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    """Both rules are enforced before anything is installed."""
    made = local.up(
        local.Options(
            name=f"pytest-cloud-{os.getpid()}",
            nodes=0,
            controllers=(*controlplane.FEW_CONTROLLERS, *WORKLOAD_CONTROLLERS),
            admission_config=str(DATA / "gke_admission.yaml"),
        )
    )
    try:
        made.add_node("node-a")
        made.apply(DATA / "openshift_admission.yaml")
        wait_for(
            "the UID rule", lambda: "namespace's range" in refusal(made, securityContext={"runAsUser": 1})
        )
        assert "insufficient quota" in refusal(made, priorityClassName="system-cluster-critical")
        yield made
    finally:
        made.down()


@pytest.fixture(scope="module")
def installed(cluster: Cluster) -> Cluster:
    """Operator and both drivers, installed with the commands of the manual."""
    blocks = re.findall(r"```sh\n(.*?)```", PAGE["Install from a clone"], re.DOTALL)
    operator, driver = (block for block in blocks if "kubectl apply" in block)
    shell(cluster, operator + driver + driver.replace("driver-nic", "driver-fpga"), REGISTRY=REGISTRY)
    return cluster


def refusal(cluster: Cluster, **spec: object) -> str:
    pod = {"metadata": {"name": "pod"}, "spec": {"containers": [{"name": "main", "image": "x"}], **spec}}
    try:
        cluster.request("POST", "/api/v1/namespaces/default/pods?dryRun=All", pod)
    except ApiError as error:
        return str(error)
    return ""


def images(cluster: Cluster, namespace: str) -> list[str]:
    """The image of each pod that is not being deleted, without its tag."""
    pods = cluster.request("GET", f"/api/v1/namespaces/{namespace}/pods")["items"]
    staying = (pod for pod in pods if "deletionTimestamp" not in pod["metadata"])
    return [pod["spec"]["containers"][0]["image"].rpartition(":")[0] for pod in staying]


def test_the_pods_of_operator_and_webhook_are_created(installed: Cluster) -> None:
    wait_for("four pods", lambda: len(images(installed, NAMESPACE)) == 4)
    assert set(images(installed, NAMESPACE)) == {f"{REGISTRY}/operator"}


def test_the_operator_starts_with_a_claim_quota_of_0(installed: Cluster) -> None:
    quotas.forbid_claims(installed, NAMESPACE)
    with running(installed.service_account_kubeconfig(NAMESPACE, ACCOUNT)) as operator:
        assert operator.get("/healthz")[0] == 200


@pytest.mark.parametrize("folder", ["overlays/default", "driver-nic", "driver-fpga"])
def test_two_managers_apply_the_same_manifests(installed: Cluster, folder: str) -> None:
    """An atomic field that leaves out a default differs from the stored field, which is a conflict."""
    text = installed.kubectl("kustomize", str(MANIFESTS / folder))
    text = text.replace("localhost/sharing-affinity", REGISTRY)
    for manager in ("gitops", "helm"):
        said = installed.kubectl(
            "apply", "--server-side", f"--field-manager={manager}", "-f", "-", stdin=text
        )
        assert said.count("serverside-applied") == text.count("\nkind: ")


@pytest.mark.parametrize(
    ("old", "new", "namespace", "verdict", "found"),
    [
        ("", "", "new", "ok", "does not exist yet"),
        ("", "", "default", "ok", "admits"),
        ("kind: ResourceQuota", "kind: LeftOut", "new", "wrong", "insufficient quota"),
        ("runAsNonRoot: true", "runAsUser: 65532", "default", "wrong", "namespace's range"),
        ("runAsNonRoot: true", "runAsUser: 65532", "new", "unknown", "namespace's range"),
    ],
)
def test_preflight_tries_the_pods(
    cluster: Cluster, tmp_path: Path, old: str, new: str, namespace: str, verdict: str, found: str
) -> None:
    text = cluster.kubectl("kustomize", str(MANIFESTS / "webhook"))
    manifests = tmp_path / "install.yaml"
    manifests.write_text(text.replace(old, new).replace(NAMESPACE, namespace))

    done = command(cluster.kubeconfig, "preflight", "-o", "json", f"--manifests={manifests}")

    (finding,) = (one for one in json.loads(done.stdout)["findings"] if one["check"] == "pods")
    assert (finding["verdict"], done.returncode) == (verdict, int(verdict == "wrong"))
    assert found in finding["found"]


@pytest.mark.long
def test_the_page_finds_the_missing_quota(cluster: Cluster, tmp_path: Path) -> None:
    trial, undo = REFERENCE["Platforms"].split("If you do not install")
    reader = Reader(cluster, "default", tmp_path)
    reader.follow(trial)
    reader.check(
        "helm template charts/sharing-affinity -n devices --kube-version 1.36.0"
        " --set resourceQuota.enabled=false > install.yaml"
    )
    refused = "wrong pods namespace devices refuses pods of sharing-affinity-{}: insufficient quota ..."
    expected = ["...", refused.format("operator"), "...", refused.format("webhook")]
    reader.check("sharing-affinity preflight --manifests install.yaml", expected)
    reader.follow(undo)


def test_both_drivers_get_pods_and_removing_one_keeps_the_other(installed: Cluster) -> None:
    nic, fpga = DRIVER_NAMESPACES.values()
    wait_for("two pods", lambda: images(installed, nic) == images(installed, fpga) == [f"{REGISTRY}/driver"])

    installed.kubectl("delete", "--wait=false", "-k", str(MANIFESTS / "driver-nic"))

    assert installed.request("GET", f"/api/v1/namespaces/{fpga}")["status"]["phase"] == "Active"
    left = installed.kubectl("get", "daemonsets,resourcequotas", "-n", fpga, "-o", "name")
    assert left.split() == ["daemonset.apps/affinity-driver-fpga", "resourcequota/affinity-drivers"]
