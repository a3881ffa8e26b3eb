"""The set-up: obtaining uv, and installing from the user's mirror, which is a server of the test."""

import functools
import hashlib
import http.server
import os
import platform
import subprocess
import threading
import zipfile
from pathlib import Path

import pytest

from tools import bootstrap, uv

ROOT = Path(__file__).parents[3]
SYSTEMS = ("manylinux_2_17", "musllinux_1_1", "macosx_11_0")
UV_WHEEL = f"uv-1.2.3-py3-none-{'.'.join(f'{system}_{platform.machine()}' for system in SYSTEMS)}.whl"


class Index(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        if self.headers["Authorization"] == "Basic bWU6cEBzcw==":
            super().do_GET()
        else:
            self.send_error(401)


@pytest.fixture
def mirror(tmp_path, monkeypatch):
    """An index with a login, which only pip.conf names."""
    uv.find()
    for name in [name for name in os.environ if name.startswith(("PIP_", "UV_"))]:
        monkeypatch.delenv(name)
    with http.server.ThreadingHTTPServer(
        ("127.0.0.1", 0), functools.partial(Index, directory=tmp_path)
    ) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        url = f"http://me:p%40ss@127.0.0.1:{server.server_port}/"
        (tmp_path / "pip.conf").write_text(
            f"[install]\nindex-url = {url}\nextra-index-url =\nfind-links = /gone\n"
        )
        monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
        monkeypatch.setenv("UV_NO_CONFIG", "1")
        monkeypatch.setenv("UV_NO_CACHE", "1")
        yield tmp_path
        server.shutdown()


def publish(mirror, name, files):
    wheel = mirror / name.partition("-")[0] / name
    wheel.parent.mkdir(exist_ok=True)
    with zipfile.ZipFile(wheel, "w") as archive:
        for path, text in files.items():
            archive.writestr(path, text)
    return f"sha256:{hashlib.sha256(wheel.read_bytes()).hexdigest()}"


@pytest.fixture
def clone(mirror, monkeypatch):
    """A clone without uv. Its lock file has an address that leads nowhere."""
    digest = publish(mirror, UV_WHEEL, {"uv-1.2.3.data/scripts/uv": "#!/bin/sh\necho from the wheel"})
    wheel = f'{{ url = "unused/{UV_WHEEL}", hash = "{digest}" }}'
    (mirror / "uv.lock").write_text(f'[[package]]\nname = "uv"\nversion = "1.2.3"\nwheels = [\n{wheel},\n]\n')
    (mirror / "bin").mkdir()
    monkeypatch.setenv("PATH", str(mirror / "bin"))
    monkeypatch.setattr(uv, "ROOT", mirror)
    monkeypatch.setattr(uv, "CACHE", mirror / ".cache")
    return mirror


def put_on_path(clone, script):
    (clone / "bin/uv").write_text(f"#!/bin/sh\n{script}")
    (clone / "bin/uv").chmod(0o755)


def test_uv_is_fetched_from_the_mirror_once(clone):
    uv.find()
    (clone / "uv" / UV_WHEEL).unlink()
    assert uv.run("--version") == "from the wheel\n"


def test_a_changed_wheel_of_uv_is_refused(clone):
    publish(clone, UV_WHEEL, {"uv-1.2.3.data/scripts/uv": "other"})
    with pytest.raises(uv.SetupError, match="differs from the hash"):
        uv.find()
    assert not list(clone.glob(".cache/*"))


def test_a_mirror_without_uv_gets_advice(clone):
    (clone / "uv" / UV_WHEEL).unlink()
    with pytest.raises(uv.SetupError, match=r"does not have it.*PIP_INDEX_URL"):
        uv.find()


@pytest.mark.parametrize(
    ("version", "used"), [("1.2.3", True), ("1.2.10", True), ("1.2.2", False), ("1.3.0", False)]
)
def test_uv_on_path_is_used_if_its_version_fits(clone, version, used):
    put_on_path(clone, f"echo uv {version}")
    assert (uv.find() == clone / "bin/uv") == used


def test_locking_ignores_the_mirror_but_not_the_proxy_or_the_authority(clone, monkeypatch):
    put_on_path(
        clone,
        'echo uv 1.2.3; echo $UV_INDEX_URL $UV_FIND_LINKS $HTTPS_PROXY $SSL_CERT_FILE >"$0.log"',
    )
    monkeypatch.delenv("HTTPS_PROXY", raising=False)
    for name, value in {"PIP_FIND_LINKS": str(clone), "PIP_PROXY": "proxy", "PIP_CERT": "ca.pem"}.items():
        monkeypatch.setenv(name, value)
    uv.lock()
    assert (clone / "bin/uv.log").read_text() == "proxy ca.pem\n"


def test_packages_come_from_the_mirror_and_must_match_their_hash(mirror):
    files = {
        "one.py": "",
        "one-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: one\nVersion: 1\n",
        "one-1.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n",
        "one-1.dist-info/RECORD": "",
    }
    digest = publish(mirror, "one-1-py3-none-any.whl", files)
    with pytest.raises(uv.SetupError):
        uv.install(f"one==1 --hash=sha256:{'0' * 64}", "--target", mirror / "target")
    uv.install(f"one==1 --hash={digest}", "--target", mirror / "target")
    assert (mirror / "target/one.py").exists()


def test_packages_are_installed_when_needed_and_only_the_full_set_removes_any(clone, monkeypatch):
    put_on_path(clone, "echo uv 1.2.3")
    (clone / "venv").mkdir()
    (clone / "pyproject.toml").touch()

    def installs(part, venv="venv"):
        calls = []
        monkeypatch.setattr(uv, "install", lambda _, *flags, python: calls.append(flags))
        bootstrap.bootstrap(part, clone / venv)
        return calls

    assert [installs(part) for part in ("cli", "cli", "all", "cli")] == [[()], [], [("--exact",)], []]
    (clone / "pyproject.toml").write_text("# changed")
    put_on_path(clone, "echo uv 1.2.3; [ $1 != pip ]")
    with pytest.raises(uv.SetupError):
        installs("all")
    put_on_path(clone, "echo uv 1.2.3")
    assert installs("all"), "after a failure"
    (clone / "venv").rename(clone / "moved")
    assert installs("all", "moved")


def test_make_names_an_unsuitable_python():
    done = subprocess.run(["make", "bootstrap", "PYTHON=false"], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 2
    assert "Python 3.11 or newer is needed, and false is not" in done.stderr
