"""Stand-ins for Debian's mirrors: small apt repositories, and a host that uses them."""

import hashlib
import io
import shutil
import subprocess
import tarfile
from pathlib import Path

ARCHITECTURES = ("amd64", "arm64")


def _tar(files):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(f"./{name}")
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def _deb(control, files):
    members = {
        "debian-binary": b"2.0\n",
        "control.tar": _tar({"control": control.encode()}),
        "data.tar": _tar(files),
    }
    return b"!<arch>\n" + b"".join(
        f"{name:16}{0:<12}{0:<6}{0:<6}{644:<8}{len(content):<10}`\n".encode() + content
        for name, content in members.items()
    )


def publish(mirror: Path, packages, architectures, suites=("stable",)):
    """Replace all that a mirror has. `packages` maps a name to its version, dependencies and files.

    The Release files name both architectures, whichever the mirror has.
    """
    shutil.rmtree(mirror, ignore_errors=True)
    (mirror / "pool").mkdir(parents=True)
    lists = dict.fromkeys(ARCHITECTURES, "")
    for architecture in ARCHITECTURES:
        for name, (version, depends, files) in packages.items():
            control = f"Package: {name}\nVersion: {version}\nArchitecture: {architecture}\n"
            control += f"Depends: {depends}\n" if depends else ""
            content, path = _deb(control, files), f"pool/{name}_{version}_{architecture}.deb"
            lists[architecture] += f"{control}Filename: {path}\nSize: {len(content)}\n"
            lists[architecture] += f"SHA256: {hashlib.sha256(content).hexdigest()}\n\n"
            if architecture in architectures:
                (mirror / path).write_bytes(content)
    for suite in suites:
        release = f"Suite: {suite}\nDate: Thu, 01 Jan 2015 00:00:00 UTC\nComponents: main\n"
        release += f"Architectures: {' '.join(ARCHITECTURES)}\nSHA256:\n"
        for architecture, text in lists.items():
            index = f"main/binary-{architecture}/Packages"
            release += f" {hashlib.sha256(text.encode()).hexdigest()} {len(text)} {index}\n"
            (mirror / "dists" / suite / index).parent.mkdir(parents=True)
            if architecture in architectures:
                (mirror / "dists" / suite / index).write_text(text)
        (mirror / "dists" / suite / "Release").write_text(release)


class Host:
    """The settings and the state of apt on an amd64 machine. `APT_CONFIG` has to name `config`."""

    def __init__(self, folder: Path):
        self.mirror, self.config = folder / "mirror", folder / "apt.conf"
        self.sources, self.status = folder / "etc/sources.list", folder / "state/status"
        self.lists = folder / "state/lists"
        for name in (
            "etc/apt.conf.d",
            "etc/preferences.d",
            "etc/sources.list.d",
            "state/lists/partial",
            "cache",
        ):
            (folder / name).mkdir(parents=True)
        self.status.touch()
        # The method copy, unlike file, keeps lists of its own, which can become outdated.
        self.sources.write_text(f"deb [trusted=yes] copy:{self.mirror} stable main\n")
        settings = {
            "Dir::Etc": folder / "etc",
            "Dir::State": folder / "state",
            "Dir::State::status": self.status,
            "Dir::Cache": folder / "cache",
            "APT::Architecture": "amd64",
            "APT::Architectures": "amd64",
            "APT::Sandbox::User": "root",
            "Acquire::Retries": 0,
        }
        self.config.write_text("".join(f'{name} "{value}";\n' for name, value in settings.items()))

    def update(self):
        subprocess.run(["apt-get", f"--config-file={self.config}", "update"], check=True, capture_output=True)
