"""The project of docs/tasks/python-driver.md on real kubelets, with its kustomization and commands."""

import json
import os
import re
import shutil
import sys
from dataclasses import replace
from pathlib import Path

import pytest
from harness.control_plane.operator import STEADY_LEASE
from harness.manual import tutorial
from harness.manual.reader import Reader
from harness.plugins import sizes

from e2e import images, versions
from e2e.cluster import wait_for
from e2e.images import archives, bytecode
from e2e.installation import AsPods
from e2e.oci import Layer, write_archive
from e2e.product import ROOT
from sharing_affinity.api import names

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]
DRIVER = "crypto.example.com"


def on_page(pattern):
    (found,) = re.findall(pattern, tutorial.TEXT)
    return found


def build_image(project, root, name):
    """Follow the Dockerfile without Docker: pip runs on this host, and installs into a layer.

    Python and the locked dependencies are layers of the driver's image, in place of FROM and of downloads.
    """
    (base, dependencies, _), config = archives._contents(archives.DRIVER, ROOT, versions.go_architecture())
    pip = {"PATH": f"{Path(sys.executable).parent}:{os.defpath}", "PIP_NO_DEPS": "1", **tutorial.OFFLINE}
    if not (project / "wheels").exists():
        tutorial.run(project, {**pip, "CLONE": str(ROOT)}, on_page(r"pip wheel .*"))
    (root / "project").mkdir(parents=True)
    for word, rest in re.findall(r"(?m)^(\w+) (.*)", (project / "Dockerfile").read_text()):
        match word:
            case "COPY":
                source, target = rest.split()
                copy = shutil.copytree if (project / source).is_dir() else shutil.copy
                copy(project / source, f"{root}{target}")
            case "RUN":
                tutorial.run(root, {**pip, "PIP_TARGET": "app"}, rest.replace(" /", " ./"))
            case "ENV":
                name, value = rest.split("=")
                config = replace(config, environment={**config.environment, name: value})
            case "ENTRYPOINT":
                config = replace(config, entrypoint=json.loads(rest))
            case _:
                assert word in ("ARG", "FROM")
    layer = Layer()
    layer.tree(root / "app", archives.APPLICATION)
    bytecode.add(layer)
    for script in (root / "app/bin").iterdir():
        layer.file(f"usr/local/bin/{script.name}", b"#!/usr/local/bin/python3\n" + script.read_bytes(), 0o755)
    archive = root / "image.tar"
    write_archive(archive, [name], [base, dependencies, layer.content()], config)
    return archive


@pytest.fixture
def follow(two_nodes, namespace, tmp_path, whole):
    """Runs the page's commands between two headings, on a cluster with the operator."""
    installed = AsPods(two_nodes, two_nodes.nodes()[0])
    reader = Reader(two_nodes, namespace, tmp_path)
    project = tutorial.copy(tmp_path)
    # The nodes cannot pull busybox. The driver's image has the same programs.
    pods = project / "try.yaml"
    pods.write_text(re.sub(r"busybox\S*", images.DRIVER, pods.read_text()))

    def follow(start, end):
        for script, expected in tutorial.commands(start, end):
            if built := re.match(r"docker build -t (\S+:(\S+))", script):
                archive = build_image(project, tmp_path / built[2], built[1])
                two_nodes.load(archive)
                archive.unlink()
            elif script.startswith("kubectl get") or "CRYPTO_FIPS" in script:
                reader.check(script, expected)  # waits for the output; `verify` gets no second chance
            elif whole or not script.startswith(("sharing-affinity verify", "DRIVERS=")):
                tutorial.run(project, reader.environment, script, expected)

    try:
        named = () if whole else ("--self-tainting-drivers=" + on_page(r"(?m)^DRIVERS=(.*)"),)
        installed.operators(*STEADY_LEASE, "--fence-settle=1", *named)
        yield follow
    finally:
        for script, _ in tutorial.commands("Undo", "What's next"):
            tutorial.run(project, reader.environment, script.replace("delete", "delete --ignore-not-found"))
        installed.stop()


# Only the whole run restarts the operator, rolls back, and runs `verify`. Each takes half a minute.
@pytest.mark.parametrize("whole", sizes.first(1, [False, True]))
def test_the_driver_is_deployed_used_upgraded_and_removed(two_nodes, namespace, tmp_path, follow, whole):
    def sessions():
        return [path for node in two_nodes.nodes() for path in node.plugins.glob(f"{DRIVER}/*/sessions/*")]

    def in_pod(pod, *command):
        return two_nodes.kubectl("exec", "-n", namespace, pod["metadata"]["name"], "--", *command).strip()

    def locks_with(*keys):
        """Wait until the operator uses these keys in both pools. Returns the lock of each device in use."""

        def pools():
            found = two_nodes.request("GET", f"/apis/{names.API_VERSION}/sharingaffinitypools")["items"]
            return [pool for pool in found if pool["spec"]["driver"] == DRIVER]

        wait_for("the keys", lambda: [pool["status"]["keys"] for pool in pools()] == [[*keys]] * 2)
        return {
            (pool["spec"]["pool"], device["name"]): (device["state"], device.get("lock"))
            for pool in pools()
            for device in pool["status"]["devices"]
            if device["state"] != "Clean"
        }

    def blue_is_joined(replicas):
        """Scale up the Deployment whose first pod is older than the upgrade."""
        (place,) = devices["blue"]
        two_nodes.kubectl("scale", "-n", namespace, "deployment/blue", f"--replicas={replicas}")
        two_nodes.kubectl("rollout", "status", "-n", namespace, "deployment/blue", "--timeout=1m", timeout=70)
        pods = two_nodes.request("GET", f"/api/v1/namespaces/{namespace}/pods?labelSelector=app=blue")[
            "items"
        ]
        places = [(pod["spec"]["nodeName"], in_pod(pod, "printenv", "CRYPTO_DEVICE")) for pod in pods]
        return places == [place] * replicas

    follow("Build the image", "Add an optional key")
    devices = {"red": set(), "blue": set()}
    for pod in two_nodes.request("GET", f"/api/v1/namespaces/{namespace}/pods")["items"]:
        device = in_pod(pod, "printenv", "CRYPTO_DEVICE")
        assert len(in_pod(pod, "od", "-An", "-tx1", "-N4", f"/dev/{device}").split()) == 4
        devices[pod["metadata"]["labels"]["app"]].add((pod["spec"]["nodeName"], device))
    assert len(devices["red"]) == len({node for node, _ in devices["red"]})
    assert devices["red"].isdisjoint(devices["blue"])
    assert sorted(len(list(session.iterdir())) for session in sessions()) == [1, 4, 4, 4]

    tutorial.add_optional_key(tmp_path / tutorial.PROJECT.name)
    follow("Add an optional key", "Undo")
    locks = {place: ("Locked", {"keyRing": ring}) for ring, places in devices.items() for place in places}
    wait_for("the same locks", lambda: locks_with("fips", "keyRing") == locks)
    assert blue_is_joined(2)
    if whole:
        parameter = two_nodes.kubectl("get", "deviceclass", "sharing-affinity-fence", "-o", "json")
        assert f"owners.sharingaffinity.dev/{DRIVER}" in parameter
        daemon_set = ("-n", "crypto-driver", "daemonset/crypto-driver")
        two_nodes.kubectl("rollout", "undo", *daemon_set)
        two_nodes.kubectl("rollout", "status", *daemon_set, "--timeout=2m", timeout=130)
        assert locks_with("keyRing") == locks
        assert blue_is_joined(3)

    follow("Undo", "What's next")
    assert sessions() == []
    assert [path for node in two_nodes.nodes() for path in node.cdi.glob(f"{DRIVER}*")] == []
    assert DRIVER not in two_nodes.kubectl("get", "resourceslices,sharingaffinityslices,deviceclasses")
