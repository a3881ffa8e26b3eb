"""The command as people run it: flags, exit codes, signals, metrics, a slow device through its sockets."""

import os
import re
import signal
import subprocess
import sys
import urllib.error
import urllib.request
import uuid
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import pytest
from harness.control_plane.background import Background
from harness.driver.kubelet import KubeletClient
from harness.driver.nic import allocate, create_claim, nic_claim, pool_objects

from affinity_driver import cli
from affinity_driver.kubeletplugin.sockets import LiveInstance, live_instances, plugin_socket
from affinity_driver.probes import call_driver
from e2e import local
from e2e.cluster import Cluster, wait_for
from e2e.names import fresh
from e2e.product import DRIVER_NAMESPACE, DRIVER_NAMESPACES, Product

pytestmark = pytest.mark.integration
FPGA = "fpga.sharingaffinity.dev"


@pytest.fixture
def node(control_plane: Cluster) -> Iterator[str]:
    Product(control_plane).install("driver-nic", "driver-fpga")
    name = fresh("n-")
    control_plane.add_node(name)
    yield name
    control_plane.request("DELETE", f"/api/v1/nodes/{name}")


@contextmanager
def process(
    cluster: Cluster, root: Path, node: str, profile: str, *flags: str, **variables: str
) -> Iterator[subprocess.Popen[bytes]]:
    """The command as a process; killed at the end if it still runs. Its log is ``root/log``."""
    kubeconfig = cluster.service_account_kubeconfig(
        DRIVER_NAMESPACES[profile], f"affinity-driver-{profile}", node
    )
    argv = [
        *(
            sys.executable,
            "-m",
            "affinity_driver",
            "run",
            f"--profile={profile}",
            f"--kubeconfig={kubeconfig}",
        ),
        *(f"--kubelet-root-dir={root}", f"--cdi-dir={root / 'cdi'}", *flags),
    ]
    with (root / "log").open("ab") as log:
        made = subprocess.Popen(
            argv, env={**os.environ, "NODE_NAME": node, **variables}, stdout=log, stderr=log
        )
    try:
        wait_for("registration socket", lambda: list((root / "plugins_registry").glob("*.sock")))
        yield made
    finally:
        made.kill()
        made.wait()


def answering(root: Path, profile: str = "nic", uid: str | None = None) -> list[LiveInstance]:
    """The driver processes that answer at their sockets."""
    directory = root / "plugins" / f"{profile}.sharingaffinity.dev"
    found = live_instances(directory)
    if uid is not None:
        found = [instance for instance in found if instance.endpoint == plugin_socket(directory, uid)]
    for instance in found:
        call_driver(instance)
    return found


def fetch(port: int, path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/{path}", timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def test_probes_report_registration_and_lost_sockets(control_plane: Cluster, root: Path, node: str) -> None:
    (port,) = local.free_ports(1)
    with process(control_plane, root, node, "nic", "--no-publish", f"--metrics-port={port}"):
        first = wait_for("its port", lambda: fetch(port, "readyz"))
        assert first == (503, "the kubelet has not accepted the driver yet")
        kubelet = KubeletClient(root / "plugins_registry")
        kubelet.register(accept=False)
        kubelet.close()
        assert fetch(port, "readyz") == (503, "the kubelet refuses the driver: refused")
        kubelet.register()
        kubelet.close()
        assert fetch(port, "readyz") == (200, "ok")
        assert fetch(port, "healthz") == (200, "ok")
        (socket,) = (root / "plugins" / "nic.sharingaffinity.dev").glob("dra-*.sock")
        socket.unlink()
        code, text = fetch(port, "healthz")
        assert (code, text.startswith("no answer")) == (503, True)
        assert fetch(port, "elsewhere")[0] == 404


def test_sigterm_leaves_nothing_but_state(control_plane: Cluster, root: Path, node: str) -> None:
    (port,) = local.free_ports(1)
    with process(control_plane, root, node, "nic", f"--metrics-port={port}", "--log-format=json") as made:
        assert len(answering(root)) == 1
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=5) as answer:
            text = answer.read().decode()
        for path, code in (("healthz", 200), ("readyz", 503)):
            assert fetch(port, path)[0] == code
        labels = 'driver="nic.sharingaffinity.dev",operation="prepare",outcome="ok"'
        assert f"affinity_driver_claims_total{{{labels}}} 0.0" in text
        # The alert about restarts asks for it.
        assert "process_start_time_seconds 1" in text
        made.send_signal(signal.SIGTERM)
        assert made.wait(60) == 0
    assert answering(root) == []
    assert sorted(path.name for path in (root / "plugins" / "nic.sharingaffinity.dev").iterdir()) == [
        "checkpoint.json",
        "serialize.lock",
    ]
    assert list((root / "plugins_registry").iterdir()) == []
    assert cli.main(["status", f"--kubelet-root-dir={root}"]) == 0


def test_sigterm_counts_also_if_another_thread_receives_it(control_plane, root, node):
    with process(control_plane, root, node, "nic") as made:
        wait_for("an answer", lambda: answering(root))
        threads = [int(path.name) for path in Path(f"/proc/{made.pid}/task").iterdir()]
        # They are listed by age. Linux prefers the thread whose ID is given.
        os.kill(threads[1], signal.SIGTERM)
        assert made.wait(60) == 0


def test_the_next_process_removes_the_sockets_of_a_killed_one(
    control_plane: Cluster, root: Path, node: str
) -> None:
    registry, killed = root / "plugins_registry", set()
    for _ in range(3):
        with process(control_plane, root, node, "nic", "--no-publish") as made:
            wait_for("a new registration", lambda: set(registry.iterdir()) - killed)
            (own,) = registry.iterdir()
            killed.add(own)
            made.send_signal(signal.SIGKILL)
            made.wait()
    names = [path.name for path in (root / "plugins" / "nic.sharingaffinity.dev").iterdir()]
    assert len([name for name in names if name.endswith(".sock")]) == 1


def test_two_drivers_can_run_on_a_node(control_plane: Cluster, root: Path, node: str) -> None:
    with process(control_plane, root, node, "nic"), process(control_plane, root, node, "fpga"):
        wait_for("two registrations", lambda: len(list((root / "plugins_registry").iterdir())) == 2)
        for profile in ("nic", "fpga"):
            assert len(answering(root, profile)) == 1


class TestUpgrade:
    """Two instances of one driver beside each other; the old one leaves."""

    def test_one_publishes_at_a_time_and_nothing_flips_back(
        self, control_plane: Cluster, root: Path, node: str
    ) -> None:
        generations: list[int] = []

        def published(devices: int) -> bool:
            slices, metadata = pool_objects(control_plane, node)
            assert slices or not generations, "the slices are gone"
            if not slices:  # metadata comes first
                return False
            members = [*slices, *metadata]
            generations.extend(item["spec"]["pool"]["generation"] for item in slices)
            same = len({item["spec"]["pool"]["generation"] for item in members}) == 1
            return bool(metadata) and same and len(slices[0]["spec"]["devices"]) == devices

        flags = ("--publish-unregistered", "--fence-settle=0")
        with process(control_plane, root, node, "nic", *flags, POD_UID="old") as old:
            wait_for("two devices", lambda: published(2))
            wait_for("its log", lambda: "writes" in (root / "log").read_text())
            first = generations[-1]
            with process(control_plane, root, node, "nic", "--devices=3", *flags, POD_UID="new"):
                log = root / "log"
                wait_for("it waits", lambda: b"another process publishes" in log.read_bytes())
                wait_for("it serves", lambda: answering(root, uid="new"))
                assert published(2)
                assert set(generations) == {first}
                old.send_signal(signal.SIGTERM)
                wait_for("three devices", lambda: published(3))
                assert old.wait(60) == 0
        _, _, since = log.read_text().partition("another process publishes")
        beside, stopping, _ = since.partition("stopping")
        assert stopping
        assert not re.search("published.*writes", beside), "the new one has published beside the old one"
        assert generations == sorted(generations)
        assert generations[-1] == first + 1

    def test_the_old_one_serves_until_the_kubelet_has_let_go(
        self, control_plane: Cluster, namespace: str, root: Path, node: str
    ) -> None:
        registry = root / "plugins_registry"
        with process(control_plane, root, node, "nic", "--no-publish", POD_UID="old") as old:
            kubelet = KubeletClient(registry)
            kubelet.register()
            with process(control_plane, root, node, "nic", "--no-publish", POD_UID="new") as new:
                wait_for("two registrations", lambda: len(list(registry.iterdir())) == 2)
                assert [found.registration for found in answering(root, uid="old")] == ["registered"]
                assert [found.registration for found in answering(root, uid="new")] == [""]
                old.send_signal(signal.SIGTERM)
                wait_for("it has left the registry", lambda: len(list(registry.iterdir())) == 1)
                late = nic_claim(control_plane, namespace, node, "a")
                assert kubelet.prepare(late)[late["metadata"]["uid"]].error == ""
                kubelet.close()
                assert old.wait(60) == 0
                again = KubeletClient(registry)
                again.register()
                wait_for("noted", lambda: answering(root, uid="new")[0].registration == "registered")
                assert again.prepare(late)[late["metadata"]["uid"]].error == ""
                assert again.unprepare(late) == {late["metadata"]["uid"]: ""}
                again.close()
                new.send_signal(signal.SIGTERM)
                assert new.wait(60) == 0
                said = (root / "log").read_text()
                assert said.count("another process takes over") == 1, "only the old one waits"
        left = {path.name for path in (root / "plugins" / "nic.sharingaffinity.dev").iterdir()}
        assert left == {"checkpoint.json", "hardware", "serialize.lock"}


class TestNames:
    def test_long_driver_names_and_deep_folders(self, control_plane: Cluster, root: Path, node: str) -> None:
        """A name of 63 characters, a socket of 107 bytes: the kubelet finds the shortened ones."""
        name = "n" * 43 + ".sharingaffinity.dev"
        deep = root / ("k" * (107 - len(f"{root}//plugins/{name}/dra-123456.sock")))
        assert len(str(deep)) > len("/var/lib/kubelet")
        flags = (f"--driver-name={name}", "--no-publish", f"--kubelet-root-dir={deep}")
        kubeconfig = control_plane.service_account_kubeconfig(DRIVER_NAMESPACE, "affinity-driver-nic", node)
        argv = [sys.executable, "-m", "affinity_driver", "run", f"--kubeconfig={kubeconfig}", *flags]
        argv += [f"--cdi-dir={root / 'cdi'}"]
        environment = {**os.environ, "NODE_NAME": node, "POD_UID": str(uuid.uuid4())}
        with (root / "log").open("ab") as log:
            made = subprocess.Popen(argv, env=environment, stdout=log, stderr=log)
        try:
            kubelet = KubeletClient(deep / "plugins_registry")
            wait_for("its socket", kubelet.sockets)
            info = kubelet.register()
            assert info.name == name
            assert len(info.endpoint.encode()) == 107
            assert kubelet.prepare() == {}
            kubelet.close()
        finally:
            made.kill()
            made.wait()


class TestFpga:
    """Programming takes longer than the caller waits: it answers busy, and the retry gets the result."""

    def claim(
        self, cluster: Cluster, namespace: str, node: str, device: str, bitstream: str
    ) -> dict[str, Any]:
        parameters = {"apiVersion": f"{FPGA}/v1", "kind": "FPGAConfig", "bitstream": bitstream}
        config = {"opaque": {"driver": FPGA, "parameters": parameters}}
        name = fresh("c-", 6)
        return allocate(cluster, create_claim(cluster, namespace, name, [config]), node, device, driver=FPGA)

    def test_slow_programming(self, control_plane: Cluster, namespace: str, root: Path, node: str) -> None:
        def loaded(_=0):
            """When the bitstream was written."""
            with suppress(FileNotFoundError):
                return (root / "plugins" / FPGA / "hardware" / "fpga0.json").stat().st_mtime_ns

        with (
            process(control_plane, root, node, "fpga", "--program-seconds=10", "--no-publish"),
            Background("loads", loaded, pause=0.05) as loads,
        ):
            kubelet = KubeletClient(root / "plugins_registry")
            kubelet.register()
            slow = self.claim(control_plane, namespace, node, "fpga0", "x")
            same = self.claim(control_plane, namespace, node, "fpga0", "x")
            other = self.claim(control_plane, namespace, node, "fpga0", "y")
            uids = [body["metadata"]["uid"] for body in (slow, same, other)]
            assert "still in progress" in kubelet.prepare(slow, timeout=4)[uids[0]].error
            assert "in use with another bitstream" in kubelet.prepare(other)[uids[2]].error
            assert kubelet.prepare(same)[uids[1]].error == ""
            assert kubelet.prepare(slow)[uids[0]].error == ""
            first = loaded()
            kubelet.unprepare(slow, same)
            again = self.claim(control_plane, namespace, node, "fpga0", "x")
            assert kubelet.prepare(again)[again["metadata"]["uid"]].error == ""
            assert loaded() == first, "a loaded bitstream was loaded again"
            kubelet.close()
        assert {first, *loads.results} - {None} == {first}, "the bitstream was loaded twice"

    def test_unprepare_waits_for_the_prepare_it_undoes(
        self, control_plane: Cluster, namespace: str, root: Path, node: str
    ) -> None:
        with process(control_plane, root, node, "fpga", "--program-seconds=8", "--no-publish"):
            kubelet = KubeletClient(root / "plugins_registry")
            kubelet.register()
            claim = self.claim(control_plane, namespace, node, "fpga1", "x")
            uid = claim["metadata"]["uid"]
            assert "still in progress" in kubelet.prepare(claim, timeout=4)[uid].error
            assert kubelet.unprepare(claim) == {uid: ""}
            assert list((root / "cdi").iterdir()) == []
            kubelet.close()


class TestBadInput:
    def test_no_node_name(self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
        monkeypatch.delenv("NODE_NAME", raising=False)
        assert cli.main(["run"]) == 2
        assert "--node-name" in capsys.readouterr().err

    def test_outside_a_cluster(
        self, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], root: Path
    ) -> None:
        monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
        assert cli.main(["run", "--node-name=n", f"--kubelet-root-dir={root}"]) == 3
        assert "set --kubeconfig or $KUBECONFIG" in capsys.readouterr().err

    @pytest.mark.parametrize(
        ("text", "expected"),
        [
            ("{", "is not a valid kubeconfig"),
            ("{}", "no current context"),
            (
                "{current-context: a, contexts: [{name: a, context: {cluster: c, user: u}}],"
                " clusters: [{name: c, cluster: {server: 'https://x'}}],"
                " users: [{name: u, user: {exec: {}}}]}",
                "is not a valid kubeconfig",
            ),
        ],
    )
    def test_bad_kubeconfig(
        self, capsys: pytest.CaptureFixture[str], root: Path, text: str, expected: str
    ) -> None:
        path = root / "kubeconfig"
        path.write_text(text)
        assert cli.main(["run", "--node-name=n", f"--kubeconfig={path}", f"--kubelet-root-dir={root}"]) == 3
        assert expected in capsys.readouterr().err

    def test_missing_kubeconfig(self, capsys: pytest.CaptureFixture[str], root: Path) -> None:
        assert cli.main(["run", "--node-name=n", f"--kubeconfig={root / 'absent'}"]) == 3
        assert "No such file" in capsys.readouterr().err

    def test_kubelet_root_too_deep_for_sockets(
        self, control_plane: Cluster, capsys: pytest.CaptureFixture[str], root: Path
    ) -> None:
        deep = root / ("x" * 90)
        arguments = [
            "--node-name=n",
            f"--kubeconfig={control_plane.kubeconfig}",
            f"--kubelet-root-dir={deep}",
        ]
        assert cli.main(["run", *arguments]) == 2
        assert "too long for a socket" in capsys.readouterr().err

    def test_status_of_a_damaged_checkpoint(self, capsys: pytest.CaptureFixture[str], root: Path) -> None:
        folder = root / "plugins" / "nic.sharingaffinity.dev"
        folder.mkdir(parents=True)
        (folder / "checkpoint.json").write_bytes(b"\0")
        assert cli.main(["status", f"--kubelet-root-dir={root}"]) == 3
        assert "not readable" in capsys.readouterr().err
