"""Images and host programs from Debian's packages: the real apt, with mirrors that each test makes."""

import io
import tarfile

import pytest
from harness.machines import mirrors

from e2e import debian, hostprograms, versions
from e2e.errors import ClusterError
from e2e.images import archives

NOBLE = ("noble", "noble-updates", "noble-security")


def base(python="3.12", library="libssl3", version="1"):
    return {
        "python3": (version, library, {f"usr/bin/python{python}": b""}),
        library: (version, "", {f"usr/lib/{library}.so": version.encode()}),
        "libstdc++6": ("1", "", {}),
        "coreutils": ("1", "", {}),
        "base-files": ("1", "", {}),
    }


def libraries(layer):
    with tarfile.open(fileobj=io.BytesIO(layer)) as files:
        return {one.name: files.extractfile(one).read() for one in files if one.name.endswith(".so")}


@pytest.fixture
def host(tmp_path, monkeypatch):
    made = mirrors.Host(tmp_path)
    monkeypatch.setenv("APT_CONFIG", str(made.config))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "xdg"))
    monkeypatch.setattr(versions, "go_architecture", lambda: "amd64")
    monkeypatch.setattr(archives.bytecode, "add", lambda *_: None)
    monkeypatch.setattr(debian, "OS_RELEASE", tmp_path / "os-release")
    monkeypatch.setattr(debian, "UBUNTU_ARCHIVES", {"arm64": f"copy:{tmp_path / 'ports'}"})
    monkeypatch.setattr(debian, "UBUNTU_TRUST", "trusted=yes")
    debian.OS_RELEASE.write_text('ID=ubuntu\nVERSION_ID="24.04"\nUBUNTU_CODENAME=noble\n')
    mirrors.publish(made.mirror, base(), ["amd64"])
    return made


def test_current_lists_of_the_host_are_used(host, capsys):
    host.update()
    assert libraries(archives._base_layer("amd64")) == {"usr/lib/libssl3.so": b"1"}
    assert "fetching package lists" not in capsys.readouterr().out


def test_outdated_lists_and_a_dead_source_stop_no_image(host, tmp_path):
    host.update()
    before = {path: path.read_bytes() for path in host.lists.glob("*_*")}
    mirrors.publish(host.mirror, base(library="libssl4", version="2"), ["amd64"])
    host.sources.write_text(f"{host.sources.read_text()}deb [trusted=yes] copy:{tmp_path}/gone stable main\n")
    assert libraries(archives._base_layer("amd64")) == {"usr/lib/libssl4.so": b"2"}
    assert {path: path.read_bytes() for path in host.lists.glob("*_*")} == before != {}


def test_outdated_lists_stop_no_host_program(host, tmp_path):
    for version in "12":
        packages = {"runc": ("1", "libseccomp2", {"runc": b""}), "libseccomp2": (version, "", {version: b""})}
        mirrors.publish(host.mirror, packages, ["amd64"])
        if version == "1":
            host.update()
    hostprograms._unpack(["runc"], tmp_path)
    assert {path.name for path in (tmp_path / "root").iterdir()} == {"runc", "2"}


def test_an_installed_version_that_no_mirror_has_stops_nothing(host, tmp_path):
    host.status.write_text(
        "Package: libssl3\nStatus: install ok installed\nVersion: 9\nArchitecture: amd64\n"
    )
    assert [path.name for path in debian.fetch(["libssl3"], tmp_path)] == ["libssl3_1_amd64.deb"]


def test_a_mirror_without_the_files_gets_advice(host):
    (host.mirror / "pool/libssl3_1_amd64.deb").unlink()
    with pytest.raises(ClusterError, match=r"(?s)new package lists.*libssl3_1_amd64.*/etc/apt.*With Docker"):
        archives._base_layer("amd64")


def test_ubuntu_gets_the_other_architecture_from_its_ports(host, tmp_path):
    mirrors.publish(tmp_path / "ports", base(version="5"), ["arm64"], NOBLE)
    assert libraries(archives._base_layer("arm64")) == {"usr/lib/libssl3.so": b"5"}


def test_a_mirror_of_the_host_that_has_the_other_architecture_comes_first(host, tmp_path):
    mirrors.publish(host.mirror, base(), ["amd64", "arm64"])
    mirrors.publish(tmp_path / "ports", base(version="5"), ["arm64"], NOBLE)
    assert [path.name for path in debian.fetch(["libssl3"], tmp_path, "arm64")] == ["libssl3_1_arm64.deb"]


def test_debian_takes_no_packages_of_ubuntu(host, tmp_path):
    debian.OS_RELEASE.write_text('ID=debian\nVERSION_ID="13"\nVERSION_CODENAME=noble\n')
    mirrors.publish(tmp_path / "ports", base(), ["arm64"], NOBLE)
    with pytest.raises(ClusterError, match=r"(?s)binary-arm64.*a mirror needs packages for arm64"):
        archives._base_layer("arm64")


def test_a_distribution_with_an_old_python_is_named_as_the_cause(host):
    debian.OS_RELEASE.write_text('ID=ubuntu\nVERSION_ID="22.04"\nUBUNTU_CODENAME=jammy\n')
    mirrors.publish(host.mirror, base(python="3.10"), ["amd64"])
    with pytest.raises(ClusterError, match=r"(?s)ubuntu-22.04 has Python 3.10.* need 3.11.*With Docker"):
        archives._contents(archives.OPERATOR, archives.ROOT, "amd64")


def test_notices_and_the_name_of_the_distribution_stay(host: mirrors.Host) -> None:
    kept = {
        "coreutils": ["usr/share/doc/coreutils/copyright", "usr/share/doc/coreutils/NOTICE.gz"],
        "base-files": ["etc/debian_version", "etc/lsb-release", "usr/share/common-licenses/GPL-3"],
    }
    dropped = {
        "coreutils": ["usr/share/doc/coreutils/changelog.gz", "usr/share/man/man1/ls.1.gz"],
        "base-files": ["etc/issue", "usr/share/base-files/motd"],
    }
    packages = {name: ("1", "", dict.fromkeys(kept[name] + dropped[name], b"")) for name in kept}
    mirrors.publish(host.mirror, base() | packages, ["amd64"])
    with tarfile.open(fileobj=io.BytesIO(archives._base_layer("amd64"))) as layer:
        names = set(layer.getnames())
    for package in packages:
        assert names >= {*kept[package], f"var/lib/dpkg/status.d/{package}"}
        assert names.isdisjoint(dropped[package])
