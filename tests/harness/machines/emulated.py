"""An emulated machine with Debian's own kernel and systemd: pure cgroup v2, whatever this machine has.

It is some fifteen times slower than this machine: enough to start a cluster, not to play on one.
"""

import shutil
import subprocess
from pathlib import Path

from e2e import build, paths, versions
from e2e.images import archives
from harness.machines import debian, image_python
from tools import bootstrap

PROGRAMS = ("mmdebstrap", "mke2fs", "qemu-system-x86_64")
PACKAGES = (
    "linux-image-cloud-amd64,initramfs-tools,systemd-sysv,udev,kmod,libstdc++6,iproute2,iptables,runc,procps"
)
# Its clock counts instructions, a billion a second: to all that waits in it, it is a slow machine and no
# outage, however busy this one is.
MACHINE = "-accel tcg -icount shift=0 -cpu max -m 6G -nodefaults -display none -no-reboot"
# systemd runs one command and then powers the machine off, however the command ends.
KERNEL = (
    'root=LABEL=root rw console=ttyS0 panic=-1 systemd.run="/bin/sh /run-this"'
    " systemd.run_success_action=poweroff systemd.run_failure_action=poweroff"
)
SCRIPT = """
exec >/dev/ttyS0 2>&1
export HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin PYTHONPATH=/clone/operator:/app
cd /clone
{command}
"""


def missing() -> str | None:
    """What keeps this machine from emulating another."""
    if absent := [program for program in PROGRAMS if shutil.which(program) is None]:
        return f"no {', '.join(absent)}; type: apt-get install mmdebstrap e2fsprogs qemu-system-x86"
    return None


def run(folder: Path, repository: Path, command: str, seconds: float) -> str:
    """Boot, run a shell command as root in a clone of the repository, power off; returns what the console
    showed. The binaries of clusters come along."""
    root = folder / "root"
    packages = f"{PACKAGES},{image_python.PACKAGES}"
    debian.unpack(debian.file_system("emulated", packages, [image_python.hook()]), root)
    subprocess.run(["git", "clone", "--quiet", f"file://{repository}", str(root / "clone")], check=True)
    # The machine has no network, so the packages of the cluster tool come along.
    requirements = bootstrap.export(*bootstrap.PARTS["cli"], "--extra=operator", project=repository)
    wheels = archives._wheels_layer(requirements, "x86_64")
    subprocess.run(["tar", "--extract", "--file=-"], input=wheels, cwd=root, check=True)
    archives.test_archive()
    parts = (versions.kubernetes(versions.DEFAULT_MINOR), *versions.for_nodes())
    for binaries in set(build.ensure(*parts, versions.TEST_PROGRAM)):
        cache = root / "root" / ".cache" / paths.PROJECT / "bin"
        shutil.copytree(binaries, cache / binaries.name)
    (root / "run-this").write_text(SCRIPT.format(command=command))
    disk, console = folder / "disk", folder / "console"
    subprocess.run(["mke2fs", "-q", "-t", "ext4", "-L", "root", "-d", str(root), str(disk), "6G"], check=True)
    (kernel,), (modules,) = (root.glob(f"boot/{name}-*") for name in ("vmlinuz", "initrd.img"))
    command_line = ["qemu-system-x86_64", *MACHINE.split(), "-kernel", str(kernel), "-initrd", str(modules)]
    command_line += ["-append", KERNEL, "-serial", f"file:{console}"]
    command_line += ["-drive", f"file={disk},if=virtio,format=raw,cache=unsafe"]
    subprocess.run(command_line, check=True, timeout=seconds)
    return console.read_text(errors="replace")
