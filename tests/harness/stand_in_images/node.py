"""The stand-in for kind's node image.

It has four parts: Debian's packages, the files that kind's Go module has for its own image, the programs that
the local clusters run too, and `node_files`. Then `finish_node.sh` runs inside the result.
"""

import hashlib
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from pathlib import Path

from e2e import build, oci, paths, versions
from e2e.locking import exclusive
from harness.machines import debian
from harness.stand_in_images import kubeadm, system_images
from harness.stand_in_images.image import SLIM, Image

HERE = Path(__file__).parent
PACKAGES = (
    "ca-certificates,conntrack,curl,ethtool,iproute2,iptables,jq,kmod,mount,nftables,pigz,procps,runc,systemd"
)
INSTRUCTIONS = (
    "ENV container=docker",
    "STOPSIGNAL SIGRTMIN+3",  # shuts systemd down
    'ENTRYPOINT ["/usr/local/bin/entrypoint", "/usr/local/bin/start-systemd"]',
)


def image(minor: str) -> Image:
    """Return the image for a version of Kubernetes. It is made again when one of its parts changes."""
    with exclusive(paths.cache_dir() / "kind-node.lock", "another process is making the node image"):
        kubernetes = versions.kubernetes(minor)
        components = (kubernetes, *versions.for_nodes(minor), kubeadm.component(kubernetes))
        folders = build.ensure(*components, versions.TEST_PROGRAM)
        parts = [*folders, _packages(), system_images.proxy_file_system(), _kind_files()]
        archive = paths.cache_dir() / f"kind-node-{minor}-{_key(parts)}.tar"
        if not archive.exists():
            for outdated in archive.parent.glob(f"kind-node-{minor}-*.tar"):
                outdated.unlink()
            print(f"making {archive}", flush=True)
            _make(kubernetes, archive)
    return Image(archive, INSTRUCTIONS)


def _packages() -> Path:
    return debian.file_system("kind-packages", PACKAGES, (SLIM,))


def _kind_files() -> Path:
    return build.source_dir(versions.KIND, "sigs.k8s.io/kind") / "images/base/files"


def _key(parts: Iterable[Path]) -> str:
    """Hash the files of this package, and the paths of the parts, which have a version or hash in them."""
    digest = hashlib.sha256("\n".join(map(str, parts)).encode())
    for file in sorted(HERE.rglob("*")):
        if file.is_file() and "__pycache__" not in file.parts:
            digest.update(f"{file.relative_to(HERE)}\0".encode() + file.read_bytes())
    return digest.hexdigest()[:12]


def _make(kubernetes: versions.Component, archive: Path) -> None:
    with tempfile.TemporaryDirectory(prefix="partial-", dir=archive.parent) as scratch:
        root, partial = Path(scratch, "root"), Path(scratch, archive.name)
        debian.unpack(_packages(), root)
        _copy(_kind_files(), root)
        _copy(HERE / "node_files", root)
        _add_programs(kubernetes, root)
        # containerd starts with its default paths, so it must see neither files nor network of this machine.
        isolated = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", f"--root={root}"]
        script = (HERE / "finish_node.sh").read_text()
        subprocess.run([*isolated, "sh", "-c", script], env={"PATH": oci.PATH}, check=True, timeout=600)
        subprocess.run(["tar", "--create", "--numeric-owner", f"--file={partial}", "."], cwd=root, check=True)
        partial.replace(archive)


def _add_programs(kubernetes: versions.Component, root: Path) -> None:
    """Add the node's programs, and archives of the images that it starts, in `/images`."""
    programs = build.output_dir(kubernetes)
    installer = build.output_dir(kubeadm.component(kubernetes)) / "kubeadm"
    for program in (programs / "kubelet", programs / "kubectl", installer):
        shutil.copy(program, root / "usr/bin")
    _copy(build.output_dir(versions.CONTAINERD), root / "usr/local/bin")
    _copy(build.output_dir(versions.CNI), root / "opt/cni/bin")
    (root / "kind/version").write_text(f"v{kubernetes.version}")
    system_images.write(kubeadm.image_names(installer, kubernetes.version), programs, root / "images")


def _copy(source: Path, target: Path) -> None:
    """Copy a folder's files. Go modules keep no modes, so a file is executable if it is in a `bin`."""
    for file in source.rglob("*"):
        if file.is_file():
            copy = target / file.relative_to(source)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copyfile(file, copy)
            copy.chmod(0o755 if copy.parent.name == "bin" else 0o644)
