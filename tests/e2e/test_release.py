"""A release, pushed to a registry of its own: chart and manifests are installed from there by digest, and the
command line from its files."""

import hashlib
import json
import os
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from harness.machines import conda

from e2e import build, helm, node, product, versions
from e2e.cluster import Cluster, wait_for
from e2e.fixtures import CRDS
from tools import bootstrap, release

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes, pytest.mark.long]

VERSION = "9.8.7"
DEPLOYMENTS = ("sharing-affinity-operator", "sharing-affinity-webhook")


@pytest.fixture(scope="module")
def registry(two_nodes: Cluster) -> Iterator[str]:
    """A registry in the cluster's network, from which its nodes pull without TLS."""
    address = str(urlsplit(two_nodes.url).hostname)
    host = f"{address}:5000"
    for one in two_nodes.nodes():
        hosts = node.folder(two_nodes.folder, one.name) / "registries" / host / "hosts.toml"
        hosts.parent.mkdir(parents=True, exist_ok=True)
        hosts.write_text(f'server = "http://{host}"\n')
    crane = str(build.ensure(versions.RELEASE)[0] / "crane")
    log = two_nodes.folder / "registry.log"
    process = two_nodes.enter([crane, "registry", "serve", f"--address={host}"], log=log)
    try:
        wait_for("the registry", lambda: socket.create_connection((address, 5000), 5)).close()
        yield f"{host}/example/affinity"
    finally:
        process.kill()
        process.wait(10)


@pytest.fixture(scope="module")
def files(registry: str, tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("release")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", f"{os.environ['PATH']}:{conda.program('syft', 'syft', '1.44.0').parent}")
        release.write(VERSION, registry, folder)
    release.push(VERSION, registry, folder)
    return folder


def run(*command: str, **environment: str) -> str:
    done = subprocess.run(
        command, capture_output=True, text=True, timeout=300, env={**os.environ, **environment}
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def runs_from(cluster: Cluster, registry: str) -> None:
    """Operator and webhook become ready with the image that the registry has."""
    crane = str(build.output_dir(versions.RELEASE) / "crane")
    digest = run(crane, "digest", f"{registry}/operator:{VERSION}").strip()
    for name in DEPLOYMENTS:
        where = ("--namespace", product.NAMESPACE)
        cluster.kubectl("rollout", "status", f"deployment/{name}", *where, "--timeout=300s", timeout=310)
        image = "jsonpath={.spec.template.spec.containers[0].image}"
        found = cluster.kubectl("get", "deployment", name, *where, "--output", image)
        assert found == f"{registry}/operator:{VERSION}@{digest}"


def test_install_from_a_registry(two_nodes: Cluster, registry: str, files: Path) -> None:
    # Other tests of the session may have left parts of it.
    two_nodes.kubectl("delete", "-f", str(files / "install.yaml"), "--ignore-not-found", timeout=120)
    where = ("--namespace", product.NAMESPACE, "--kubeconfig", str(two_nodes.kubeconfig))
    package = (f"oci://{registry}/charts/sharing-affinity", "--version", VERSION, "--plain-http")
    run(str(helm.program()), "install", "sharing-affinity", *package, *where, "--create-namespace")
    runs_from(two_nodes, registry)
    run(str(helm.program()), "uninstall", "sharing-affinity", *where, "--wait")

    two_nodes.kubectl("apply", "--server-side", "-f", str(files / "install.yaml"))
    runs_from(two_nodes, registry)
    two_nodes.kubectl("delete", "-f", str(files / "install.yaml"), timeout=120)
    two_nodes.apply(*sorted(CRDS.glob("sharingaffinity.dev_*.yaml")))


def test_the_wheel_has_all_that_the_command_line_needs(
    two_nodes: Cluster, files: Path, tmp_path: Path
) -> None:
    (wheel,) = files.glob("*.whl")
    run(*bootstrap.pip(), "install", "--quiet", "--target", str(tmp_path), str(wheel))
    # Not this environment's Python, which has all packages.
    program = (sys._base_executable, "-s", "-m", "sharing_affinity")
    assert run(*program, "--version", PYTHONPATH=str(tmp_path)) == f"sharing-affinity {VERSION}\n"
    checked = run(*program, "preflight", "--kubeconfig", str(two_nodes.kubeconfig), PYTHONPATH=str(tmp_path))
    assert "you may create all that is installed" in checked


@pytest.mark.parametrize("image", ["operator-amd64", "operator-arm64", "driver-amd64", "driver-arm64"])
def test_an_sbom_lists_both_kinds_of_packages_and_has_a_checksum(files, image):
    sbom = (files / f"{image}.spdx.json").read_bytes()
    packages = json.loads(sbom)["packages"]
    urls = [one["referenceLocator"] for package in packages for one in package.get("externalRefs", ())]
    assert any(url.startswith("pkg:pypi/structlog@") for url in urls)
    assert any(
        url.startswith("pkg:deb/") and "/libc6@" in url and f"arch={image[-5:]}" in url for url in urls
    )
    assert f"{hashlib.sha256(sbom).hexdigest()}  {image}.spdx.json" in (files / "SHA256SUMS").read_text()


def test_krew_installs_the_plugin(files: Path, tmp_path: Path) -> None:
    krew = str(build.output_dir(versions.RELEASE) / "krew")
    sources = (f"--manifest={files / 'krew.yaml'}", f"--archive={files / release.PLUGIN}.tar.gz")
    run(krew, "install", *sources, KREW_ROOT=str(tmp_path))
    assert os.access(tmp_path / "bin" / release.PLUGIN, os.X_OK)
