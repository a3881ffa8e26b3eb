"""The kind backend without Docker: its configuration, and where `kind` and `kubectl` come from."""

import functools
import hashlib
import http.server
import json
import platform
import stat
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from e2e import downloads, kind, kindprogram, versions
from e2e.errors import ClusterError
from e2e.options import Options

PROGRAM = b"#!/bin/sh\necho 0.33.0\n" + b"#" * 200_000


def test_gates_are_only_needed_on_1_36() -> None:
    assert kind.configuration(Options(kubernetes="1.37"))["featureGates"] == {}
    older = kind.configuration(Options(kubernetes="1.36", feature_gates="DRADeviceTaintRules=false,A=true"))
    assert older["featureGates"] == {"DRADeviceTaintRules": False, "A": True}
    assert older["runtimeConfig"] == {"resource.k8s.io/v1beta2": "true"}
    # kind's own flags for the scheduler are replaced, gates among them.
    patch, *_ = map(json.loads, older["kubeadmConfigPatches"])
    gates = {"name": "feature-gates", "value": "DRADeviceTaintRules=false,A=true"}
    assert gates in patch["scheduler"]["extraArgs"]


def test_node_images_are_named_by_digest(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("E2E_KIND_IMAGE", raising=False)
    for minor in ("1.36", "1.37"):
        assert kind.node_image(minor).startswith(f"kindest/node:v{minor}.")
        assert "@sha256:" in kind.node_image(minor)
    with pytest.raises(ClusterError, match=r"no node image of Kubernetes 1\.38.*E2E_KIND_IMAGE"):
        kind.node_image("1.38")
    monkeypatch.setenv("E2E_KIND_IMAGE", "node:mine")
    assert kind.node_image("1.37") == "node:mine"


def test_every_node_waits_for_a_slow_api_server() -> None:
    patches = map(json.loads, kind.configuration(Options())["kubeadmConfigPatches"])
    waits = {patch["kind"]: patch.get("timeouts") for patch in patches}
    assert waits["InitConfiguration"] == waits["JoinConfiguration"] == {"kubernetesAPICall": "5m0s"}


@pytest.mark.parametrize(("nodes", "registration"), [(1, {}), (2, {"taints": []})])
def test_the_taint_of_a_single_node_is_left_to_kind(nodes, registration) -> None:
    _, first, _ = map(json.loads, kind.configuration(Options(nodes=nodes))["kubeadmConfigPatches"])
    assert first["nodeRegistration"] == registration


@pytest.fixture
def server(tmp_path: Path) -> Iterator[str]:
    """A file server with the program."""
    folder = tmp_path / "served"
    folder.mkdir()
    (folder / "kind").write_bytes(PROGRAM)
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=str(folder))
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as running:
        thread = threading.Thread(target=running.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{running.server_port}"
        running.shutdown()
        thread.join()


def test_download_is_checked_and_kept(
    server: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    target = tmp_path / "bin" / "kind"
    with pytest.raises(ClusterError, match=r"has the SHA-256 .* instead of 00"):
        downloads.download(f"{server}/kind", "00", target)
    assert not target.exists()
    digest = hashlib.sha256(PROGRAM).hexdigest()
    downloads.download(f"{server}/kind", digest, target)
    assert target.read_bytes() == PROGRAM
    assert target.stat().st_mode & stat.S_IXUSR
    assert "downloading kind, 0.2 MB" in capsys.readouterr().out
    downloads.download("http://127.0.0.1:1/gone", digest, target)


def test_failed_download_names_the_address(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    with pytest.raises(ClusterError, match=r"cannot download http://127\.0\.0\.1:1/kind: .*refused"):
        downloads.download("http://127.0.0.1:1/kind", "00", tmp_path / "kind")


@pytest.fixture
def pretend(tmp_path, monkeypatch):
    """Pretend to be another machine, with nothing on PATH. Returns the list of downloads."""
    downloads = []

    def download(url, sha256, target):
        downloads.append((url, sha256))
        return target

    def be(system, machine):
        monkeypatch.setattr(platform, "system", lambda: system)
        monkeypatch.setattr(platform, "machine", lambda: machine)
        return downloads

    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(kindprogram, "download", download)
    return be


@pytest.mark.parametrize(
    ("system", "machine", "host"),
    [
        ("Darwin", "arm64", ("darwin", "arm64")),
        ("Darwin", "x86_64", ("darwin", "amd64")),
        ("Linux", "aarch64", ("linux", "arm64")),
        ("Linux", "x86_64", ("linux", "amd64")),
    ],
)
def test_programs_are_fetched_for_the_host(pretend, system, machine, host):
    downloads = pretend(system, machine)
    kept = kindprogram.find(), kindprogram.find_kubectl()
    assert downloads == [
        (f"{kindprogram.RELEASE}/kind-{'-'.join(host)}", versions.KIND_BINARIES[host]),
        (f"{kindprogram.KUBECTL_RELEASE}/{'/'.join(host)}/kubectl", versions.KUBECTL_BINARIES[host]),
    ]
    assert all(path.name.endswith("-".join(host)) for path in kept)


def test_a_host_without_downloads_is_told_which_hosts_have_them(pretend):
    pretend("FreeBSD", "amd64")
    with pytest.raises(ClusterError, match=r"kind for freebsd/amd64: use Linux or macOS"):
        kindprogram.find()
    with pytest.raises(ClusterError, match=r"kubectl for freebsd/amd64: use Linux or macOS"):
        kindprogram.find_kubectl()


@pytest.mark.parametrize(
    ("system", "machine", "copied"),
    [("Linux", "aarch64", True), ("Linux", "x86_64", False), ("Darwin", "arm64", False)],
)
def test_kubectl_comes_from_the_node_only_if_the_host_can_run_it(pretend, tmp_path, system, machine, copied):
    pretend(system, machine)
    docker = tmp_path / "docker"  # with a node on arm64
    docker.write_text('#!/bin/sh\ncase "$1 $3" in "exec sh") echo aarch64;; "exec cat") echo copied;; esac\n')
    docker.chmod(0o755)
    target = tmp_path / "bin" / "kubectl"
    for _ in range(2):
        kind.provide_kubectl("node", target)
    if copied:
        assert target.read_text() == "copied\n"
        assert target.stat().st_mode & 0o111
    else:
        assert target.readlink() == kindprogram.cached("kubectl", versions.KUBECTL)
