"""What an audit finds in the images of a release: each package, and its licence notice."""

import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from shutil import rmtree

import pytest
from harness.machines import conda

from e2e import versions
from e2e.images import archives, python
from tools import release

pytestmark = pytest.mark.long

#: Trivy needs no database to list packages. With these flags, it contacts nobody.
OFFLINE = (
    "--disable-telemetry",
    "--offline-scan",
    "--skip-check-update",
    "--skip-db-update",
    "--skip-java-db-update",
    "--skip-version-check",
    "--skip-vex-repo-update",
)


@pytest.fixture(scope="module", params=release.APPLICATIONS)
def layout(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The image for this host's architecture."""
    folder = tmp_path_factory.mktemp(request.param)
    native = versions.go_architecture()
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(archives, "MACHINES", {native: archives.MACHINES[native]})
        archives.application_layout(release.APPLICATIONS[request.param], archives.ROOT, folder / "layout")
    yield folder / "layout"
    rmtree(folder)


@pytest.fixture(scope="module")
def root(layout: Path) -> Path:
    """The image's file system."""
    folder = layout.with_name("root")
    release._unpack(layout, versions.go_architecture(), folder)
    return folder


def debian_packages(root: Path) -> set[str]:
    names = {path.name for path in (root / "var/lib/dpkg/status.d").iterdir()}
    assert names >= {"libc6", "libssl3t64"}
    return names


def wheels(root: Path) -> list[Path]:
    found = list(root.glob("app/*.dist-info"))
    assert found
    return found


def test_trivy_finds_the_distribution_and_each_package(layout: Path, root: Path, tmp_path: Path) -> None:
    trivy = conda.program("trivy", "trivy", "0.70.0")
    command = [str(trivy), "image", f"--input={layout}", "--format=cyclonedx", f"--cache-dir={tmp_path}"]
    components = json.loads(subprocess.check_output([*command, *OFFLINE], timeout=300))["components"]

    def found(kind: str) -> set[str]:
        return {one["name"] for one in components if one.get("purl", "").startswith(f"pkg:{kind}/")}

    def normal(name: str) -> str:
        return re.sub(r"[-_.]+", "_", name).lower()

    (system,) = (one for one in components if one["type"] == "operating-system")
    assert f"{system['name']}-{system['version']}".startswith("debian-13")
    assert found("deb") == debian_packages(root)
    assert found("conda") == {"python"}
    assert set(map(normal, found("pypi"))) == {normal(one.name.partition("-")[0]) for one in wheels(root)}


def test_each_debian_package_has_its_notice_and_the_licences_that_it_refers_to(root: Path) -> None:
    for name in debian_packages(root):
        notice = (root / "usr/share/doc" / name / "copyright").resolve()
        assert notice.is_relative_to(root.resolve()), name
        text = notice.read_text("utf-8", errors="replace")
        for licence in re.findall(r"/(usr/share/common-licenses/[\w.-]*\w)", text):
            assert (root / licence).is_file(), name


def test_the_libraries_of_debian_serve_each_module_of_python(root: Path) -> None:
    """An undefined symbol would otherwise show only when the function is first called."""
    (modules,) = root.glob("usr/local/lib/python3*/lib-dynload")
    names = [path.name.partition(".")[0] for path in modules.iterdir()]
    assert "_ssl" in names
    inside = ["unshare", "--map-root-user", f"--root={root}", f"/{python.PROGRAM}"]
    environment = {"PATH": os.defpath, "LD_BIND_NOW": "1"}
    subprocess.run([*inside, "-c", f"import {', '.join(names)}"], env=environment, check=True, timeout=60)


def test_python_each_wheel_and_our_own_code_have_a_licence(root: Path) -> None:
    assert "PYTHON SOFTWARE FOUNDATION LICENSE" in (root / "usr/share/doc/python/copyright").read_text()
    for wheel in wheels(root):
        assert any(re.match(r"(?i)licen[cs]e|copying", one.name) for one in wheel.rglob("*") if one.is_file())
    assert (root / "app/sharing_affinity/LICENSE").read_bytes() == (archives.ROOT / "LICENSE").read_bytes()
