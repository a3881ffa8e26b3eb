"""The Helm chart is the kustomize output: rendered by the real helm and compared, then installed, upgraded,
uninstalled."""

import base64
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
import yaml
from harness.builders import placeholders
from harness.builders.rendered import Key, by_key
from harness.control_plane import operator, webhook

from e2e import build, revisions, versions
from e2e.cluster import Cluster, wait_for
from e2e.errors import ApiError
from e2e.helm import program
from e2e.manifests import load_all
from sharing_affinity.cli import make_parser
from sharing_affinity.cli._flags import _preemption
from sharing_affinity.engine import Options
from tools import chart

ROOT = chart.ROOT
CHART = ROOT / chart.CHART
Json = dict[str, Any]


@pytest.fixture(scope="module")
def kubectl() -> str:
    (folder,) = build.ensure(versions.kubernetes(versions.DEFAULT_MINOR))
    return str(folder / "kubectl")


@pytest.fixture(scope="module")
def helm() -> str:
    return str(program())


@pytest.fixture
def home(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Helm writes below the home folder."""
    for name in ("HELM_CACHE_HOME", "HELM_CONFIG_HOME", "HELM_DATA_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))


def run(*command: str, check: bool = True) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    if check:
        assert done.returncode == 0, done.stderr
        return done.stdout
    assert done.returncode != 0, done.stdout
    return done.stderr


def rendered(
    helm: str, *flags: str, namespace: str = chart.NAMESPACE, source: Path = CHART
) -> dict[Key, Json]:
    command = ["template", "sharing-affinity", str(source), "--namespace", namespace]
    found = by_key(run(helm, *command, "--kube-version", "1.37.0", "--no-hooks", *flags))
    # Only Helm needs this policy: `test_helm_removes_nothing_while_a_driver_is_adopted` shows what for.
    found = {key: document for key, document in found.items() if key[2] != "sharing-affinity-helm-release"}
    for (kind, _, _), document in found.items():
        if kind == "CustomResourceDefinition":
            # Only Helm needs it: `test_install_upgrade_uninstall` shows what for.
            assert document["metadata"].pop("annotations") == {"helm.sh/resource-policy": "keep"}
    return found


def kustomized(kubectl: str, folder: str) -> dict[Key, Json]:
    found = by_key(run(kubectl, "kustomize", str(ROOT / "manifests" / folder)))
    # Helm needs it before it installs anything: helm install --create-namespace.
    found.pop(("Namespace", "", chart.NAMESPACE), None)
    return found


def test_helm_renders_what_kustomize_renders(helm: str, kubectl: str, home: None) -> None:
    assert rendered(helm) == kustomized(kubectl, "overlays/default")
    with_monitoring = rendered(helm, "--set", "monitoring.enabled=true")
    assert with_monitoring == kustomized(kubectl, "overlays/default") | kustomized(kubectl, "monitoring")


def without(found: dict[Key, Json], part: dict[Key, Json]) -> dict[Key, Json]:
    return {key: document for key, document in found.items() if key not in part}


def with_components(kubectl: str, folder: Path, *names: str) -> dict[Key, Json]:
    """The default installation with these components."""
    manifests = os.path.relpath(ROOT / "manifests", folder)
    parts = {
        "resources": [f"{manifests}/overlays/default"],
        "components": [f"{manifests}/components/{name}" for name in names],
    }
    (folder / "kustomization.yaml").write_text(yaml.safe_dump(parts))
    return kustomized(kubectl, str(folder))


def test_the_webhook_can_be_left_out(helm: str, kubectl: str, home: None) -> None:
    wanted = without(kustomized(kubectl, "overlays/default"), kustomized(kubectl, "webhook"))
    assert rendered(helm, "--set", "webhook.enabled=false") == wanted


def moves_in(found: dict[Key, Json]) -> tuple[bool, bool, set[str]]:
    """Whether the flags turn moves and repacking on, and which writes to pods the operator may make."""
    flags = make_parser()[0].parse_args(pod_of(found, "operator")["spec"]["containers"][0]["args"])
    options = Options(**_preemption.options(flags))
    roles = (
        found["ClusterRole", "", one["roleRef"]["name"]]
        for key, one in found.items()
        if key[0] == "ClusterRoleBinding"
        and any(s["name"] == operator.ACCOUNT for s in one.get("subjects", ()))
    )
    rules = [rule for role in roles for rule in role["rules"] or () if "pods" in rule["resources"]]
    verbs = {verb for rule in rules for verb in rule["verbs"]}
    return options.move_pods, options.repack, verbs - {"get", "list", "watch"}


OFF, MOVES, REPACKS = (
    (False, False, set()),
    (True, False, {"patch", "delete"}),
    (True, True, {"patch", "delete"}),
)


@pytest.mark.parametrize(
    ("components", "wanted"),
    [
        ("", OFF),
        ("lock-eviction", OFF),
        ("moves", MOVES),
        ("repacking", REPACKS),
        ("moves repacking", REPACKS),
        ("repacking moves", REPACKS),
        ("no-moves", OFF),
        ("no-moves repacking", OFF),
        ("repacking no-moves", OFF),
    ],
)
def test_components_turn_moves_on_with_their_rights(kubectl, tmp_path, components, wanted):
    assert moves_in(with_components(kubectl, tmp_path, *components.split())) == wanted


@pytest.mark.parametrize(
    ("values", "wanted"),
    [
        ("operator.movePods=null", OFF),
        ("operator.movePods=true", MOVES),
        ("operator.repack=true", REPACKS),
        ("operator.repack=true,operator.movePods=true", REPACKS),
        ("operator.movePods=false", OFF),
        ("operator.movePods=false,operator.repack=true", OFF),
        ("policies.enabled=false,operator.movePods=true", OFF),
        ("policies.enabled=false,operator.repack=true", OFF),
    ],
)
def test_values_turn_moves_on_with_their_rights(helm, home, values, wanted):
    found = rendered(helm, "--set", values)
    assert moves_in(found) == wanted
    for role, may_evict in (("operator", False), ("moves", wanted != OFF)):
        rules = found["ClusterRole", "", f"sharing-affinity-{role}"]["rules"] or ()
        assert any("pods/eviction" in rule["resources"] for rule in rules) == may_evict


def test_data_in_an_empty_dir_is_given_up_only_by_its_value(helm, kubectl, home):
    wanted = kustomized(kubectl, "overlays/moves")
    pod_of(wanted, "operator")["spec"]["containers"][0]["args"].append("--delete-emptydir-data=true")
    assert rendered(helm, "--set=operator.movePods=true,operator.deleteEmptyDirData=true") == wanted


def test_moves(helm, kubectl, home):
    assert rendered(helm, "--set=operator.movePods=true") == kustomized(kubectl, "overlays/moves")


def test_moves_that_are_turned_off_add_only_a_flag(helm, kubectl, home):
    wanted = kustomized(kubectl, "overlays/default")
    pod_of(wanted, "operator")["spec"]["containers"][0]["args"].append("--move-pods=false")
    assert rendered(helm, "--set=operator.movePods=false") == wanted
    assert rendered(helm, "--set=policies.enabled=false") == without(wanted, kustomized(kubectl, "policies"))


def test_upgrade_keeps_moves_only_with_the_reused_defaults_of_the_last_chart(
    helm, home, own_control_plane, tmp_path
):
    cluster, old = own_control_plane, revisions.extract("5143859c", tmp_path) / chart.CHART
    release = ("sharing-affinity", "--kubeconfig", str(cluster.kubeconfig), "--namespace", chart.NAMESPACE)

    def upgrade(*flags, rights):
        notes = run(helm, "upgrade", *release, *flags)
        wait_for(f"the rights {rights}", lambda: operator.rights_on_pods(cluster) == rights)
        return notes

    cluster.kubectl("delete", "-k", str(ROOT / "crds"))
    moves, finish = {"patch", "delete", "evict"}, "rebalance --max-moves=0"
    upgrade(
        str(old), "--install", "--create-namespace", "--set=webhook.enabled=false", rights={"patch", "delete"}
    )
    assert "Moves are on" in upgrade(str(CHART), "--reuse-values", rights=moves)
    assert finish in upgrade(str(CHART), "--reset-then-reuse-values", rights=set())
    assert finish not in upgrade(str(CHART), "--reuse-values", "--set=operator.movePods=true", rights=moves)
    assert finish in upgrade(str(CHART), "--reuse-values", "--set=operator.movePods=false", rights=set())


@pytest.mark.parametrize("value", ["off", '"off"'])
def test_lock_preemption_can_be_turned_off(helm: str, home: None, tmp_path: Path, value: str) -> None:
    (tmp_path / "values.yaml").write_text(f"operator:\n  lockPreemption: {value}\n")
    found = rendered(helm, "--values", str(tmp_path / "values.yaml"))
    assert pod_of(found, "operator")["spec"]["containers"][0]["args"] == ["run", "--lock-preemption=off"]


@pytest.mark.parametrize(
    ("value", "overlay"),
    [("jobs", "default"), ("null", "default"), ("close", "close"), ("evict", "evict")],
)
def test_lock_preemption(
    helm: str, kubectl: str, home: None, tmp_path: Path, value: str, overlay: str
) -> None:
    (tmp_path / "values.yaml").write_text(f"operator:\n  lockPreemption: {value}\n")
    found = rendered(helm, "--values", str(tmp_path / "values.yaml"))
    assert found == kustomized(kubectl, f"overlays/{overlay}")
    flags = [] if overlay == "default" else [f"--lock-preemption={overlay}"]
    assert pod_of(found, "operator")["spec"]["containers"][0]["args"] == ["run", *flags]
    right = {"apiGroups": [""], "resources": ["pods/eviction"], "verbs": ["create"]}
    assert (right in found["ClusterRole", "", "sharing-affinity-operator"]["rules"]) == (overlay == "evict")


@pytest.mark.parametrize(
    ("mode", "flags", "problem"),
    [
        ("evict", "--pod-conditions=false", "remove --pod-conditions=false"),
        ("evict", "--pod-conditions,False", "remove --pod-conditions=false"),
        ("off", "--lock-preemption=evict,--pod-conditions=false", "remove --pod-conditions=false"),
        ("evict", "--lock-preemption=close", "remove --lock-preemption"),
        ("true", "--pod-conditions=true", "lockPreemption"),
    ],
)
def test_lock_preemption_that_cannot_work_is_refused(
    helm: str, home: None, mode: str, flags: str, problem: str
) -> None:
    values = f"--set=operator.lockPreemption={mode}", f"--set-string=operator.extraArgs={{{flags}}}"
    command = [helm, "template", "sharing-affinity", str(CHART), "--kube-version=1.37.0"]
    assert problem in run(*command, *values, check=False)


def test_repacking(helm, kubectl, home):
    found = rendered(helm, "--set=operator.repack=true")
    assert found == kustomized(kubectl, "overlays/repack")
    assert pod_of(found, "operator")["spec"]["containers"][0]["args"] == ["run", "--repack=true"]
    values = "--set=operator.repack=true", "--set-string=operator.extraArgs={--pod-conditions=false}"
    command = [helm, "template", "sharing-affinity", str(CHART), "--kube-version=1.37.0"]
    assert "remove --pod-conditions=false" in run(*command, *values, check=False)


def test_extended_resources(helm, kubectl, home):
    found = rendered(helm, "--set=extendedResources.enabled=true")
    assert found == kustomized(kubectl, "overlays/extended-resources")


def test_autoscaling(helm, kubectl, home):
    assert rendered(helm, "--set=autoscaling.enabled=true") == kustomized(kubectl, "overlays/autoscaling")
    image = "example.com:5000/pause@sha256:" + "a" * 64
    assert rendered(helm, f"--set=autoscaling.image={image}") == rendered(helm)

    found = rendered(helm, f"--set=autoscaling.enabled=true,autoscaling.image={image}")
    assert pod_of(found, "operator")["spec"]["containers"][0]["args"] == [
        "run",
        f"--placeholder-image={image}",
    ]
    policy = found["ValidatingAdmissionPolicy", "", "sharing-affinity-pause-pods"]
    assert {"name": "image", "expression": f"'{image}'"} in policy["spec"]["variables"]

    command = [helm, "template", str(CHART), "--kube-version=1.37.0", "--set=autoscaling.enabled=true"]
    flag = "--set=operator.extraArgs={--placeholder-image=pause}"
    assert "set autoscaling.image" in run(*command, flag, check=False)
    assert "/autoscaling/image" in run(*command, "--set=autoscaling.image=my pause", check=False)


def test_the_manual_changes_the_pause_image_as_helm_does(helm, kubectl, home, tmp_path):
    (patches,) = re.findall(
        r"```yaml\n(patches:.*?)```", (ROOT / "docs/tasks/autoscaling.md").read_text(), re.DOTALL
    )
    overlay = os.path.relpath(ROOT / "manifests/overlays/autoscaling", tmp_path)
    (tmp_path / "kustomization.yaml").write_text(f"resources: [{overlay}]\n{patches}")
    values = "--set=autoscaling.enabled=true,autoscaling.image=registry.example.com/pause:3.10"
    assert kustomized(kubectl, str(tmp_path)) == rendered(helm, values)


def test_the_manual_exempts_namespaces_as_helm_does(helm, kubectl, home, tmp_path):
    (patches,) = re.findall(
        r'\(exemption\)"\n(.*?)```', (ROOT / "docs/tasks/configure.md").read_text(), re.DOTALL
    )
    overlay = os.path.relpath(ROOT / "manifests/overlays/default", tmp_path)
    (tmp_path / "kustomization.yaml").write_text(f"resources: [{overlay}]\n{patches}")
    assert kustomized(kubectl, str(tmp_path)) == rendered(helm, r"--set=policies.exemptNamespaces=debug\,lab")


def test_the_manual_sets_a_flag_as_helm_does(helm, kubectl, home, tmp_path):
    page = (ROOT / "docs/tasks/configure.md").read_text()
    (patches,) = re.findall(r'\(flag\)"\n(.*?)```', page, re.DOTALL)
    overlay = os.path.relpath(ROOT / "manifests/overlays/default", tmp_path)
    (tmp_path / "kustomization.yaml").write_text(f"resources: [{overlay}]\n{patches}")
    values = "--set=operator.extraArgs={--kube-api-qps=100}"
    assert kustomized(kubectl, str(tmp_path)) == rendered(helm, values)


def test_the_manual_says_what_is_installed(kubectl):
    objects = by_key(run(kubectl, "kustomize", str(ROOT / "manifests/overlays/default")))
    section = (ROOT / "docs/reference/installation.md").read_text().split("\n## What is installed\n")[1]
    section = section.split("\n## ")[0]
    assert f"has {len(objects)} objects" in section
    assert sum(map(int, re.findall(r"\| (\d+) \|", section))) == len(objects)
    named = re.findall(r"`([\w-]+)`", "".join(re.findall(r"(?m)^\| (`.*?) \|", section)))
    policies = [name for kind, _, name in objects if kind.endswith("AdmissionPolicy")]
    assert sorted(f"sharing-affinity-{name}" for name in named) == sorted(policies)


def test_the_quick_start_gets_two_fpgas_on_any_node(kubectl, home):
    plain = kustomized(kubectl, "driver-fpga")
    (pod,) = (raw["spec"]["template"]["spec"] for key, raw in plain.items() if key[0] == "DaemonSet")
    assert "nodeSelector" not in pod
    pod["containers"][0]["args"].append("--devices=2")
    assert kustomized(kubectl, "overlays/quick-start-fpga") == plain


def test_network_policies_can_be_left_out(helm: str, home: None) -> None:
    full = rendered(helm)
    without = rendered(helm, "--set", "networkPolicy.enabled=false")
    assert without == {key: value for key, value in full.items() if key[0] != "NetworkPolicy"}
    assert len(without) < len(full)


def test_another_namespace_reaches_every_reference(helm: str, home: None) -> None:
    found = rendered(
        helm,
        "--set=monitoring.enabled=true,autoscaling.enabled=true,extendedResources.enabled=true",
        namespace="elsewhere",
    )
    definitions = {key for key in found if key[0] == "CustomResourceDefinition"}
    for key, document in found.items():
        if key not in definitions:
            assert chart.NAMESPACE not in yaml.safe_dump(document), key
    assert {key[1] for key in found} == {"", "elsewhere", "sharing-affinity-placeholders"}


def test_values(helm: str, home: None, tmp_path: Path) -> None:
    values = {
        "image": {"repository": "example.com/op", "tag": "9", "pullSecrets": [{"name": "pull"}]},
        "operator": {
            "replicas": 3,
            "featureGates": {"DRASharingAffinity": False, "DRASharingAffinityScoring": True},
            "extractorErrors": "withhold",
            "extraArgs": ["--scheduler-names=a,b", "--rule-fences"],
            "nodeSelector": {"disk": "ssd"},
            "tolerations": [{"operator": "Exists"}],
            "affinity": {"nodeAffinity": {}},
            "resources": {"requests": {"cpu": "2"}},
        },
        "webhook": {"extraArgs": ["--certificate-lifetime=86400"]},
        "policies": {"exemptNamespaces": "debug,lab"},
    }
    path = tmp_path / "values.yaml"
    path.write_text(yaml.safe_dump(values))
    found = rendered(helm, "--values", str(path))
    deployment = found["Deployment", chart.NAMESPACE, "sharing-affinity-operator"]
    assert deployment["spec"]["replicas"] == 3
    pod = deployment["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    assert container["image"] == "example.com/op:9"
    assert container["args"] == [
        "run",
        "--feature-gates=DRASharingAffinity=false,DRASharingAffinityScoring=true",
        "--extractor-errors=withhold",
        "--scheduler-names=a,b",
        "--rule-fences",
    ]
    assert container["resources"]["requests"] == {"cpu": "2", "memory": "256Mi"}
    assert pod["nodeSelector"] == {"disk": "ssd"}
    assert pod["tolerations"] == [{"operator": "Exists"}]
    assert pod["affinity"] == {"nodeAffinity": {}}
    assert pod["imagePullSecrets"] == [{"name": "pull"}]
    deployment = found["Deployment", chart.NAMESPACE, "sharing-affinity-webhook"]
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    assert container["image"] == "example.com/op:9"
    assert container["args"] == ["webhook", "--certificate-lifetime=86400"]
    for kind in ("claims", "templates", "tolerations", "allocations"):
        policy = found["ValidatingAdmissionPolicy", "", f"sharing-affinity-fence-{kind}"]
        variables = {variable["name"]: variable["expression"] for variable in policy["spec"]["variables"]}
        assert variables["exemptNamespaces"] == "'debug,lab'"


def pod_of(found: dict[Key, Json], part: str) -> Json:
    return found["Deployment", chart.NAMESPACE, f"sharing-affinity-{part}"]["spec"]["template"]


def test_labels_and_annotations(helm: str, home: None) -> None:
    found = rendered(
        helm,
        "--set=monitoring.enabled=true,commonLabels.team=net,commonAnnotations.owner=ops",
        "--set=operator.podLabels.tier=core,operator.podAnnotations.owner=me",
        r"--set=operator.podLabels.app\.kubernetes\.io/name=other",
    )
    objects = [one for key, one in found.items() if key[0] != "CustomResourceDefinition"]
    for one in (*objects, pod_of(found, "webhook")):
        assert one["metadata"]["labels"]["team"] == "net"
        assert one["metadata"]["annotations"]["owner"] == "ops"
    own = pod_of(rendered(helm), "operator")["metadata"]["labels"]
    labels = {**own, "team": "net", "tier": "core"}
    assert pod_of(found, "operator")["metadata"] == {"labels": labels, "annotations": {"owner": "me"}}


@pytest.mark.parametrize("part", ["operator", "webhook"])
def test_settings_of_a_part(helm: str, home: None, part: str) -> None:
    found = rendered(
        helm,
        f"--set-json={part}.podSecurityContext.runAsUser=1000680000",
        f"--set={part}.securityContext.readOnlyRootFilesystem=false,{part}.logLevel=debug",
        f"--set={part}.priorityClassName=high,networkPolicy.apiServerPorts={{16443}},image.pullSecrets={{pull}}",
    )
    wanted = pod_of(rendered(helm), part)["spec"]
    wanted |= {"priorityClassName": "high", "imagePullSecrets": [{"name": "pull"}]}
    wanted["securityContext"]["runAsUser"] = 1000680000
    wanted["containers"][0]["securityContext"]["readOnlyRootFilesystem"] = False
    wanted["containers"][0]["args"].append("--log-level=debug")
    assert pod_of(found, part)["spec"] == wanted
    name = (chart.NAMESPACE, f"sharing-affinity-{part}")
    assert found["NetworkPolicy", *name]["spec"]["egress"][1]["ports"] == [{"port": 16443, "protocol": "TCP"}]
    assert found["ResourceQuota", *name]["spec"]["scopeSelector"]["matchExpressions"][0]["values"] == ["high"]
    for value in ("resourceQuota.enabled=false", f"{part}.priorityClassName="):
        assert ("ResourceQuota", *name) not in rendered(helm, "--set", value)


@pytest.mark.parametrize("flag", ["--set", "--set-json"])
def test_a_tag_can_be_a_number(helm: str, home: None, flag: str) -> None:
    (container,) = pod_of(rendered(helm, flag, "image.tag=20260101"), "operator")["spec"]["containers"]
    assert container["image"].endswith("/operator:20260101")


def test_as_a_subchart(helm: str, home: None, tmp_path: Path) -> None:
    parent = tmp_path / "parent"
    shutil.copytree(CHART, parent / "charts/sharing-affinity")
    needs = {"name": "sharing-affinity", "version": "*", "alias": "sharing", "condition": "sharing.enabled"}
    about = {"apiVersion": "v2", "name": "parent", "version": "9.0.0", "dependencies": [needs]}
    (parent / "Chart.yaml").write_text(yaml.safe_dump(about))
    values = f"--set=global.region=eu,sharing.enabled=true,sharing.namespaceOverride={chart.NAMESPACE}"
    assert rendered(helm, values, source=parent, namespace="platform") == rendered(helm)
    assert rendered(helm, "--set=sharing.enabled=false", source=parent) == {}


def test_the_values_of_an_early_chart_are_enough(helm: str, home: None, tmp_path: Path) -> None:
    shutil.copytree(CHART, tmp_path / "chart")
    shutil.copy(ROOT / "tests/data/early_chart_values.yaml", tmp_path / "chart/values.yaml")
    requests = "--set=operator.resources.requests.cpu=100m,operator.resources.requests.memory=128Mi"
    limit = "--set=operator.resources.limits.memory=512Mi"
    assert rendered(helm, source=tmp_path / "chart") == rendered(helm, requests, limit)


def test_a_mistyped_value_is_refused(helm: str, home: None) -> None:
    command = [helm, "template", "sharing-affinity", str(CHART)]
    assert "webhok" in run(*command, "--set", "webhok.enabled=false", check=False)
    assert "featureGates" in run(*command, "--set", "operator.featureGates.DRASharing=true", check=False)
    assert "pullSecrets" in run(*command, "--set", "image.pullSecrets[0].secret=pull", check=False)
    assert "apiServerPorts" in run(*command, "--set", "networkPolicy.apiServerPorts={70000}", check=False)
    assert "1.36" in run(*command, "--kube-version", "1.35.9", check=False)


def test_lint(helm: str, home: None) -> None:
    run(helm, "lint", "--strict", str(CHART))


def next_chart(folder: Path) -> Path:
    """The chart of a later version, in which a SharingAffinitySlice has one more field."""
    shutil.copytree(CHART, folder / "chart")
    template = folder / "chart/templates/crds.yaml"
    header, _, text = template.read_text().partition("\n")
    definitions = list(load_all(text))
    for one in definitions:
        (version,) = one["spec"]["versions"]
        version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["comment"] = {
            "type": "string"
        }
    template.write_text(f"{header}\n{yaml.safe_dump_all(definitions)}")
    return folder / "chart"


def commented(cluster: Cluster, stored: Json) -> Json:
    """The spec of a slice as the API server would store it with the new field."""
    path = f"{webhook.SLICES}/{stored['metadata']['name']}?dryRun=All"
    change = {"spec": {"comment": "new"}}
    answer: Json = cluster.request("PATCH", path, change, content_type="application/merge-patch+json")
    return answer["spec"]


def test_install_upgrade_uninstall(helm: str, home: None, own_control_plane: Cluster, tmp_path: Path) -> None:
    def call(command: str, *flags: str) -> str:
        cluster = ("--kubeconfig", str(own_control_plane.kubeconfig), "--namespace", chart.NAMESPACE)
        return run(helm, command, "sharing-affinity", *flags, *cluster)

    own_control_plane.kubectl("delete", "-k", str(ROOT / "crds"))
    notes = call("install", str(CHART), "--create-namespace", "--set=autoscaling.enabled=true")
    assert f"kubectl -n {chart.NAMESPACE} rollout status" in notes
    own_control_plane.request(
        "PATCH",
        webhook.SECRET,
        {"data": {"ca.crt": base64.b64encode(b"x").decode()}},
        content_type="application/merge-patch+json",
    )
    new = webhook.slice_of("node-a", {"subnet": "''"})
    stored = wait_for("a slice", lambda: own_control_plane.request("POST", webhook.SLICES, new))
    assert "comment" not in commented(own_control_plane, stored)

    placeholders.wait_guarded(own_control_plane)
    group = own_control_plane.request("POST", placeholders.GROUPS, placeholders.node_group())
    for pod in placeholders.pods_of(group):
        own_control_plane.request("POST", placeholders.PODS, pod)

    gate = "operator.featureGates.DRASharingAffinity=false"
    call(
        "upgrade", str(next_chart(tmp_path)), "--reuse-values", "--set", "operator.replicas=1", "--set", gate
    )
    path = f"/apis/apps/v1/namespaces/{chart.NAMESPACE}/deployments/sharing-affinity-operator"
    deployment = own_control_plane.request("GET", path)
    assert deployment["spec"]["replicas"] == 1
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    assert container["args"] == ["run", "--feature-gates=DRASharingAffinity=false"]
    # The chart must not remove what the webhook wrote.
    assert own_control_plane.request("GET", webhook.SECRET)["data"] == {"ca.crt": "eA=="}
    wait_for("the new field", lambda: "comment" in commented(own_control_plane, stored))

    assert len(own_control_plane.request("GET", placeholders.PODS)["items"]) == 2

    call("uninstall")
    # The group stays with its definition, but a keep pod without an operator would keep its node for ever.
    wait_for(
        "the placeholders to go", lambda: not own_control_plane.request("GET", placeholders.PODS)["items"]
    )
    assert len(own_control_plane.request("GET", placeholders.GROUPS)["items"]) == 1
    with pytest.raises(ApiError, match="404"):
        own_control_plane.request("GET", path)
    # Slices would go with their definition.
    assert len(own_control_plane.request("GET", webhook.SLICES)["items"]) == 1
    call("install", str(CHART))


def test_helm_removes_nothing_while_a_driver_is_adopted(
    helm: str, home: None, own_control_plane: Cluster
) -> None:
    cluster = own_control_plane
    release = ("sharing-affinity", "--kubeconfig", str(cluster.kubeconfig), "--namespace", chart.NAMESPACE)
    cluster.kubectl("delete", "-k", str(ROOT / "crds"))
    run(helm, "install", *release, str(CHART), "--create-namespace", "--set=webhook.enabled=false")
    driver = {"metadata": {"name": "gpu.example.com"}, "spec": {"sharingAffinity": []}}
    with operator.running(cluster.service_account_kubeconfig(operator.SYSTEM, operator.ACCOUNT)):
        cluster.apply(
            {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver", **driver}
        )
        path = f"/apis/apps/v1/namespaces/{chart.NAMESPACE}/deployments/sharing-affinity-operator?dryRun=All"
        wait_for("the refusal", lambda: is_refused(cluster, path))
    remedy = "`kubectl delete sharingaffinitydriver gpu.example.com`"
    assert remedy in run(helm, "uninstall", *release, check=False)
    assert is_refused(cluster, path)
    run(helm, "upgrade", *release, str(CHART), "--reuse-values")
    cluster.kubectl(*remedy.strip("`").split()[1:])
    wait_for("the end of the refusal", lambda: not is_refused(cluster, path))
    run(helm, "uninstall", *release)
    assert "sharing-affinity" not in cluster.kubectl("get", "deployments,configmaps", "-n", chart.NAMESPACE)


def is_refused(cluster: Cluster, path: str) -> bool:
    try:
        cluster.request("DELETE", path)
    except ApiError as error:
        return "sharing-affinity-in-use" in str(error)
    return False


def test_helm_takes_over_from_kubectl(helm: str, home: None, own_control_plane: Cluster) -> None:
    operator.install(own_control_plane)
    flags = ("--install", "--take-ownership", "--force-conflicts", "--namespace", chart.NAMESPACE)
    command = ["upgrade", "sharing-affinity", str(CHART), *flags]
    run(helm, *command, "--kubeconfig", str(own_control_plane.kubeconfig))
