"""The images inside the node: control plane, kube-proxy and pause, with programs built from source."""

from collections.abc import Iterable
from pathlib import Path

from e2e import versions
from e2e.images import archives
from e2e.oci import ImageConfig, Layer, write_archive
from harness.machines import debian
from harness.stand_in_images.image import SLIM

#: The examples run this image, and kind's containerd uses it for sandboxes. kubeadm names another tag.
PAUSE = "registry.k8s.io/pause:3.10"
#: Quick start and tests resolve no names in pods. The pods of CoreDNS keep waiting for their image.
LEFT_OUT = ("coredns",)
PROXY_PACKAGES = "iptables,kmod"
PROXY_HOOKS = (
    *(
        f'chroot "$1" update-alternatives --set {name} /usr/sbin/{name}-legacy'
        for name in ("iptables", "ip6tables")
    ),
    SLIM,
)


def write(names: Iterable[str], programs: Path, folder: Path) -> None:
    """Write the images that kubeadm names as archives into a new folder. `programs` has their programs."""
    folder.mkdir()
    for number, name in enumerate(dict.fromkeys([PAUSE, *names])):
        program = name.rpartition("/")[2].partition(":")[0]
        if program in LEFT_OUT:
            continue
        source = archives.test_program() if program == "pause" else programs / program
        path = "pause" if program == "pause" else f"usr/local/bin/{program}"
        layer = Layer()
        layer.file(path, source.read_bytes(), 0o755)
        layer.folder("tmp", 0o1777)
        below = [proxy_file_system().read_bytes()] if program == "kube-proxy" else []
        config = ImageConfig(versions.go_architecture(), [f"/{path}"])
        write_archive(folder / f"{number}.tar", [name], [*below, layer.content()], config)


def proxy_file_system() -> Path:
    """Return the archive with the programs that kube-proxy calls."""
    return debian.file_system("kube-proxy", PROXY_PACKAGES, PROXY_HOOKS)
