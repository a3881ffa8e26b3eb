"""The set-up: installing from the user's mirror, which is a server of the test."""

import functools
import hashlib
import http.server
import os
import shutil
import subprocess
import threading
import zipfile
from pathlib import Path
from unittest.mock import Mock

import pytest

from tools import bootstrap

ROOT = Path(__file__).parents[3]


class Index(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        if self.headers["Authorization"] == "Basic bWU6cEBzcw==":
            super().do_GET()
        else:
            self.send_error(401)


@pytest.fixture
def mirror(tmp_path, monkeypatch):
    """An index with a login, which only pip.conf names."""
    for name in [name for name in os.environ if name.startswith("PIP_")]:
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
        monkeypatch.setenv("PIP_NO_CACHE_DIR", "1")
        yield tmp_path
        server.shutdown()


def publish(mirror, name, files):
    wheel = mirror / name.partition("-")[0] / name
    wheel.parent.mkdir(exist_ok=True)
    with zipfile.ZipFile(wheel, "w") as archive:
        for path, text in files.items():
            archive.writestr(path, text)
    return f"sha256:{hashlib.sha256(wheel.read_bytes()).hexdigest()}"


def test_locking_ignores_the_mirror_but_not_the_proxy_or_the_authority(tmp_path, monkeypatch):
    uv = tmp_path / "bin/uv"
    uv.parent.mkdir()
    uv.write_text('#!/bin/sh\necho $UV_INDEX_URL $UV_FIND_LINKS $HTTPS_PROXY $SSL_CERT_FILE >"$0.log"')
    uv.chmod(0o755)
    mirror = {"UV_INDEX_URL": "mirror", "UV_FIND_LINKS": "wheels"}
    for name, value in {**mirror, "HTTPS_PROXY": "proxy", "SSL_CERT_FILE": "ca.pem"}.items():
        monkeypatch.setenv(name, value)
    bootstrap.lock(venv=tmp_path)
    assert (tmp_path / "bin/uv.log").read_text() == "proxy ca.pem\n"


def test_packages_come_from_the_mirror_and_must_match_their_hash(mirror):
    files = {
        "one.py": "",
        "one-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: one\nVersion: 1\n",
        "one-1.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n",
        "one-1.dist-info/RECORD": "",
    }
    digest = publish(mirror, "one-1-py3-none-any.whl", files)
    with pytest.raises(bootstrap.SetupError):
        bootstrap.install(f"one==1 --hash=sha256:{'0' * 64}", "--target", mirror / "target")
    bootstrap.install(f"one==1 --hash={digest}", "--target", mirror / "target")
    assert (mirror / "target/one.py").exists()


@pytest.fixture
def steps(tmp_path, monkeypatch):
    """A function that sets up a clone with stand-ins for venv, uv and pip, and returns the steps taken."""
    taken = []

    def create(venv, python):
        shutil.rmtree(venv, ignore_errors=True)
        venv.mkdir()
        taken.append("create")

    def set_up(part, venv="venv"):
        taken.clear()
        bootstrap.bootstrap(part, tmp_path / venv)
        return list(taken)

    for name in ("uv.lock", "pyproject.toml"):
        (tmp_path / name).touch()
    monkeypatch.setattr(bootstrap, "ROOT", tmp_path)
    monkeypatch.setattr(bootstrap, "create", create)
    monkeypatch.setattr(bootstrap, "export", lambda *selection, venv: "")
    monkeypatch.setattr(bootstrap, "install", lambda requirements, venv: taken.append("install"))
    monkeypatch.setattr(bootstrap, "_pip_install", lambda *arguments: None)
    return set_up


def test_a_second_set_up_installs_only_a_missing_part(steps):
    taken = [steps(part) for part in ("cli", "cli", "all", "cli")]
    assert taken == [["create", "install"], [], ["install"], []]


def test_a_changed_lock_file_or_a_moved_clone_gets_a_new_environment(steps, tmp_path):
    steps("all")
    (tmp_path / "uv.lock").write_text("# changed")
    assert steps("all") == ["create", "install"]
    (tmp_path / "venv").rename(tmp_path / "moved")
    assert steps("all", "moved") == ["create", "install"]


def test_a_failed_installation_is_repeated(steps, tmp_path, monkeypatch):
    steps("all")
    (tmp_path / "pyproject.toml").write_text("# changed")
    with monkeypatch.context() as patch:
        patch.setattr(bootstrap, "_pip_install", Mock(side_effect=bootstrap.SetupError))
        with pytest.raises(bootstrap.SetupError):
            steps("all")
    assert steps("all") == ["install"]


def test_a_python_without_venv_gets_the_name_of_the_package(tmp_path):
    with pytest.raises(bootstrap.SetupError, match=r"python3\.15-venv"):
        bootstrap.create(tmp_path / "venv", "false")


def test_make_names_an_unsuitable_python():
    done = subprocess.run(["make", "bootstrap", "PYTHON=false"], cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 2
    assert "Python 3.15 or newer is needed, and false is not" in done.stderr
