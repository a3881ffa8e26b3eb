"""Builds examples/go-driver with the compiler flags of the cluster, and runs it from its manifests."""

import shutil
from collections.abc import Iterator
from pathlib import Path

from e2e import build, versions
from e2e.cluster import Cluster, wait_for
from e2e.oci import ImageConfig, Layer, write_archive

FOLDER = Path(__file__).parents[3] / "examples/go-driver"
MANIFESTS = FOLDER / "manifests"
DRIVER = "radio.example.com"
NAME = "radio-driver"
"""Of the program, its namespace, its DaemonSet and its ServiceAccount."""


def without_comparison(scratch: Path) -> Path:
    """Copy the sources, and let the copy accept every band."""
    file = shutil.copytree(FOLDER, scratch / "careless") / "prepare.go"
    before, after = file.read_text().split("current != band")
    file.write_text(f"{before}current != current{after}")
    return file.parent


def load(cluster: Cluster, sources: Path, scratch: Path) -> None:
    """Give the nodes an image like that of the Dockerfile. It replaces an earlier one."""
    files = ("go.sum", *sorted(path.name for path in sources.glob("*.go")))
    (built,) = build.ensure(versions.Component(NAME, sources, "1", sources=files))
    layer, image, archive = Layer(), f"localhost/{NAME}:1", scratch / f"{built.name}.tar"
    layer.file(NAME, (built / NAME).read_bytes(), 0o755)
    write_archive(archive, [image], [layer.content()], ImageConfig(versions.go_architecture(), [f"/{NAME}"]))
    cluster.load(archive)


def start(cluster: Cluster) -> None:
    """Apply the unchanged manifests, and wait for kubelets and operator."""
    cluster.kubectl("apply", "-k", str(MANIFESTS))
    wait_for("the driver is registered", lambda: all(_registrations(cluster)))
    cluster.kubectl("wait", "--for=condition=Ready", f"sad/{DRIVER}", "--timeout=2m", timeout=130)


def stop(cluster: Cluster) -> None:
    cluster.kubectl("delete", "daemonset", NAME, "--namespace", NAME, "--ignore-not-found")
    wait_for("the driver is unregistered", lambda: not any(_registrations(cluster)))


def remove(cluster: Cluster) -> None:
    cluster.kubectl("delete", "-k", str(MANIFESTS), "--ignore-not-found", "--wait=false")
    cluster.kubectl("delete", "resourceslices", f"--field-selector=spec.driver={DRIVER}")


def _registrations(cluster: Cluster) -> Iterator[bool]:
    for node in cluster.nodes():
        metrics = cluster.kubectl("get", "--raw", f"/api/v1/nodes/{node.name}/proxy/metrics")
        yield f'{DRIVER}-reg.sock",state="actual_state_of_world"' in metrics


def claim_files(cluster: Cluster) -> list[Path]:
    """The checkpoints and CDI files on all nodes."""
    return [
        path
        for node in cluster.nodes()
        for path in (*node.plugins.glob(f"{DRIVER}/*.claim*"), *node.cdi.glob(f"{DRIVER}*"))
    ]
