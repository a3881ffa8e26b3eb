"""Debian packages without installing them: names resolved, archives fetched, nothing on the host changed.

`apt-get download` and `dpkg-deb` need no privileges. Programs for the host come from its own mirrors.
Its package lists are tried first, but may be missing or outdated. Images have the same release of Debian on
every host. Lists of our own are fetched into a temporary folder.
"""

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from e2e.errors import ClusterError

OS_RELEASE = Path("/etc/os-release")
#: The release of Debian in the images, which is also that of the Dockerfiles.
IMAGE_RELEASE = "trixie"
KEYRING = Path("/usr/share/keyrings/debian-archive-keyring.gpg")
IMAGE_SOURCES = f"""\
deb [signed-by={KEYRING}] http://deb.debian.org/debian {IMAGE_RELEASE} main
deb [signed-by={KEYRING}] http://deb.debian.org/debian {IMAGE_RELEASE}-updates main
deb [signed-by={KEYRING}] http://deb.debian.org/debian-security {IMAGE_RELEASE}-security main
"""


@dataclass(frozen=True, slots=True)
class Apt:
    """apt with the options that make it work for us."""

    options: tuple[str, ...]

    def run(
        self, program: str, *arguments: str, folder: Path = Path("/")
    ) -> subprocess.CompletedProcess[str]:
        environment = {**os.environ, "LC_ALL": "C", "DEBIAN_FRONTEND": "noninteractive"}
        command = [program, *self.options, *arguments]
        try:
            return subprocess.run(
                command, cwd=folder, env=environment, capture_output=True, text=True, timeout=600, check=False
            )
        except subprocess.TimeoutExpired as error:
            raise ClusterError(f"{program} {arguments[0]}: no end after {error.timeout:g} s") from None

    def knows(self, packages: Sequence[str]) -> bool:
        """Whether every package has a version to download."""
        run = self.run("apt-cache", "show", "--no-all-versions", *packages)
        return run.returncode == 0 and run.stdout.count("\nFilename:") >= len(packages)

    def closure(self, packages: Sequence[str], without: Collection[str] = ()) -> list[str]:
        """The packages and all they depend on (the first of alternatives), but for those of `without`."""
        flags = ["recommends", "suggests", "conflicts", "breaks", "replaces", "enhances"]
        found: set[str] = set()
        wanted = [package for package in packages if package not in without]
        while wanted:
            found.update(wanted)
            run = self.run("apt-cache", "depends", *(f"--no-{flag}" for flag in flags), *wanted)
            if run.returncode:
                raise ClusterError(f"apt-cache depends {' '.join(wanted)}: {run.stderr.strip()}")
            named = _first_alternatives(run.stdout)
            wanted = sorted(named - found - set(without))
        return sorted(found)

    def download(self, packages: Sequence[str], folder: Path) -> list[Path]:
        """Fetch the packages' archives into `folder`."""
        listed = self.run("apt-get", "download", "--print-uris", *packages, folder=folder).stdout
        size = sum(int(line.split()[2]) for line in listed.splitlines() if line.startswith("'"))
        print(f"downloading {len(packages)} Debian packages, {size / 1e6:.1f} MB", flush=True)
        run = self.run("apt-get", "download", "--quiet", *packages, folder=folder)
        archives = sorted(folder.glob("*.deb"))
        if run.returncode or len(archives) < len(packages):
            raise ClusterError(f"apt-get download failed: {run.stderr.strip()}")
        return archives


def fetch(
    packages: Sequence[str], folder: Path, choose: Callable[[Apt], Sequence[str]] | None = None
) -> list[Path]:
    """Download packages for this host into an empty folder.

    `choose` returns what to download in their place, such as their closure. It is asked again for each set of
    lists, because a new version can have other dependencies.
    """
    problems: list[str] = []
    with tempfile.TemporaryDirectory() as private:
        for apt, complaints in _with_lists(Path(private)):
            try:
                if not apt.knows(packages):
                    raise ClusterError("the package lists lack some of them")
                return apt.download(choose(apt) if choose else packages, folder)
            except ClusterError as error:
                problems += filter(None, [complaints, str(error)])
            for archive in folder.glob("*.deb*"):
                archive.unlink()
    wanted = " ".join(packages)
    raise ClusterError(
        "\n".join([f"cannot download {wanted}, not even with new package lists:", *dict.fromkeys(problems)])
        + "\nCheck the mirrors in /etc/apt and your proxy: apt-get update has to work"
    )


def for_images(architecture: str, folder: Path) -> Apt:
    """Return an apt with the current packages of the images' release. It keeps its lists in `folder`."""
    options = _options()
    if not KEYRING.exists():
        raise ClusterError("this host lacks Debian's keys. Run: apt-get install debian-archive-keyring")
    sources = folder / "sources.list"
    sources.write_text(IMAGE_SOURCES)
    options += [f"-oDir::Etc::sourcelist={sources}", f"-oAPT::Architecture={architecture}"]
    options += [f"-oAPT::Architectures={architecture}", "-oAPT::Default-Release="]
    # The host's sources and pins are those of another release.
    options += [
        f"-oDir::Etc::{name}={os.devnull}" for name in ("sourceparts", "preferences", "preferencesparts")
    ]
    # Without the list of security updates, an image would silently get packages with known faults.
    options += ["-oAPT::Update::Error-Mode=any"]
    apt, update = _updated(folder / "apt", options, f"Debian {IMAGE_RELEASE}")
    if update.returncode:
        raise ClusterError(f"apt-get update failed. Does apt reach deb.debian.org?\n{update.stderr.strip()}")
    return apt


def _options() -> list[str]:
    if shutil.which("apt-get") is None or shutil.which("dpkg-deb") is None:
        raise ClusterError("this host has no apt-get and dpkg-deb")
    # As root apt would change to a user that cannot write into our folders.
    return ["-oAPT::Sandbox::User=root"] if os.geteuid() == 0 else []


def _with_lists(folder: Path) -> Iterator[tuple[Apt, str]]:
    """Yield an apt for each source of package lists, cheapest first, with the errors of fetching them."""
    options = _options()
    yield Apt(tuple(options)), ""
    apt, update = _updated(folder, options, "this host's mirrors")
    yield apt, update.stderr.strip()


def _updated(
    folder: Path, options: Sequence[str], source: str
) -> tuple[Apt, subprocess.CompletedProcess[str]]:
    """Fetch package lists into a new folder. A source that fails does not spoil the others."""
    for part in ("lists/partial", "cache/archives/partial"):
        (folder / part).mkdir(parents=True)
    # apt prefers an installed version to an older one, also if no mirror has it.
    (folder / "status").touch()
    places = {"State::lists": "lists", "State::status": "status", "Cache": "cache"}
    private = [f"-oDir::{name}={folder / place}" for name, place in places.items()]
    apt = Apt((*options, *private, "-oDebug::NoLocking=1", "-oAcquire::Languages=none"))
    print(f"fetching package lists from {source}", flush=True)
    return apt, apt.run("apt-get", "update", "--quiet", folder=folder)


def release() -> str:
    """The distribution and its version, such as "debian-12"; part of cache keys, since binaries fit one
    C library.
    """
    values = _os_release()
    return f"{values.get('ID', 'unknown')}-{values.get('VERSION_ID', '')}".rstrip("-")


def _os_release() -> dict[str, str]:
    try:
        return dict(re.findall(r'^(\w+)="?([\w.-]+)"?$', OS_RELEASE.read_text(), re.MULTILINE))
    except OSError:
        return {}


def _first_alternatives(output: str) -> set[str]:
    """Real packages of apt-cache's answer. After `|Depends:` comes an alternative."""
    found = set()
    alternative = False
    for line in output.splitlines():
        match = re.fullmatch(r" ([ |])(?:Pre)?Depends: (\S+)", line)
        if match:
            if not alternative and not match[2].startswith("<"):
                found.add(match[2].removesuffix(":any"))
            alternative = match[1] == "|"
    return found
