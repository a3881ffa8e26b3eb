"""`make kind-up` and `make kind-down` without a cluster. tests/long/test_laptop.py runs them on kind."""

import copy
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
import yaml
from harness.manual.transcripts import Script, sections, steps

from e2e import backends, dockerhost, forecast, images, kind, kindprogram, probe, quickstart, versions

ROOT = Path(__file__).parents[3]
BUILT = {images.OPERATOR: Path("operator-1.tar"), images.DRIVER: Path("driver-1.tar")}
CGROUP_V1 = '[ "$1" != info ] || echo 1'
FILES = ("operator/deployment.yaml", "webhook/deployment.yaml", "driver-nic/daemonset.yaml")


@pytest.fixture
def docker(tmp_path, monkeypatch):
    """An empty PATH, and a function that puts a script there as `docker`."""

    def install(script):
        (tmp_path / "docker").write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "docker").chmod(0o755)

    monkeypatch.delenv(dockerhost.NODE_IMAGE, raising=False)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(kind, "folder_of", lambda name: tmp_path / "cluster")
    monkeypatch.setattr(quickstart.interrupts, "end_in_order", lambda: None)
    return install


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        (None, "there is no program docker"),
        ("echo permission denied >&2; exit 1", "docker does not work: permission denied"),
        ("exit 3", "docker does not work: exit code 3"),
    ],
)
def test_up_says_what_is_wrong_with_docker(docker, capsys, script, reason):
    if script:
        docker(script)
    assert quickstart.main(["up"]) == 1
    said = capsys.readouterr().err
    assert said.startswith(f"kind-up: kind needs Docker, but {reason}\nInstall or start")
    assert "`make demo CLUSTER=local KEEP=1` leaves a local cluster" in said


def test_up_stops_at_once_on_cgroup_v1(docker, capsys):
    docker(CGROUP_V1)
    assert quickstart.main(["up"]) == 1
    out, err = capsys.readouterr()
    assert out == ""
    assert err.startswith("kind-up: Docker uses cgroup v1")
    assert "to cgroup v2" in err


def test_make_checks_docker_before_it_installs_packages():
    printed = subprocess.check_output(["make", "--dry-run", "kind-up"], cwd=ROOT, text=True)
    assert printed.index("e2e.dockerhost") < printed.index("tools.bootstrap")


@pytest.mark.parametrize(
    ("info", "code"), [("echo 1", 1), ("echo 2", 0), ("exit 125", 0)], ids=["v1", "v2", "unknown"]
)
def test_the_check_needs_no_packages_and_refuses_only_cgroup_v1(docker, info, code):
    docker(f'[ "$1" != info ] || {info}')
    command = [sys.executable, "-S", "-m", "e2e.dockerhost"]
    run = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert (run.returncode, run.stderr.startswith("kind-up: Docker uses cgroup v1")) == (code, bool(code))


def test_on_cgroup_v1_the_demo_uses_kind_only_with_another_node_image(docker, monkeypatch):
    docker(CGROUP_V1)
    monkeypatch.setattr(probe, "missing", list)
    assert backends.choose() == ("local", 1, [])
    cause, build = forecast.forecast("auto", 2, root=True).split("\n", 1)
    assert "cgroup v1" in cause
    assert build == forecast.forecast("local", 2, root=True)

    monkeypatch.setenv(dockerhost.NODE_IMAGE, "example.com/node:for-v1")
    assert backends.choose() == ("kind", 1, [])
    assert "uses kind" in forecast.forecast("auto", 2, root=True)


@pytest.mark.parametrize("script", [None, "true", CGROUP_V1], ids=["no Docker", "no containers", "cgroup v1"])
def test_down_without_a_cluster_is_fine(docker, capsys, tmp_path, script):
    if script:
        docker(script)
    (tmp_path / "cluster").mkdir()
    assert quickstart.main(["down"]) == 0
    assert capsys.readouterr().out == "There is no kind cluster sharing-affinity.\n"
    assert not (tmp_path / "cluster").exists()


def test_down_keeps_the_kubeconfig_while_docker_is_stopped(docker, capsys, tmp_path):
    docker("echo Is the docker daemon running? >&2; exit 1")
    (tmp_path / "cluster").mkdir()
    assert quickstart.main(["down"]) == 1
    assert "Is the docker daemon running?" in capsys.readouterr().err
    assert (tmp_path / "cluster").exists()


def test_activation_works_in_any_folder_and_twice(tmp_path, monkeypatch):
    folder = tmp_path / "team's clone"
    (folder / "bin").mkdir(parents=True)
    program = tmp_path / "kind"
    program.write_text(f"#!/bin/sh\necho {versions.KIND.version}\n")
    program.chmod(0o755)
    monkeypatch.setattr(kindprogram, "find", lambda: program)
    for _ in range(2):
        quickstart.write_activation(folder)
    script = '. "$1/activate"; echo "$KUBECONFIG"; command -v sharing-affinity; kind'
    output = subprocess.check_output(["/bin/sh", "-ec", script, "sh", folder], env={}, text=True)
    shown = [folder / "kubeconfig", folder / "bin/sharing-affinity", versions.KIND.version]
    assert output.splitlines() == list(map(str, shown))


@pytest.fixture(scope="module")
def manifests():
    objects = (obj for name in FILES for obj in yaml.safe_load_all((ROOT / "manifests" / name).read_text()))
    return [obj for obj in objects if obj["kind"] in quickstart.WORKLOADS]


def applied(manifests, running, built=BUILT):
    objects = copy.deepcopy(manifests)
    return objects, quickstart.prepare(objects, running, built)


def test_only_a_changed_image_is_loaded_and_replaces_pods(manifests):
    first, loaded = applied(manifests, [])
    assert loaded == list(BUILT.values())
    assert applied(manifests, first) == (first, [])
    second, loaded = applied(manifests, first, BUILT | {images.DRIVER: Path("driver-2.tar")})
    assert loaded == [Path("driver-2.tar")]
    assert [new["kind"] for new, old in zip(second, first, strict=True) if new != old] == ["DaemonSet"]


def test_a_cluster_that_was_made_by_hand_gets_both_images(manifests):
    assert applied(manifests, manifests)[1] == list(BUILT.values())


def test_the_driver_keeps_added_flags(manifests):
    running, _ = applied(manifests, [])
    running[-1]["spec"]["template"]["spec"]["containers"][0]["args"].append("--no-affinity")
    assert applied(manifests, running) == (running, [])


def test_the_page_has_five_commands_for_the_same_cluster():
    blocks = steps(sections((ROOT / "docs/quick-start.md").read_text())["Start a cluster"])
    (text,) = (step.text for step in blocks if isinstance(step, Script) and "kind create" in step.text)
    node = versions.KIND_IMAGES["1.37"].partition("@")[0]
    overlay = str(quickstart.OVERLAY.relative_to(ROOT))
    assert list(map(shlex.split, text.replace("\\\n", "").splitlines())) == [
        ["kind", "create", "cluster", "--name", kind.kind_name(quickstart.NAME), "--image", node],
        ["docker", "build", "-t", images.OPERATOR, "-f", "operator/Dockerfile", "."],
        ["docker", "build", "-t", images.DRIVER, "-f", "driver/Dockerfile", "."],
        ["kind", "load", "docker-image", "--name", quickstart.NAME, images.OPERATOR, images.DRIVER],
        ["kubectl", "apply", "--server-side", "-k", overlay],
    ]


def test_the_packages_of_the_command_line_are_enough():
    absent = "sys.modules.update(dict.fromkeys(['cryptography', 'grpc', 'kopf', 'uvloop']))"
    command = [sys.executable, "-c", f"import sys; {absent}; import e2e.quickstart"]
    run = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    assert run.returncode == 0, run.stderr
