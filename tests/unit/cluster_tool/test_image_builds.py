"""Which way makes an image, and for which architecture. A script stands in for the program docker."""

import os
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pytest

from e2e import debian, versions
from e2e.errors import ClusterError
from e2e.images import archives, docker, python
from e2e.oci import ImageConfig, write_archive

# What it saves is the command line of the build, and the index that the build was given.
# Like Docker from snap, it cannot write to a file in the cache.
DOCKER = """#!/bin/sh
case $1 in
version) [ -n "$ENGINE" ] && echo "{\\"Os\\": \\"linux\\", \\"Arch\\": \\"$ENGINE\\"}" ;;
build) echo "$@" >> "$0.builds"; echo "$* $PIP_INDEX_URL" > "$0.image"; [ -z "$BROKEN" ] ;;
save) [ $# = 2 ] && [ -p /dev/stdout ] && cat "$0.image" && [ -z "$CUT_OFF" ] ;;
esac
"""


@dataclass
class Host:
    root: Path

    def image(self, architecture=""):
        return archives.application_archive(archives.DRIVER, self.root, architecture=architecture)

    def builds(self):
        log = self.root / "docker.builds"
        return log.read_text().splitlines() if log.exists() else []


@pytest.fixture
def host(tmp_path, monkeypatch):
    """An amd64 Python beside an arm64 engine, as under Rosetta on an Apple laptop."""
    for name in ("driver/Dockerfile", "driver/entrypoint"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    for name in (docker.CHOICE, "DOCKER_DEFAULT_PLATFORM", *docker.INDEX_ARGUMENTS):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setenv("ENGINE", "arm64")
    monkeypatch.setattr(versions, "go_architecture", lambda: "amd64")
    monkeypatch.setattr(archives, "_contents", lambda _, __, name: ([b"packages"], ImageConfig(name, [])))
    return Host(tmp_path)


@pytest.mark.parametrize(
    ("nodes", "default", "built"),
    [
        ("", "", "arm64"),
        ("", "linux/amd64/v3", "amd64"),
        ("arm64", "linux/amd64", "arm64"),
        ("amd64", "", "amd64"),
    ],
)
def test_docker_builds_for_the_nodes(host, monkeypatch, nodes, default, built):
    monkeypatch.setenv("DOCKER_DEFAULT_PLATFORM", default)
    saved = host.image(nodes).read_text().split()
    assert {f"--platform=linux/{built}", f"--file={host.root}/driver/Dockerfile"} <= set(saved)


@pytest.mark.parametrize(("variable", "value"), [("ENGINE", ""), (docker.CHOICE, "apt")])
def test_the_cache_tells_the_ways_apart(host, monkeypatch, variable, value):
    from_docker = host.image("amd64")
    monkeypatch.setenv(variable, value)
    assert b"packages" in host.image("amd64").read_bytes()
    assert b'"architecture":"arm64"' in host.image("arm64").read_bytes()
    assert b"packages" not in from_docker.read_bytes()
    assert len(host.builds()) == 1


def test_a_build_is_repeated_only_for_another_architecture_or_dockerfile(host):
    assert host.image("arm64") == host.image("arm64") != host.image("amd64")
    assert len(host.builds()) == 2
    (host.root / "driver/Dockerfile").write_text("FROM scratch")
    host.image("arm64")
    assert len(host.builds()) == 3


def test_a_failed_build_names_the_other_way_and_is_not_cached(host, monkeypatch):
    monkeypatch.setenv("BROKEN", "1")
    with pytest.raises(ClusterError, match=r"docker build of .* failed.*E2E_IMAGES=apt"):
        host.image()
    monkeypatch.delenv("BROKEN")
    host.image()
    assert len(host.builds()) == 2


def test_a_failed_save_leaves_no_file_and_does_not_blame_docker_hub(host, monkeypatch):
    monkeypatch.setenv("CUT_OFF", "1")
    with pytest.raises(ClusterError, match=r"^docker save \S+ failed, see above$"):
        host.image()
    assert [path for path in host.root.rglob("*") if path.suffix in (".tar", ".partial")] == []


def test_a_misspelt_choice_is_refused(host, monkeypatch):
    monkeypatch.setenv(docker.CHOICE, "debian")
    with pytest.raises(ClusterError, match="the only value is apt"):
        host.image()


def test_the_build_gets_the_index_of_pip_but_not_in_its_command_line(host, monkeypatch):
    index = "https://me:secret@mirror.example.com/simple"
    monkeypatch.setenv("PIP_INDEX_URL", index)
    assert {"--build-arg=PIP_INDEX_URL", index} <= set(host.image().read_text().split())
    assert "secret" not in host.builds()[0]


def test_the_build_gets_the_index_of_pip_conf(host, monkeypatch, tmp_path):
    (tmp_path / "pip.conf").write_text("[global]\nindex-url = https://mirror.example.com/simple\n")
    monkeypatch.setenv("PIP_CONFIG_FILE", str(tmp_path / "pip.conf"))
    assert "https://mirror.example.com/simple" in host.image().read_text().split()


def test_an_image_gets_the_pins_for_its_own_python():
    exported = (
        "one==1 ; python_full_version < '3.15' \\\n    --hash=sha256:a\n"
        "one==2 ; python_full_version >= '3.15' \\\n    --hash=sha256:a\n"
        "two==1 \\\n    --hash=sha256:b\n"
    )
    chosen = archives._for_image(exported, "aarch64")
    assert chosen.splitlines() == ["one==2 --hash=sha256:a", "two==1 --hash=sha256:b"]


def test_clusters_that_start_together_write_the_test_image_once(host, monkeypatch):
    program, together, written = host.root / "test", threading.Barrier(4), []
    program.write_bytes(bytes(8 << 20))

    def built_program():
        together.wait()
        return program

    def write_and_count(target, *contents):
        written.append(target)
        write_archive(target, *contents)

    monkeypatch.setattr(archives.sys, "platform", "linux")
    monkeypatch.setattr(archives, "test_program", built_program)
    monkeypatch.setattr(archives, "write_archive", write_and_count)
    with ThreadPoolExecutor(together.parties) as pool:
        starts = [pool.submit(archives.test_archive) for _ in range(together.parties)]
    assert {start.result() for start in starts} == {host.root / "test.tar"}
    assert written == [host.root / "test.tar"]


@pytest.mark.parametrize("address", ["localhost:3141", "127.0.0.1:3141", "[::1]"])
def test_the_build_gets_no_index_that_it_cannot_reach(host, monkeypatch, address):
    monkeypatch.setenv("PIP_INDEX_URL", f"http://{address}/simple")
    assert "PIP_INDEX_URL" not in host.image().read_text()


@pytest.mark.parametrize("name", ["operator", "driver"])
def test_only_the_first_stage_of_a_dockerfile_knows_the_index(name):
    _, first, last = (archives.ROOT / name / "Dockerfile").read_text().split("\nFROM ")
    assert all(f"\nARG {variable}\n" in first for variable in docker.INDEX_ARGUMENTS)
    assert "ARG" not in last


@pytest.mark.parametrize("folder", ["operator", "driver", "examples/crypto-driver"])
def test_both_ways_give_an_image_the_same_python_and_debian(folder: str) -> None:
    text = (archives.ROOT / folder / "Dockerfile").read_text()
    assert f"ARG BASE=python:{python.VERSION}-slim-{debian.IMAGE_RELEASE}\n" in text
    assert (archives.ROOT / ".python-version").read_text().strip() == python.VERSION
