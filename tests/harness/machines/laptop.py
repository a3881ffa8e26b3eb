"""A laptop: Docker and an ordinary user, in namespaces of their own on this machine, as root.

What its user does costs this machine a folder and a control group. Its network is a user's as well
(slirp4netns): everything outside can be reached, nothing from outside. If Docker Hub does not answer, the
laptop gets the images of `harness.stand_in_images`.
"""

import os
import shutil
import socket
import subprocess
from pathlib import Path
from types import TracebackType
from typing import Self

from e2e import build, cgroups, kindprogram, paths, versions
from e2e.cluster import wait_for
from harness.machines import debian, image_python
from harness.stand_in_images import node, python
from harness.stand_in_images.image import Image

PROGRAMS = ("mmdebstrap", "slirp4netns", "unshare", "nsenter")
PACKAGES = (
    "ca-certificates,docker-buildx,docker-cli,docker.io,git,golang-go,iproute2,iptables,make,pipx,procps"
)
NODE_IMAGE = os.environ.get("LAPTOP_NODE_IMAGE", "")
"""A file of `docker save` that replaces kind's node image, or its stand-in."""
BASE_IMAGE = os.environ.get("LAPTOP_BASE_IMAGE", "")
"""The same for the base image of the Dockerfiles, under its name."""
MINOR = "1.37"
NODE_TAG = versions.KIND_IMAGES[MINOR].partition("@")[0]
"""The node image as the quick start names it."""
GROUP = f"dra-laptop-{os.getpid()}"
USER = "dev"
CUSTOMIZE = (
    f'chroot "$1" useradd --create-home --shell /bin/bash --groups docker {USER}',
    'rm -f "$1/etc/resolv.conf"; echo nameserver 10.0.2.3 > "$1/etc/resolv.conf"',  # slirp4netns' own
    debian.TRUST_AS_HERE,
)

# Process 1 of the laptop: makes the folder its root, and then reaps orphaned processes.
BOOT = """
hostname laptop
mount --bind "$1" "$1"
cd "$1"
mount -t proc proc proc
mount -t sysfs sysfs sys
mount --rbind /sys/fs/cgroup sys/fs/cgroup
mount --rbind /dev dev
mount -t tmpfs -o mode=755 run run
mount -t tmpfs -o mode=1777 tmp tmp
mkdir -p old && pivot_root . old
umount -l /old
mount --make-rshared /
ip link set lo up
touch /booted
while :; do sleep 3600 & wait; done
"""


def missing() -> str | None:
    """What keeps this machine from having a laptop on which kind runs."""
    if os.geteuid() != 0:
        return "only root can make one"
    if absent := [program for program in PROGRAMS if shutil.which(program) is None]:
        return f"no {', '.join(absent)}; type: apt-get install mmdebstrap slirp4netns"
    return None


def docker_hub_answers() -> bool:
    """Check whether the laptop can pull images. It uses no proxy, so neither does this check."""
    try:
        socket.create_connection(("registry-1.docker.io", 443), timeout=10).close()
    except OSError:
        return False
    return True


def _built_kind() -> Path:
    """Return the stand-in for the released kind, which is built from its Go module."""
    (folder,) = build.ensure(versions.KIND)
    return folder / "kind"


class Laptop:
    """Runs from entering the context to leaving it. ``root`` is its file system, seen from here."""

    def __init__(self, folder: Path) -> None:
        self.root = folder / "root"
        self._processes: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> Self:
        try:
            self._boot()
        except BaseException:
            self._halt()
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._halt()

    def run(
        self, command: str, user: str = USER, seconds: float = 1800, stderr: int = subprocess.STDOUT
    ) -> subprocess.CompletedProcess[str]:
        """A shell command of a user, in the home folder."""
        return subprocess.run(
            [*self._enter(), "su", "--login", user, "--command", command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=stderr,
            text=True,
            timeout=seconds,
        )

    def clone(self, repository: Path) -> None:
        """Give the user a clone of a repository, in the folder `clone`."""
        target = self.root / "home" / USER / "clone"
        subprocess.run(["git", "clone", "--quiet", f"file://{repository}", str(target)], check=True)
        self.run(f"chown --recursive {USER}: /home/{USER}/clone", user="root")

    def programs(self) -> str:
        """Put kind and kubectl into a folder that is not on the user's PATH, and return the folder."""
        folder = "opt/programs"
        (self.root / folder).mkdir(exist_ok=True)
        shutil.copy(_built_kind(), self.root / folder / "kind")
        copy = f"docker run --rm --entrypoint=cat {NODE_TAG} /usr/bin/kubectl >/{folder}/kubectl"
        self.run(f"{copy} && chmod 755 /{folder}/kubectl", user="root").check_returncode()
        return f"/{folder}"

    def _load(self, archive: str) -> str:
        """Load a file of `docker save`, and return the name of its image."""
        with Path(archive).open("rb") as file:
            load = [*self._enter(), "docker", "load", "--quiet"]
            return subprocess.check_output(load, stdin=file, text=True).split()[-1]

    def _import(self, image: Image, name: str) -> None:
        with image.file_system.open("rb") as file:
            subprocess.check_output([*self._enter(), *image.import_command(name)], stdin=file)

    def _provide_images(self) -> None:
        """Load the files that the variables name. Stand-ins replace other images that cannot be pulled."""
        offline = not docker_hub_answers()
        if BASE_IMAGE:
            self._load(BASE_IMAGE)
        elif offline:
            self._import(python.image(), python.NAME)
        if NODE_IMAGE:
            self.run(f"docker tag {self._load(NODE_IMAGE)} {NODE_TAG}").check_returncode()
        elif offline:
            self._import(node.image(MINOR), NODE_TAG)
        if NODE_IMAGE or offline:
            self._work_offline()

    def _work_offline(self) -> None:
        """Make the user's commands take the node image that Docker has, and need no download of kind."""
        home = self.root / "home" / USER
        with (home / ".profile").open("a") as profile:
            profile.write(f"export E2E_KIND_IMAGE={NODE_TAG}\n")
        cache = f".cache/{paths.PROJECT}/bin"
        self.run(f"mkdir -p {cache}").check_returncode()
        shutil.copy(_built_kind(), home / cache / kindprogram.cached().name)

    def _boot(self) -> None:
        packages, hooks = f"{PACKAGES},{image_python.PACKAGES}", (*CUSTOMIZE, image_python.hook())
        debian.unpack(debian.file_system("laptop", packages, hooks), self.root)
        flags = ["--mount", "--net", "--uts", "--ipc", "--pid", "--fork", "--kill-child"]
        self._start("unshare", *flags, "sh", "-euc", BOOT, "sh", str(self.root))
        wait_for("the laptop is up", (self.root / "booted").exists, 60)
        network = ("--configure", "--mtu=1500", "--disable-host-loopback", self._first(), "tap0")
        self._start("slirp4netns", *network)
        cgroups.create(GROUP)
        # By default all containers together weigh as much as one process outside.
        for pattern, weight in ((f"*/{GROUP}/cpu.shares", 16384), (f"{GROUP}/cpu.weight", 1600)):
            for file in cgroups.ROOT.glob(pattern):
                file.write_text(str(weight))
        options = f"--group=docker --exec-opt=native.cgroupdriver=cgroupfs --cgroup-parent={GROUP}"
        self._start(*self._enter(), "sh", "-c", f"exec dockerd {options} >/var/log/dockerd.log 2>&1")
        wait_for("docker answers", lambda: self.run("docker version", seconds=30).returncode == 0, 60)
        self._provide_images()

    def _halt(self) -> None:
        """The first process takes all others with it."""
        for process in reversed(self._processes):
            process.kill()
            process.wait()
        cgroups.destroy(GROUP)

    def _start(self, *command: str) -> None:
        self._processes.append(subprocess.Popen(command, stdin=subprocess.DEVNULL))

    def _first(self) -> str:
        """The laptop's first process, as numbered here."""
        pid = self._processes[0].pid
        return Path(f"/proc/{pid}/task/{pid}/children").read_text().strip()

    def _enter(self) -> list[str]:
        spaces = ("--mount", "--net", "--uts", "--ipc", "--pid", "--root", "--wd")
        return ["nsenter", f"--target={self._first()}", *spaces]
