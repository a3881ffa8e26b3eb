"""The cluster tool's parts that need no cluster: cache keys, certificates, archives, processes, locks,
names.
"""

import dataclasses
import hashlib
import io
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import tarfile
import threading
import time
from pathlib import Path
from typing import Any

import pytest
from harness.plugins import probes, programs

from e2e import (
    backends,
    build,
    controlplane,
    current,
    debian,
    forecast,
    helm,
    hostprograms,
    images,
    interrupts,
    kind,
    local,
    namespaces,
    node,
    oci,
    paths,
    pki,
    probe,
    processes,
    recipe,
    toolchain,
    versions,
)
from e2e.__main__ import main
from e2e.cluster import wait_for
from e2e.controlplane import ControlPlane, Ports
from e2e.errors import ClusterError
from e2e.images import archives, base
from e2e.local import free_ports
from e2e.locking import exclusive
from e2e.options import Options

TOOL = Path(build.__file__).parent
ROOT = TOOL.parent


# -- places ---------------------------------------------------------------------------------------------


def test_cache_follows_xdg(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    assert paths.cache_dir() == tmp_path / "dra-sharing-affinity"


def test_cache_without_home_or_xdg(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("HOME")
    monkeypatch.delenv("XDG_CACHE_HOME", raising=False)
    assert paths.cache_dir().is_dir()


@pytest.mark.parametrize("name", ["", "A", "a/b", "..", "-a", "a-", "a" * 21])
def test_bad_cluster_names_are_refused(name: str) -> None:
    with pytest.raises(ClusterError, match="cluster name"):
        paths.cluster_dir(name)


def test_a_long_clusters_folder_is_refused(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("E2E_CLUSTERS", str(tmp_path / ("long" * 12)))
    with pytest.raises(ClusterError, match="too long for Unix sockets"):
        paths.cluster_dir("x")


def test_sockets_of_the_longest_driver_name_fit() -> None:
    longest = Path("/" + "x" * 39)  # what cluster_dir allows
    registration = (
        node.folder(longest, "node-a") / "kubelet" / "plugins_registry" / "fpga.sharingaffinity.dev-reg.sock"
    )
    assert len(os.fsencode(registration)) <= 107


def test_a_folder_that_another_user_may_have_created_is_refused(tmp_path: Path) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "link").symlink_to(tmp_path / "real")
    with pytest.raises(ClusterError, match="another user"):
        paths.private_dir(tmp_path / "link")


# -- builds ---------------------------------------------------------------------------------------------


def test_every_pinned_module_says_what_it_builds() -> None:
    for component in (*versions.KUBERNETES.values(), versions.CONTAINERD, versions.CNI):
        text = (component.module / "go.mod").read_text()
        assert "\ntool (" in text
        assert (component.module / "go.sum").stat().st_size > 0


def test_pins_agree_with_the_versions_that_binaries_report() -> None:
    for component in versions.KUBERNETES.values():
        assert (
            f"k8s.io/kubernetes v{component.version} // indirect" in (component.module / "go.mod").read_text()
        )
    assert (
        f"containerd/v2 v{versions.CONTAINERD.version} // indirect"
        in (versions.CONTAINERD.module / "go.mod").read_text()
    )
    assert f"plugins v{versions.CNI.version} // indirect" in (versions.CNI.module / "go.mod").read_text()


def test_cache_key_changes_with_the_pins(tmp_path: Path) -> None:
    for name in ("go.mod", "go.sum"):
        (tmp_path / name).write_text("a")
    component = versions.Component("c", tmp_path, "1")
    before = build.output_dir(component)
    (tmp_path / "go.sum").write_text("b")
    assert build.output_dir(component) != before


def test_benchmarks_get_optimised_binaries_of_their_own(monkeypatch):
    monkeypatch.delenv(recipe.OPTIMISED, raising=False)
    code = """if True:
        import sys, types
        from bench.__main__ import main
        from e2e import build, recipe, versions
        show = lambda _: print(recipe.compiler_flags(), build.output_dir(versions.kubernetes("1.37"))) or 0
        sys.modules["bench.operator"] = types.SimpleNamespace(main=show)
        main(["operator"])
    """
    flags, folder = subprocess.check_output([sys.executable, "-c", code], cwd=ROOT, text=True).split(" ", 1)
    assert flags == "[]"
    assert Path(folder.strip()) != build.output_dir(versions.kubernetes("1.37"))


@pytest.mark.parametrize(("cores", "gibibytes", "jobs"), [(2, 24, 2), (16, 8, 4), (16, 64, 16), (4, 2, 1)])
def test_compilers_share_half_of_the_memory(cores, gibibytes, jobs):
    found, heap = recipe.share(cores, gibibytes << 30)
    assert found == jobs
    assert (jobs + 1) * heap <= gibibytes << 29


def test_the_forecast_counts_only_what_is_needed_and_missing(monkeypatch, tmp_path):
    def minutes(choice, root):
        found = re.search(r"about (\d+) minutes", forecast.forecast(choice, 2, root))
        return int(found[1]) if found else 0

    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setenv("PATH", "")
    assert minutes("auto", True) > minutes("auto", False) == minutes("control-plane", True) > 0
    assert minutes("kind", True) == minutes("current", True) == 0
    plane = versions.kubernetes(versions.DEFAULT_MINOR)
    build.output_dir(plane).mkdir(parents=True)
    for name in plane.programs:
        (build.output_dir(plane) / name).touch()
    assert minutes("auto", True) > minutes("auto", False) == 0
    assert not build.is_built(versions.NODE_PROGRAMS[versions.DEFAULT_MINOR])


def test_the_forecast_needs_no_packages(tmp_path):
    command = [sys.executable, "-S", "-m", "e2e.forecast", "local"]
    said = subprocess.check_output(command, cwd=ROOT, env={"XDG_CACHE_HOME": str(tmp_path)}, text=True)
    assert "minutes" in said


def test_one_go_builds_all_modules():
    modules = [path.parent for name in ("e2e", "examples", "tests") for path in (ROOT / name).rglob("go.mod")]
    assert {versions.go_needed(module)[:2] for module in modules} == {(1, 27)}


def test_a_host_without_go_is_told_what_to_install(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ClusterError, match=r"install Go 1\.27 or newer"):
        toolchain.find_go()


def test_the_stages_of_ci_build_one_kubernetes_and_no_karpenter(monkeypatch):
    built = []
    monkeypatch.setattr(build, "ensure", lambda *components: built.extend(components) or [])
    monkeypatch.setattr(subprocess, "run", lambda command, check: main(command[3:]))
    for name in ("no_go", "no_control_plane", "no_c_compiler"):
        monkeypatch.setattr(probes, name, lambda: None)
    monkeypatch.setattr(probe, "missing", list)
    monkeypatch.setattr(helm, "program", lambda: None)
    monkeypatch.setattr(interrupts, "end_in_order", lambda: None)
    programs.prepare({"differential", "integration", "faults"})
    assert {"kubernetes-1.37", "oracle", "cni"} <= {one.name for one in built}
    assert not any("1.38" in str(one.module) for one in built)
    only_long = {versions.kubernetes("1.36"), versions.KARPENTER, versions.NVIDIA_DRIVER, versions.CPU_DRIVER}
    assert only_long.isdisjoint(built)
    programs.prepare({"long"})
    assert only_long <= set(built)


def test_unknown_kubernetes_names_the_known() -> None:
    with pytest.raises(ClusterError, match=r"1\.37, 1\.36"):
        versions.kubernetes("1.35")


def test_nothing_is_tagged_latest() -> None:
    mention = ":" + "latest"
    for path in TOOL.rglob("*"):
        if path.is_file() and path.suffix in (".py", ".go", ".toml", ".yaml", ".operator", ".driver"):
            assert mention not in path.read_text(), path


# -- certificates ---------------------------------------------------------------------------------------


def test_certificates_verify_in_both_directions(tmp_path: Path) -> None:
    made = pki.create(tmp_path / "pki", "https://127.0.0.1:1", controlplane.SERVICE_IP, ["127.0.0.1"])
    server = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(made.ca))
    server.load_cert_chain(made.certificate("apiserver"), made.key("apiserver"))
    server.verify_mode = ssl.CERT_REQUIRED
    client = ssl.create_default_context(cafile=str(made.ca))
    client.verify_flags |= ssl.VERIFY_X509_STRICT
    client.load_cert_chain(made.certificate("admin"), made.key("admin"))
    subject: list[object] = []
    with socket.create_server(("127.0.0.1", 0)) as listener:

        def serve() -> None:
            connection, _ = listener.accept()
            with server.wrap_socket(connection, server_side=True) as wrapped:
                subject.append((wrapped.getpeercert() or {}).get("subject"))
                wrapped.sendall(b"ok")

        thread = threading.Thread(target=serve, daemon=True)
        thread.start()
        with (
            socket.create_connection(listener.getsockname()) as raw,
            client.wrap_socket(raw, server_hostname="kubernetes.default.svc") as wrapped,
        ):
            assert wrapped.recv(2) == b"ok"
        thread.join(5)
    assert subject == [((("organizationName", "system:masters"),), (("commonName", "admin"),))]


def test_keys_are_for_their_owner_only(tmp_path: Path) -> None:
    made = pki.create(tmp_path / "pki", "https://127.0.0.1:1", controlplane.SERVICE_IP, ["127.0.0.1"])
    assert made.folder.stat().st_mode & 0o077 == 0
    assert made.key("admin").stat().st_mode & 0o077 == 0


# -- images ---------------------------------------------------------------------------------------------


def test_archives_repeat_byte_for_byte_and_are_complete(tmp_path: Path) -> None:
    made = oci.Layer()
    made.file("usr/bin/program", b"binary", 0o755)
    layer = made.content()
    config = oci.ImageConfig("amd64", ["/usr/bin/program"])
    archives = [tmp_path / name for name in ("a.tar", "b.tar")]
    for archive in archives:
        oci.write_archive(archive, ["localhost/x:1"], [layer], config)
    assert archives[0].read_bytes() == archives[1].read_bytes()
    with tarfile.open(archives[0]) as archive:
        names = set(archive.getnames())
        index = json.loads(_content(archive, "index.json"))
        (entry,) = index["manifests"]
        assert entry["annotations"]["io.containerd.image.name"] == "localhost/x:1"
        manifest = json.loads(_content(archive, _blob(entry["digest"])))
        assert {_blob(manifest["config"]["digest"]), _blob(manifest["layers"][0]["digest"])} < names


def test_a_layout_has_one_image_for_all_architectures(tmp_path: Path) -> None:
    layer = oci.Layer()
    layer.file("program", b"binary", 0o755)
    made = [([layer.content()], oci.ImageConfig(name, ["/program"])) for name in ("amd64", "arm64")]
    digests = [oci.write_layout(tmp_path / name, made) for name in ("a", "b")]
    index = (tmp_path / "a/index.json").read_bytes()
    assert digests == [f"sha256:{hashlib.sha256(index).hexdigest()}"] * 2
    entries = json.loads(index)["manifests"]
    assert [entry["platform"]["architecture"] for entry in entries] == ["amd64", "arm64"]
    for entry in entries:
        manifest = json.loads((tmp_path / "a" / _blob(entry["digest"])).read_bytes())
        for part in (manifest["config"], *manifest["layers"]):
            blob = (tmp_path / "a" / _blob(part["digest"])).read_bytes()
            assert part["digest"] == f"sha256:{hashlib.sha256(blob).hexdigest()}"


def _blob(digest: str) -> str:
    return f"blobs/sha256/{digest.removeprefix('sha256:')}"


def _content(archive: tarfile.TarFile, name: str) -> bytes:
    file = archive.extractfile(name)
    assert file is not None
    return file.read()


# -- processes and locks --------------------------------------------------------------------------------


def test_processes_are_found_by_mark_and_ended(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    log = tmp_path / "log" / "x.log"
    stubborn = "\n".join(
        [
            "import signal, time",
            "signal.signal(signal.SIGTERM, signal.SIG_IGN)",
            "print('on', flush=True)",
            "time.sleep(60)",
        ]
    )
    children = [
        processes.spawn(["sleep", "60"], processes.environment(tmp_path, "one"), tmp_path / "one.log"),
        processes.spawn([sys.executable, "-c", stubborn], processes.environment(tmp_path, "two"), log),
    ]
    monkeypatch.delattr(os, "pidfd_open", raising=False)  # as with the Python of conda
    while "on" not in log.read_text():
        time.sleep(0.01)
    assert {process.component for process in processes.find(tmp_path)} == {"one", "two"}
    assert processes.find(tmp_path / "other") == []
    assert processes.stop(tmp_path, processes.is_component("one"), signal.SIGTERM, 120) == []
    assert {process.component for process in processes.find(tmp_path)} == {"two"}
    assert processes.stop(tmp_path, lambda process: True, signal.SIGTERM, 0.2) == []
    assert [child.wait() for child in children] == [-signal.SIGTERM, -signal.SIGKILL]


def test_a_killed_holder_frees_the_lock(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "stderr", said := io.StringIO())
    lock = tmp_path / "lock"
    code = "\n".join(
        [
            "import pathlib",
            "from e2e.locking import exclusive",
            f"with exclusive(pathlib.Path({str(lock)!r}), ''):",
            "    print('held', flush=True)",
            "    input()",
        ]
    )
    holder = subprocess.Popen(
        [sys.executable, "-c", code], cwd=TOOL.parent, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    )
    assert holder.stdout is not None
    assert holder.stdout.readline() == b"held\n"
    acquired = threading.Event()

    def take() -> None:
        with exclusive(lock, "waiting"):
            acquired.set()

    thread = threading.Thread(target=take, daemon=True)
    thread.start()
    wait_for("the lock to be refused", said.getvalue)
    assert not acquired.is_set()
    holder.kill()
    holder.communicate()
    assert acquired.wait(120)
    thread.join()


def test_free_ports_differ() -> None:
    assert len(set(free_ports(5))) == 5


# -- command lines --------------------------------------------------------------------------------------


def plane(tmp_path: Path, *, real: bool, gates: str = "") -> ControlPlane:
    made = pki.create(tmp_path / "pki", "https://127.0.0.1:1", controlplane.SERVICE_IP, ["127.0.0.1"])
    return ControlPlane(Path("/b"), tmp_path, made, "127.0.0.1", Ports(1, 2, 3, 4, 5), real, gates)


def test_a_control_plane_alone_listens_on_loopback_only(tmp_path: Path) -> None:
    alone = plane(tmp_path, real=False)
    assert "--bind-address=127.0.0.1" in controlplane.apiserver(alone)
    assert not any("0.0.0.0" in argument for argument in controlplane.apiserver(alone))
    assert "--client-cert-auth" in controlplane.etcd(alone)


def test_gates_reach_every_component(tmp_path: Path) -> None:
    gated = plane(tmp_path, real=True, gates="A=true")
    for argv in (
        controlplane.apiserver(gated),
        controlplane.controller_manager(gated),
        controlplane.scheduler(gated),
    ):
        assert "--feature-gates=A=true" in argv
    spec = node.spec(0, "10.0.0.1", "x")
    assert "--feature-gates=A=true" in node.kubelet(tmp_path, spec, gated.pki, Path("/b"), "A=true")


def test_two_nodes_share_nothing(tmp_path: Path) -> None:
    first, second = (node.spec(index, f"10.0.0.{index}", "x") for index in range(2))
    for field in ("name", "address", "pod_cidr", "health_port", "cgroup"):
        assert getattr(first, field) != getattr(second, field)


def test_link_names_fit_and_differ() -> None:
    names = {namespaces.link_name(Path(f"/x/{name}")) for name in ("a", "b")}
    assert len(names) == 2
    assert all(len(name) <= 15 for name in names)


def test_unknown_backend_names_the_known() -> None:
    with pytest.raises(ClusterError, match="local, kind, current"):
        backends.attach("docker", "x")


def test_each_image_gets_only_its_own_packages():
    def packages(application):
        found = re.findall(r"^(\S+)==", archives._requirements(application, ROOT), re.MULTILINE)
        return set(found) & {"cel-python", "kopf", "grpcio", "pytest", "hatchling", "uv"}

    assert packages(archives.OPERATOR) == {"cel-python", "kopf"}
    assert packages(archives.DRIVER) == {"cel-python", "grpcio"}


def test_an_image_runs_from_bytecode_that_is_the_same_in_every_build(tmp_path):
    (tmp_path / "operator").mkdir()
    (tmp_path / "operator/entrypoint").touch()
    (tmp_path / "operator/greeting.py").write_text("print('compiled')")
    application = dataclasses.replace(archives.OPERATOR, sources=(("operator", "package"),))
    first, second = (archives._code_layer(application, tmp_path) for _ in "12")
    assert first == second
    subprocess.run(["tar", "-x", "app"], input=first, cwd=tmp_path, check=True)
    (tmp_path / "app/package/greeting.py").write_text("print('source')")
    said = subprocess.check_output([sys.executable, "-c", "import app.package.greeting"], cwd=tmp_path)
    assert said == b"compiled\n"


@pytest.mark.parametrize("name", ["operator", "driver"])
def test_dockerfiles_and_archives_have_the_same_parts(name: str) -> None:
    application = {"operator": archives.OPERATOR, "driver": archives.DRIVER}[name]
    text = (ROOT / name / "Dockerfile").read_text()
    for source, target in application.sources:
        assert f"COPY {source} /app/{target}\n" in text
    assert "COPY LICENSE /app/sharing_affinity/LICENSE\n" in text
    assert f"--extra={application.name}" in text
    assert f'ENTRYPOINT ["/usr/local/bin/{application.command}"]' in text
    assert (f"USER {application.user}" in text) == bool(application.user)


def test_manifests_use_the_images_that_are_made() -> None:
    found = set()
    for path in (ROOT / "manifests").rglob("*.yaml"):
        found |= set(re.findall(r"image: (\S+)", path.read_text()))
    assert {image for image in found if "sharing-affinity" in image} == {images.OPERATOR, images.DRIVER}


def test_merged_packages_follow_the_usr_merge() -> None:
    assert base._place("lib/x86_64-linux-gnu/libc.so.6") == "usr/lib/x86_64-linux-gnu/libc.so.6"
    assert base._place("lib") is None
    assert base._place("usr/share/doc/x/README") is None
    assert base._place("usr/bin/python3") == "usr/bin/python3"


# -- what a host lacks ----------------------------------------------------------------------------------


def test_an_attempt_without_an_end_is_a_missing_thing(monkeypatch: pytest.MonkeyPatch) -> None:
    def hangs(search: object, script: str) -> None:
        raise subprocess.TimeoutExpired(["unshare"], 60)

    monkeypatch.setattr(hostprograms, "search_path", list)
    monkeypatch.setattr(probe, "_unshared", hangs)
    assert any("timed out after 60 seconds" in str(thing) for thing in probe.missing())


def test_missing_things_are_named_before_anything_is_built(monkeypatch: pytest.MonkeyPatch) -> None:
    lacking = [
        probe.Missing("control groups", "no controller pids"),
        probe.Missing("memory", "1 MiB available"),
    ]
    monkeypatch.setattr(probe, "missing", lambda: lacking)
    monkeypatch.setattr(build, "ensure", lambda *components: pytest.fail("built"))
    with pytest.raises(local.NodesImpossibleError, match=r"(?s)no controller pids.*1 MiB available"):
        local.up(Options(name="never", nodes=2))


@pytest.mark.parametrize(
    ("lacking", "kind_lacks", "choice"),
    [
        ([], None, ("kind", 1)),
        ([], "no docker", ("local", 1)),
        ([probe.Missing("memory", "none")], "no docker", ("local", 0)),
    ],
)
def test_choice_of_a_backend(
    monkeypatch: pytest.MonkeyPatch,
    lacking: list[probe.Missing],
    kind_lacks: str | None,
    choice: tuple[str, int],
) -> None:
    monkeypatch.setattr(probe, "missing", lambda: lacking)
    monkeypatch.setattr(kind, "missing", lambda: kind_lacks)
    backend, nodes, reasons = backends.choose()
    assert (backend, nodes) == choice
    assert bool(reasons) == (nodes == 0)


@pytest.mark.parametrize(
    ("wanted", "lacking", "kind_lacks", "choice"),
    [
        ("", [], None, "local"),
        ("auto", [probe.Missing("memory", "none")], None, "kind"),
        ("", [probe.Missing("memory", "none")], "no docker", "local"),
        ("kind", [], "no docker", "kind"),
    ],
)
def test_choice_for_tests(
    monkeypatch: pytest.MonkeyPatch,
    wanted: str,
    lacking: list[probe.Missing],
    kind_lacks: str | None,
    choice: str,
) -> None:
    monkeypatch.setenv("CLUSTER", wanted)
    monkeypatch.setattr(probe, "missing", lambda: lacking)
    monkeypatch.setattr(kind, "missing", lambda: kind_lacks)
    assert backends.of_tests() == choice


def test_tests_never_use_the_cluster_of_a_user(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CLUSTER", "current")
    with pytest.raises(ClusterError, match="local or kind"):
        backends.of_tests()


def test_missing_programs_are_reported_with_the_command_to_install_them(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(
        hostprograms, "_on_system", lambda program: None if program == "runc" else f"/bin/{program}"
    )

    def refuse(*_: object, **__: object) -> list[Path]:
        raise ClusterError("no package lists: connection refused")

    monkeypatch.setattr(debian, "fetch", refuse)
    with pytest.raises(ClusterError, match=r"(?s)connection refused.*apt-get install -y \S+ runc"):
        hostprograms.search_path()


def test_alternatives_of_a_dependency_are_not_all_taken() -> None:
    lines = ["p", "  Depends: liba", " |Depends: debconf", "  Depends: cdebconf", "  PreDepends: libb:any"]
    text = "\n".join([*lines, "  Depends: <virtual>"])
    assert debian._first_alternatives(text) == {"liba", "debconf", "libb"}


def test_only_open_nodes_of_a_users_cluster_are_used() -> None:
    def node(name: str, ready: str = "True", **spec: Any) -> dict[str, Any]:
        conditions = [{"type": "Ready", "status": ready}]
        return {"metadata": {"name": name}, "spec": spec, "status": {"conditions": conditions}}

    nodes = [
        node("b"),
        node("a", taints=[{"key": "k", "effect": "PreferNoSchedule"}]),
        node("control-plane", taints=[{"key": "k", "effect": "NoSchedule"}]),
        node("cordoned", unschedulable=True),
        node("down", "False"),
    ]
    assert current.open_nodes(nodes) == ["a", "b"]


def test_waiting_ignores_missing_objects() -> None:
    seen: list[dict[str, str]] = []

    def probe() -> str:
        seen.append({} if len(seen) < 2 else {"phase": "Running"})
        return seen[-1]["phase"]

    assert wait_for("the phase", probe, 5, 0) == "Running"
    with pytest.raises(ClusterError, match=r"timed out after 0 s: a pod \(IndexError"):
        wait_for("a pod", lambda: seen[99]["name"], 0)
