"""The components to build, and their versions.

`e2e/go/<module>/go.mod` and `go.sum` pin the modules. The numbers here are those that the binaries report
(`-ldflags -X`).
"""

import os
import platform
import re
from dataclasses import dataclass, replace
from pathlib import Path

from e2e.errors import ClusterError

GO_MODULES = Path(__file__).parent / "go"
#: Clusters and tests use this version unless they name one.
DEFAULT_MINOR = os.environ.get("E2E_KUBERNETES") or "1.37"
#: The newest version is a second build of Kubernetes, so only long tests use it.
OLDEST_MINOR, NEWEST_MINOR = "1.36", "1.38"
ARCHITECTURES = {"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64"}


@dataclass(frozen=True, slots=True)
class Component:
    """A Go module whose `tool` lines become one folder of static binaries.

    `rename` maps a package's last path element to a better file name; `stamps` are linker `-X` definitions;
    `sources` are files of a module that is ours, whose own main package is built instead of tools; `tags`
    are build constraints. `programs` selects tools by file name; components that differ only in that share a
    folder. `moved` maps import paths in `sources` to the paths that this module's dependencies have.
    With `cgo`, the build needs a C compiler, and the binaries are not static.
    """

    name: str
    module: Path
    version: str
    stamps: tuple[tuple[str, str], ...] = ()
    rename: tuple[tuple[str, str], ...] = ()
    sources: tuple[str, ...] = ()
    tags: tuple[str, ...] = ()
    programs: tuple[str, ...] = ()
    moved: tuple[tuple[str, str], ...] = ()
    cgo: bool = False


def _kubernetes(version: str) -> Component:
    major, minor, _ = version.split(".", 2)
    stamps = [
        (f"{package}.{field}", value)
        for package in ("k8s.io/component-base/version", "k8s.io/client-go/pkg/version")
        for field, value in (
            ("gitVersion", f"v{version}"),
            ("gitMajor", major),
            ("gitMinor", minor),
            ("gitTreeState", "clean"),
        )
    ]
    # etcd's main package is go.etcd.io/etcd/server/v3; `go build` names it "server" or "v3" depending on
    # its release.
    renamed = (("server", "etcd"), ("v3", "etcd"))
    module = GO_MODULES / f"k8s-{major}.{minor}"
    programs = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl")
    return Component(
        f"kubernetes-{major}.{minor}", module, version, tuple(stamps), renamed, programs=programs
    )


KUBERNETES = {
    "1.37": _kubernetes("1.37.4"),
    "1.36": _kubernetes("1.36.8"),
    "1.38": _kubernetes("1.38.0"),
}
# Only real nodes need these. test-driver is upstream's DRA driver for tests.
NODE_PROGRAMS = {
    "1.37": replace(KUBERNETES["1.37"], programs=("kubelet", "kube-proxy", "test-driver")),
    "1.36": replace(KUBERNETES["1.36"], programs=("kubelet", "kube-proxy")),
    "1.38": replace(KUBERNETES["1.38"], programs=("kubelet", "kube-proxy", "test-driver")),
}
CONTAINERD = Component(
    "containerd",
    GO_MODULES / "containerd",
    "2.4.4",
    stamps=(("github.com/containerd/containerd/v2/version.Version", "2.4.4"),),
    tags=("no_btrfs", "no_devmapper", "no_rdt", "no_tracing", "no_zfs"),
)
CNI = Component("cni", GO_MODULES / "cni", "1.10.0")
# etcdctl and etcdutl, for tests that restore a backup.
ETCD_TOOLS = Component("etcd-tools", GO_MODULES / "etcd-tools", "3.7.0")
HELM = Component("helm", GO_MODULES / "helm", "4.3.3")
# Server and promtool, without service discovery, which is most of Prometheus: tests name their targets.
PROMETHEUS = Component("prometheus", GO_MODULES / "prometheus", "0.313.1", tags=("remove_all_sd",))
# What a release is pushed with, and the registry and plugin manager that its test installs from.
RELEASE = Component("release", GO_MODULES / "release", "0.22.1")
TOOLS = (HELM, PROMETHEUS, RELEASE)
# Karpenter with its kwok provider, which makes Node objects instead of machines. Only long tests need it.
KARPENTER = Component("karpenter", GO_MODULES / "karpenter", "1.14.1", rename=(("kwok", "karpenter"),))
# A DRA driver for network interfaces. Start it only through `harness.dranet`, which keeps it off cloud APIs.
DRANET = Component("dranet", GO_MODULES / "dranet", "1.6.0")
# Only long tests need Kueue. It does not compile with the libraries of 1.37, so it has those of 1.36.
# The tag leaves out the code of kube-scheduler, which only a feature that is off by default uses.
KUEUE = Component("kueue", GO_MODULES / "kueue", "0.19.0", tags=("exclude_scheduler_library",))
# Only long tests need Argo Rollouts. It has the libraries of 1.36, so that it shares Go's cache with them.
ARGO_ROLLOUTS = Component("argo-rollouts", GO_MODULES / "argo-rollouts", "1.10.0")
# A program of ours around Flux's library for applying and pruning, for a long test.
FLUX = Component("flux", GO_MODULES / "flux", "0.88.0", rename=(("localflux", "flux"),), sources=("main.go",))
# Two released drivers that share devices, for long tests. Start them only through `harness.released_drivers`.
NVIDIA_DRIVER = Component("nvidia", GO_MODULES / "nvidia", "0.5.0", cgo=True)
# It does not compile with the libraries of 1.37, so it has those of 1.36.
CPU_DRIVER = Component("dra-driver-cpu", GO_MODULES / "dra-driver-cpu", "0.2.0")
KIND = Component("kind", GO_MODULES / "kind", "0.33.0")
# The release's binaries and their SHA-256; its node images. The release has no image of the patch versions
# above, and none of 1.38.
KIND_BINARIES = {
    ("linux", "amd64"): "aee6151561422756b764a4ae28e7f44cda5af5a9eead3cc9985112b1de8d8e0d",
    ("linux", "arm64"): "20022bee6cfcd5086cb7234d218e3454e6090022f2a8f55d1fa7fcf42c3867a2",
    ("darwin", "amd64"): "5a99f26f57246dc9319dd294803313197a0f34d33c525b3ea8b655db5916ece0",
    ("darwin", "arm64"): "0c8c7dbe5e23594a198b786c4bc13dacc101fa6196b0cb0b23a1ca44e61f4b4f",
}
KIND_IMAGES = {
    "1.37": "kindest/node:v1.37.0@sha256:a1ed56cfb0e7b93589bdf97c8cd566405a265939e3620fc4f5de89adff580ae5",
    "1.36": "kindest/node:v1.36.4@sha256:099e049362a1526b2db71494e1947aae99bd16290d7c895f2b7ea312e3cbfaed",
}
# For hosts that cannot run the kubectl of a kind node. It serves the minor versions before and after it too.
KUBECTL = "1.37.0"
KUBECTL_BINARIES = {
    ("linux", "amd64"): "6129359f4e1f3848a5572ccb0b26cf28b8ca08cef38c95a765b2f64a2c961a2f",
    ("linux", "arm64"): "922df28df248cc00a9e025f947704f1d1482de64ece54cfe57e61f19eaf1eef3",
    ("darwin", "amd64"): "d5276c0f4fde77fc446070290f345944a7f1fda153df6b960e5fde93b7a9bccd",
    ("darwin", "arm64"): "583beedaebe422e71d3f1a96acef8b1fef86ea2f09a45ad01aa6c9ce287c1380",
}
TEST_PROGRAM = Component("test-program", Path(__file__).parent / "images" / "test", "1", sources=("main.go",))


def kubernetes(minor: str) -> Component:
    """The control plane and kubectl of a minor version, such as "1.37"."""
    try:
        return KUBERNETES[minor]
    except KeyError:
        known = ", ".join(KUBERNETES)
        raise ClusterError(f"Kubernetes {minor}: this tool builds {known}") from None


def for_nodes(minor: str = DEFAULT_MINOR) -> tuple[Component, ...]:
    """What real nodes need in addition to the control plane."""
    return (NODE_PROGRAMS[minor], CONTAINERD, CNI)


def go_architecture() -> str:
    """This machine's architecture as Go and container images name it."""
    machine = platform.machine()
    if machine not in ARCHITECTURES:
        raise ClusterError(f"no local cluster on a {machine} machine: use --backend kind or current")
    return ARCHITECTURES[machine]


def host() -> tuple[str, str]:
    """This machine's system and architecture as Go names them, such as ("darwin", "arm64")."""
    machine = platform.machine().lower()
    return platform.system().lower(), ARCHITECTURES.get(machine, machine)


def go_needed(module: Path) -> tuple[int, ...]:
    """The `go` line of a module, which is the minimum version of its toolchain."""
    line = re.search(r"^go (\d+)\.(\d+)(?:\.(\d+))?$", (module / "go.mod").read_text(), re.MULTILINE)
    if line is None:
        raise ClusterError(f"{module / 'go.mod'} names no version of Go")
    return tuple(int(part or 0) for part in line.groups())
