"""Commands against a real cluster, with the rights of different callers. None gives a verdict that depends on
objects which it could not see."""

import json
import queue
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import jsonschema
import pytest
import yaml
from compatibility import schemas
from harness.control_plane import operator
from harness.control_plane.operator import FINALIZER, MERGE, RBAC, Site, eventually
from harness.driver.nic import allocate

from e2e.cluster import PATIENCE, Cluster

pytestmark = pytest.mark.integration

Json = dict[str, Any]


class Story(Site):
    """A node with two devices: eth1 held by a claim of another namespace, eth2 clean; a pod that waits."""

    def __init__(self, cluster: Cluster, namespace: str, other: str) -> None:
        super().__init__(cluster, namespace)
        self.there = self.node("n1")
        self.publish(self.there)
        self.elsewhere = other
        self.hold(other, "theirs", "b", "eth1")
        self.create(f"/api/v1/namespaces/{namespace}/pods", self.waiting("mine"))
        self.claim("mine", "a")

    def create(self, path: str, body: Json) -> Json:
        stored: Json = self.cluster.request("POST", path, body)
        return stored

    def waiting(self, name: str) -> Json:
        """A pod that the scheduler leaves alone: no operator runs here."""
        return {
            "metadata": {"name": name},
            "spec": {
                "containers": [{"name": "c", "image": "none"}],
                "resourceClaims": [{"name": "nic", "resourceClaimName": name}],
            },
        }

    def hold(self, namespace: str, name: str, subnet: str, device: str) -> None:
        """A claim that somebody allocated onto a device, and that nobody uses yet."""
        path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims"
        spec = self.claim_spec(subnet)
        made = self.create(path, {"metadata": {"name": name, "finalizers": [FINALIZER]}, "spec": spec})
        allocate(self.cluster, made, self.there, device, driver=self.driver)

    def let_go(self, namespace: str, name: str) -> None:
        path = f"/apis/resource.k8s.io/v1/namespaces/{namespace}/resourceclaims/{name}"
        self.cluster.request("PATCH", path, {"metadata": {"finalizers": None}}, content_type=MERGE)
        self._delete(path)


@pytest.fixture
def story(control_plane: Cluster, kubeconfig: Path, namespace: str) -> Iterator[Story]:
    other = f"{namespace}-other"
    control_plane.request("POST", "/api/v1/namespaces", {"metadata": {"name": other}})
    made = Story(control_plane, namespace, other)
    yield made
    made.let_go(other, "theirs")
    made.close()
    control_plane.request("DELETE", f"/api/v1/namespaces/{other}")


def command(name: str, kubeconfig: Path, *argv: str) -> tuple[int, str, str]:
    run = operator.command(kubeconfig, name, *argv)
    return run.returncode, run.stdout, run.stderr


def read(name: str, kubeconfig: Path, *argv: str, code: int = 0) -> Json:
    """The JSON answer, checked against its schema, and what is unseen said on standard error too."""
    found = command(name, kubeconfig, *argv, "-o", "json")
    assert found[0] == code, found
    content: Json = json.loads(found[1])
    jsonschema.validate(content, schemas.closed(name))
    assert all(entry["means"] in found[2] for entry in content["unseen"])
    return content


def devices(story: Story, content: Json) -> dict[str, Json | None]:
    pool = next(p for p in content["pools"] if p["pool"] == story.there)
    return {device["device"]: device["lock"] for device in pool["devices"]}


def unseen(content: Json) -> dict[str, str | None]:
    return {entry["kind"]: entry["namespace"] for entry in content["unseen"]}


def test_commands_work_with_the_role_view_alone(story: Story) -> None:
    """Aggregation gives whoever may view the cluster all of ``locks``, and ``explain`` but for the nodes."""
    viewer = story.caller("viewer", role="view")
    eventually("the roles to be aggregated", lambda: command("locks", viewer, "--pool", story.there)[0] == 0)
    content = read("locks", viewer)
    assert devices(story, content) == {"eth1": {"subnet": "b"}, "eth2": None}
    assert unseen(content) == {}

    content = read("explain", viewer, "pod", "mine", code=1)
    assert content["reason"] == "OperatorUnavailable"
    assert (content["node"], content["devices"]) == (None, [])
    assert unseen(content) == {"Node": None, "PersistentVolume": None}
    assert yaml.safe_load(command("locks", viewer, "-o", "yaml")[1])["pools"]


@pytest.mark.parametrize("role", ["sharing-affinity-view", "sharing-affinity-admin"])
def test_commands_work_with_the_roles_of_the_product(story: Story, role: str) -> None:
    caller = story.caller("caller", role=role)
    assert unseen(read("locks", caller)) == {}
    content = read("explain", caller, "pod", f"{story.namespace}/mine", code=1)
    assert content["reason"] == "OperatorUnavailable"
    assert content["node"] == (None if role.endswith("view") else story.there)
    assert ("devicesOnly" in read("capacity", caller)) == role.endswith("view")
    expected = {"Node": None, "PersistentVolume": None} if role.endswith("view") else {}
    assert unseen(content) == expected


def test_verify_names_a_missing_right_before_it_creates_anything(story: Story, tmp_path: Path) -> None:
    resources = "namespaces pods events deployments resourceclaims resourceclaims/status deviceclasses nodes"
    resources += " resourceslices sharingaffinityslices persistentvolumes persistentvolumeclaims"
    caller = story.caller(
        "tester", rules=[{"apiGroups": ["*"], "resources": resources.split(), "verbs": ["*"]}]
    )
    (tmp_path / "a.json").write_text("{}")
    argv = ("--driver", story.driver, "-f", str(tmp_path / "a.json"), "--yes")
    missing = "missing permission: update resourceclaims/binding.resource.k8s.io in the whole cluster"
    assert command("verify", caller, *argv) == (3, "", f"sharing-affinity verify: {missing}\n")


def test_tenant_who_sees_one_namespace_gets_no_computed_answer(story: Story) -> None:
    """A tenant who sees devices but nobody else's claims would take the locked eth1 for clean."""
    devices_only = [
        {
            "apiGroups": ["resource.k8s.io"],
            "resources": ["resourceslices", "deviceclasses"],
            "verbs": ["list"],
        },
        {"apiGroups": ["sharingaffinity.dev"], "resources": ["sharingaffinityslices"], "verbs": ["list"]},
    ]
    tenant = story.caller("tenant", rules=devices_only)
    own = {
        "metadata": {"name": "tenant-view"},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "view"},
        "subjects": [{"kind": "ServiceAccount", "name": "tenant", "namespace": story.namespace}],
    }
    story.create(f"{RBAC}/namespaces/{story.namespace}/rolebindings", own)
    eventually("view to list claims", lambda: command("explain", tenant, "pod", "mine")[0] != 3)
    assert command("locks", tenant)[:2] == command("capacity", tenant)[:2] == (3, "")

    # The pod's namespace is the kubeconfig's own.
    content = read("explain", tenant, "pod", "mine", code=1)
    assert (content["reason"], content["node"], content["devices"]) == ("Unanswered", None, [])
    assert unseen(content)["ResourceClaim"] == story.namespace
    code, _, said = command("explain", tenant, "pod", f"{story.elsewhere}/mine")
    assert code == 3
    assert "cannot list resourceclaims.resource.k8s.io, pods" in said


def test_commands_give_no_cluster_wide_verdict_to_a_tenant(story: Story, tmp_path: Path) -> None:
    tenant, file = story.caller("tenant", role="edit", within=story.namespace), tmp_path / "driver.json"
    driver = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    file.write_text(
        json.dumps({**driver, "metadata": {"name": story.driver}, "spec": {"sharingAffinity": []}})
    )
    device = f"device {story.driver}/{story.there}/eth1"
    for line in (
        "locks",
        "capacity",
        "explain pods -A",
        f"simulate --cluster -f {file}",
        f"preflight -f {file}",
        f"drain {device} --dry-run",
        f"uncordon {device}",
        f"extractors status --driver {story.driver}",
        "cleanup",
    ):
        done = operator.command(tenant, *line.split())
        assert (done.returncode, done.stdout) == (3, ""), (line, done.stderr)
    for name, expected, says in (("doctor", 3, "almost nothing could"), ("preflight", 1, "do not allow")):
        code, out, said = command(name, tenant, "-o", "json")
        assert (code, json.loads(out)["healthy"]) == (expected, False), out
        assert says in said


def test_cleanup_names_the_kinds_that_it_could_not_search(story: Story) -> None:
    groups = ["", "resource.k8s.io", "sharingaffinity.dev", "coordination.k8s.io"]
    reader = story.caller(
        "reader", rules=[{"apiGroups": groups, "resources": ["*"], "verbs": ["get", "list"]}]
    )
    code, _, said = command("cleanup", reader)
    assert code != 0
    assert "mutatingadmissionpolicybindings.admissionregistration.k8s.io: permission denied, so more" in said


def test_explain_gives_reasons_for_a_pending_pod_and_an_error_for_a_missing_pod(story: Story) -> None:
    admin = story.cluster.kubeconfig
    story.hold(story.namespace, "also", "c", "eth2")
    content = read("explain", admin, "pod", "mine", "-n", story.namespace, code=1)
    reasons = {d["device"]: d["reason"] for n in content["nodes"] for d in n["devices"]}
    assert "locked to other values" in reasons["eth1"]
    # What a pod's owner reads never names another tenant's claims.
    assert "theirs" not in json.dumps(content)
    code, _, said = command("explain", admin, "pod", "absent", "-n", story.namespace)
    assert code == 2
    assert f'pod "absent" not found in namespace "{story.namespace}"' in said
    story.let_go(story.namespace, "also")


def test_locks_watch_prints_a_line_for_every_change(story: Story) -> None:
    viewer = story.caller("watcher", role="sharing-affinity-view")
    argv = ["locks", "--watch", "-o", "json", "--pool", story.there, "--kubeconfig", str(viewer)]
    process = subprocess.Popen(
        [sys.executable, "-m", "sharing_affinity", *argv], stdout=subprocess.PIPE, text=True
    )
    lines: queue.Queue[str] = queue.Queue()
    assert process.stdout is not None
    reader = threading.Thread(target=lambda out: [lines.put(line) for line in out], args=(process.stdout,))
    reader.start()
    try:
        assert devices(story, json.loads(lines.get(timeout=PATIENCE)))["eth2"] is None
        story.hold(story.namespace, "new", "c", "eth2")
        assert devices(story, json.loads(lines.get(timeout=PATIENCE)))["eth2"] == {"subnet": "c"}
        story.let_go(story.namespace, "new")
        content = json.loads(lines.get(timeout=PATIENCE))
        assert devices(story, content)["eth2"] is None
        jsonschema.validate(content, schemas.closed("locks"))
    finally:
        process.terminate()
        process.wait(PATIENCE)
        reader.join(PATIENCE)
