"""The reading commands on a control plane without anything of ours, and while it gets the operator."""

import json
import os
import subprocess
import sys

import pytest
from harness.builders import apps, recipes
from harness.control_plane.operator import PATIENCE, command, eventually, install, running
from harness.control_plane.priorities import contest
from harness.manual.reader import Reader
from harness.manual.transcripts import sections, steps

from e2e import local
from e2e.controlplane import FEW_CONTROLLERS
from e2e.product import ROOT

pytestmark = pytest.mark.integration

LOCKS = "locks", "--driver=gpu.nvidia.com", "-L", "example.com/tier"
ROW = "offline,online  chat (2), reports"
(DRIVER,) = recipes.objects("gpu-tiers", "SharingAffinityDriver")


def reads(*groups):
    return [{"apiGroups": groups, "resources": ["*"], "verbs": ["get", "list", "watch"]}]


@pytest.fixture
def stage():
    """Two GPUs, of which kube-scheduler has filled one with two tiers."""
    controllers = (*FEW_CONTROLLERS, "statefulset-controller")
    cluster = local.up(local.Options(name=f"pytest-bare-{os.getpid()}", nodes=0, controllers=controllers))
    try:
        cluster.add_node("node-a")
        with contest(cluster) as stage:
            objects = [*recipes.objects("gpu-tiers", "DeviceClass", "ResourceSlice", "ResourceClaimTemplate")]
            for name, tier, replicas in ("chat", "online", 2), ("reports", "offline", 1):
                objects.append(workload := apps.workload("StatefulSet", name, "gpu", replicas=replicas))
                workload["spec"]["template"]["metadata"]["labels"]["example.com/tier"] = tier
            text = "\n".join(map(json.dumps, objects)).replace("node-g", "node-a")
            cluster.kubectl("-n", stage.namespace, "apply", "-f", "-", stdin=text)
            cluster.kubectl("-n", stage.namespace, "rollout", "status", "statefulsets", timeout=120)
            yield stage
    finally:
        cluster.down()


def test_commands_answer_before_and_after_the_installation(stage, tmp_path):
    reader = Reader(stage.cluster, stage.namespace, tmp_path)
    reader.take(next(steps(sections((ROOT / "docs/tasks/files.md").read_text())["Make a dump"])), None)
    table = command(stage.cluster.kubeconfig, *LOCKS, "-f", tmp_path / "dump.yaml").stdout
    assert ROW in table
    assert (
        "2 devices: 1 clean, 1 shared, 1 mixed. Some pods share a device, although another is clean." in table
    )

    # Without a right for our API group, the server answers 403 instead of 404.
    groups = "", "apps", "policy", "resource.k8s.io", "storage.k8s.io", "scheduling.k8s.io", "node.k8s.io"
    viewer = stage.caller("viewer", rules=reads(*groups))
    blind = stage.caller("blind", rules=reads("resource.k8s.io"))
    eventually("the roles", lambda: command(blind, *LOCKS).returncode == 0)
    done = command(blind, *LOCKS)
    assert "claim:chat-0" in done.stdout
    assert "1 with unknown pods" in done.stdout
    assert "cannot get Pods" in done.stderr

    reader.write("driver.json", json.dumps(DRIVER))
    for caller in stage.cluster.kubeconfig, viewer:
        for argv, answer in (
            (LOCKS, table),
            (("capacity",), "no devices with sharing affinity found"),
            (("explain", "pod", f"{stage.namespace}/chat-0"), "node-a"),
        ):
            done = command(caller, *argv)
            assert (done.returncode, done.stderr) == (0, "")
            assert answer in done.stdout
        done = command(caller, "simulate", "--cluster", "-f", tmp_path / "driver.json")
        assert done.returncode == 0, done.stderr
        assert "is not installed" in done.stderr
        assert "gpu-0 is mixed" in done.stderr
        assert "cannot" not in done.stderr

    watch_the_installation(stage, viewer, tmp_path / "watch.txt")


def watch_the_installation(stage, viewer, output):
    def shows(text):
        eventually(text, lambda: text in output.read_text().rpartition("NODE")[2])

    argv = [sys.executable, "-m", "sharing_affinity", *LOCKS, "--watch", f"--kubeconfig={viewer}"]
    with output.open("w") as file:
        process = subprocess.Popen(argv, stdout=file)
    try:
        shows(ROW)
        # No pod changes, so only the watch of the slices can show this.
        removal = '--patch=[{"op": "remove", "path": "/spec/devices/1"}]'
        stage.cluster.kubectl("patch", "resourceslice", "node-a-gpus", "--type=json", removal)
        shows("1 device: 0 clean")
        stage.cluster.kubectl("-n", stage.namespace, "label", "pod/chat-0", "example.com/tier-")
        shows("<none>,offline,online")
        stage.cluster.kubectl("-n", stage.namespace, "label", "pod/chat-0", "example.com/tier=online")
        right = [{"op": "add", "path": "/rules/-", "value": reads("sharingaffinity.dev")[0]}]
        stage.cluster.kubectl(
            "patch", f"clusterrole/viewer-{stage.tag}", "--type=json", "-p", json.dumps(right)
        )
        kubeconfig = install(stage.cluster)
        with running(kubeconfig, "--fence-settle=0"):
            stage.cluster.apply(DRIVER)
            shows("Locked,Mixed")
            shows("key tier of driver")
            shows("1 shared, 1 mixed.")
    finally:
        process.terminate()
        process.wait(PATIENCE)
