"""Images and host programs from Debian's packages: the real apt, with mirrors that each test makes."""

import io
import tarfile
from pathlib import Path
from typing import Any

import pytest
from harness.machines import mirrors

from e2e import debian, hostprograms
from e2e.errors import ClusterError
from e2e.images import base
from e2e.oci import Layer

SUITES = ("stable", "stable-security")


def packages(library: str = "libcrypto3", version: str = "1") -> dict[str, Any]:
    return {
        **dict.fromkeys([*base.PACKAGES, base.BASE_FILES], ("1", "", {})),
        "libssl3t64": (version, library, {}),
        library: (version, "", {f"usr/lib/{library}.so": version.encode()}),
    }


def files_of_image(architecture: str = "amd64") -> dict[str, bytes]:
    layer = Layer()
    base.add_packages(layer, architecture)
    with tarfile.open(fileobj=io.BytesIO(layer.content())) as files:
        return {one.name: files.extractfile(one).read() for one in files if one.isreg()}


@pytest.fixture
def host(tmp_path, monkeypatch):
    """A host whose mirror has another release than the images, which come from the folder `debian`."""
    made = mirrors.Host(tmp_path)
    monkeypatch.setenv("APT_CONFIG", str(made.config))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "xdg"))
    sources = [f"deb [trusted=yes] copy:{tmp_path / 'debian'} {suite} main\n" for suite in SUITES]
    monkeypatch.setattr(debian, "IMAGE_SOURCES", "".join(sources))
    monkeypatch.setattr(debian, "KEYRING", tmp_path / "keyring")
    debian.KEYRING.touch()
    mirrors.publish(made.mirror, packages(version="9"), ["amd64"])
    mirrors.publish(tmp_path / "debian", packages(), ["amd64", "arm64"], SUITES)
    return made


def test_current_lists_of_the_host_are_used(host, tmp_path, capsys):
    host.update()
    assert [path.name for path in debian.fetch(["libcrypto3"], tmp_path)] == ["libcrypto3_9_amd64.deb"]
    assert "fetching package lists" not in capsys.readouterr().out


def test_outdated_lists_and_a_dead_source_stop_no_download(host, tmp_path):
    host.update()
    before = {path: path.read_bytes() for path in host.lists.glob("*_*")}
    mirrors.publish(host.mirror, packages(version="10"), ["amd64"])
    host.sources.write_text(f"{host.sources.read_text()}deb [trusted=yes] copy:{tmp_path}/gone stable main\n")
    assert [path.name for path in debian.fetch(["libcrypto3"], tmp_path)] == ["libcrypto3_10_amd64.deb"]
    assert {path: path.read_bytes() for path in host.lists.glob("*_*")} == before != {}


def test_outdated_lists_stop_no_host_program(host, tmp_path):
    for version in "12":
        runc = {"runc": ("1", "libseccomp2", {"runc": b""}), "libseccomp2": (version, "", {version: b""})}
        mirrors.publish(host.mirror, runc, ["amd64"])
        if version == "1":
            host.update()
    hostprograms._unpack(["runc"], tmp_path)
    assert {path.name for path in (tmp_path / "root").iterdir()} == {"runc", "2"}


def test_an_installed_version_that_no_mirror_has_stops_nothing(host, tmp_path):
    host.status.write_text(
        "Package: libcrypto3\nStatus: install ok installed\nVersion: 99\nArchitecture: amd64\n"
    )
    assert [path.name for path in debian.fetch(["libcrypto3"], tmp_path)] == ["libcrypto3_9_amd64.deb"]


def test_a_mirror_without_the_files_gets_advice(host, tmp_path):
    (host.mirror / "pool/libcrypto3_9_amd64.deb").unlink()
    with pytest.raises(ClusterError, match=r"(?s)new package lists.*libcrypto3_9_amd64.*/etc/apt"):
        debian.fetch(["libcrypto3"], tmp_path)


@pytest.mark.parametrize("architecture", ["amd64", "arm64"])
def test_an_image_takes_neither_packages_nor_pins_from_the_host(
    host: mirrors.Host, tmp_path: Path, architecture: str
) -> None:
    (tmp_path / "etc/sources.list.d/more.list").write_text(host.sources.read_text())
    (tmp_path / "etc/preferences.d/pin").write_text("Package: *\nPin: release a=stable*\nPin-Priority: -1\n")
    host.update()
    files = files_of_image(architecture)
    assert files["usr/lib/libcrypto3.so"] == b"1"
    assert f"Architecture: {architecture}".encode() in files["var/lib/dpkg/status.d/libcrypto3"]


def test_no_image_is_made_without_the_list_of_security_updates(host: mirrors.Host, tmp_path: Path) -> None:
    mirrors.publish(tmp_path / "debian", packages(), ["amd64"], SUITES[:1])
    with pytest.raises(ClusterError, match=r"(?s)deb.debian.org.*stable-security.*With Docker"):
        base.layer("amd64")


def test_a_host_without_the_keys_of_debian_is_told_their_package(host: mirrors.Host) -> None:
    debian.KEYRING.unlink()
    with pytest.raises(ClusterError, match="apt-get install debian-archive-keyring"):
        base.layer("amd64")


def test_notices_and_the_name_of_the_distribution_stay(host: mirrors.Host, tmp_path: Path) -> None:
    kept = {
        "coreutils": ["usr/share/doc/coreutils/copyright", "usr/share/doc/coreutils/NOTICE.gz"],
        "base-files": ["etc/debian_version", "usr/lib/os-release", "usr/share/common-licenses/GPL-3"],
    }
    dropped = {
        "coreutils": ["usr/share/doc/coreutils/changelog.gz", "usr/share/man/man1/ls.1.gz"],
        "base-files": ["etc/issue", "usr/share/base-files/motd"],
    }
    full = {name: ("1", "", dict.fromkeys(kept[name] + dropped[name], b"")) for name in kept}
    mirrors.publish(tmp_path / "debian", packages() | full, ["amd64"], SUITES)
    names = set(files_of_image())
    for package in full:
        assert names >= {*kept[package], f"var/lib/dpkg/status.d/{package}"}
        assert names.isdisjoint(dropped[package])
