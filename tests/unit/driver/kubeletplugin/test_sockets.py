"""Names of sockets, and the notes of running processes."""

import fcntl
import os
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from affinity_driver.kubeletplugin.server import UnixServer
from affinity_driver.kubeletplugin.sockets import (
    MAX_PATH,
    Instance,
    LiveInstance,
    SocketPathError,
    live_instances,
    plugin_socket,
    registration_socket,
)

REGISTRY = Path("/var/lib/kubelet/plugins_registry")

UID = "0f8b7a52-9f0c-4d5e-8f43-2f3f6f0a1b2c"


class TestNames:
    @pytest.mark.parametrize(
        ("driver", "length"),
        [("nic.example.com", 95), ("n" * 40 + ".example.com", 107), ("n" * 50 + ".example.com", 67)],
    )
    def test_registration_socket_takes_the_longest_form_that_fits(self, driver: str, length: int) -> None:
        path = registration_socket(REGISTRY, driver, UID)
        assert len(os.fsencode(path)) <= MAX_PATH
        assert path.name.endswith("-reg.sock")
        assert not path.name.startswith(".")

    def test_names_are_those_of_the_go_library(self) -> None:
        """k8s.io/dynamic-resource-allocation kubeletplugin: driver and UID, hashed UID, hash of both."""
        assert registration_socket(REGISTRY, "nic.example.com", UID).name == f"nic.example.com-{UID}-reg.sock"
        medium = registration_socket(REGISTRY, "n" * 40 + ".example.com", UID).name
        assert medium == "n" * 40 + ".example.com-" + medium.split("-", 1)[1]
        assert registration_socket(REGISTRY, "n" * 50 + ".example.com", UID).name.startswith("dra-")

    def test_names_of_different_instances_differ(self) -> None:
        for driver in ("nic.example.com", "n" * 40 + ".example.com", "n" * 50 + ".example.com"):
            assert registration_socket(REGISTRY, driver, "a") != registration_socket(REGISTRY, driver, "b")

    def test_a_too_long_folder_is_refused(self) -> None:
        with pytest.raises(SocketPathError, match="at most"):
            plugin_socket(Path("/" + "x" * 100), UID)

    def test_107_bytes_can_be_bound(self, tmp_path: Path) -> None:
        path = tmp_path / ("s" * (MAX_PATH - len(os.fsencode(tmp_path)) - 1))
        assert len(os.fsencode(path)) == MAX_PATH
        server = UnixServer(path, [], 1)
        server.start()
        server.stop(0)
        assert not path.exists()


KILLED_INSTANCE = """
import os, socket, sys
from pathlib import Path
from affinity_driver.kubeletplugin.sockets import Instance

stale = Path(sys.argv[1])
Instance(stale.parent, "old", [stale]).claim()
socket.socket(socket.AF_UNIX).bind(str(stale))
os._exit(0)
"""


class TestInstance:
    def test_sockets_of_a_killed_instance_are_removed_by_the_next(self, tmp_path: Path) -> None:
        stale = tmp_path / "dra-old.sock"
        subprocess.run([sys.executable, "-c", KILLED_INSTANCE, stale], check=True, timeout=60)
        assert stale.is_socket()
        instance = Instance(tmp_path, "new", [tmp_path / "dra-new.sock"])
        assert instance.claim() == [stale]
        instance.release()
        assert list(tmp_path.iterdir()) == []

    def test_a_running_instance_is_left_alone(self, tmp_path: Path) -> None:
        path = tmp_path / "dra-one.sock"
        first = Instance(tmp_path, "one", [path, tmp_path / "reg"])
        first.claim()
        socket.socket(socket.AF_UNIX).bind(str(path))
        second = Instance(tmp_path, "two", [])
        assert second.claim() == []
        assert path.is_socket()
        assert live_instances(tmp_path) == [LiveInstance(path, tmp_path / "reg", "")]
        first.tell("a long refusal")
        first.tell("registered")
        assert live_instances(tmp_path) == [LiveInstance(path, tmp_path / "reg", "registered")]
        second.release()
        first.release()
        assert live_instances(tmp_path) == []

    def test_only_sockets_are_removed(self, tmp_path: Path) -> None:
        precious = tmp_path / "precious"
        precious.write_text("kept")
        note = tmp_path / "instance-x.json"
        note.write_text(f'["{precious}"]')
        Instance(tmp_path, "new", []).claim()
        assert precious.read_text() == "kept"
        assert not note.exists()

    def test_an_unreadable_note_is_ignored(self, tmp_path: Path) -> None:
        (tmp_path / "instance-x.json").write_text("{")
        Instance(tmp_path, "new", []).claim()

    def test_a_note_removed_by_another_process_is_written_again(
        self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """Both instances of an upgrade start at once, and one takes the other's note for left behind."""
        flock, one = fcntl.flock, Instance(tmp_path, "one", [tmp_path / "sock", tmp_path / "reg"])

        def late(descriptor: int, operation: int) -> None:
            monkeypatch.setattr(fcntl, "flock", flock)
            Instance(tmp_path, "two", []).claim()
            flock(descriptor, operation)

        monkeypatch.setattr(fcntl, "flock", late)
        one.claim()
        assert len(live_instances(tmp_path)) == 1

    def test_two_processes_cannot_have_one_name(self, tmp_path: Path) -> None:
        held = Instance(tmp_path, "one", [])
        held.claim()
        with pytest.raises(BlockingIOError):
            Instance(tmp_path, "one", []).claim()
        with (tmp_path / "other").open("w") as other:
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
