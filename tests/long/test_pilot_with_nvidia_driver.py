"""The page on a pilot, with NVIDIA's driver on one of two real kubelets.

An amount in the status of the other node stands for the device plugin. kube-scheduler sees no more of one.
"""

import json
import re

import pytest
import yaml
from harness.control_plane import extended
from harness.control_plane.operator import install, running
from harness.manual.reader import Reader
from harness.manual.transcripts import sections, steps
from harness.nodes.own_nodes import own_nodes
from harness.nodes.scene import SETTLE
from harness.released_drivers.node import Node
from harness.released_drivers.nvidia import Nvidia, gpu, rendered_chart

from e2e.cluster import wait_for
from e2e.product import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]

PAGE = (ROOT / "docs/tasks/pilot.md").read_text()
VALUES = yaml.safe_load(re.search(r"```yaml\n(.*?)```", PAGE, re.DOTALL)[1])
OF_PLUGIN, OF_PILOT = "nvidia.com/gpu", "example.com/shared-gpu"


@pytest.fixture
def cluster():
    with own_nodes("local", "pilot", nodes=2) as made:
        # A kubelet keeps the name of a plugin that has left.
        for name, count in (("node-a", "0"), ("node-b", "4")):
            status = {field: {OF_PLUGIN: count} for field in ("capacity", "allocatable")}
            made.kubectl("patch", "node", name, "--subresource=status", "-p", json.dumps({"status": status}))
        yield made


def nodes_of_the_driver(cluster):
    (daemons,) = (one for one in rendered_chart(VALUES) if one["kind"] == "DaemonSet")
    labels = daemons["spec"]["template"]["spec"]["nodeSelector"].items()
    return cluster.kubectl("get", "nodes", "-o", "name", "-l", ",".join(map("=".join, labels))).split()


def start_with_the_plugin(node, name):
    node.start(name, limits={OF_PLUGIN: "1"})
    spec = node.running(name)["spec"]
    assert (spec["nodeName"], spec.get("resourceClaims")) == ("node-b", None)


def test_pods_of_the_device_plugin_start_throughout_a_pilot(cluster, tmp_path):
    page, reader, kubeconfig = sections(PAGE), Reader(cluster, "default", tmp_path), install(cluster)
    extended.turn_on(cluster)
    node = Node(Nvidia(cluster, VALUES))
    with running(kubeconfig, SETTLE):
        reader.follow(page["Move a node to the DRA driver"])
        assert nodes_of_the_driver(cluster) == ["node/node-a"]
        node.driver.start()
        start_with_the_plugin(node, "before")

        reader.follow(page["Adopt the driver"])
        wait_for("the conversion", lambda: extended.converts(cluster, "shared-gpu.example.com"))
        reader.follow(page["Move a workload"])
        assert {gpu(node, name) for name in node.pods() if name.startswith("chat")} == {"gpu-0", "gpu-1"}
        start_with_the_plugin(node, "during")

        for command in ("sharing-affinity preflight -f pilot.yaml", "kubectl get sad -o json"):
            said = " ".join(reader.execute(command.split()).stdout.split())
            assert f"pods that request {OF_PLUGIN} keep using the device plugin" in said
        reader.write("all.yaml", (tmp_path / "pilot.yaml").read_text().replace(OF_PILOT, OF_PLUGIN))
        refusal = ("...", f"wrong conversion a device plugin offers {OF_PLUGIN} on node-b...", "...")
        reader.check("sharing-affinity preflight -f all.yaml", refusal)

    node.start("waiter", limits={OF_PILOT: "1"})
    node.event("waiter", "FailedScheduling")
    start_with_the_plugin(node, "without-operator")
    assert [name for name, pod in node.pods().items() if pod["status"]["phase"] != "Running"] == ["waiter"]

    with running(kubeconfig, SETTLE):
        assert gpu(node, "waiter")
        node.delete("waiter")
        end_adoption, give_back = steps(page["Undo"])
        reader.take(end_adoption, None)
        start_with_the_plugin(node, "after")
        node.driver.kill()
        reader.take(give_back, None)
        assert nodes_of_the_driver(cluster) == []
        wait_for("nothing to remain", lambda: not cluster.kubectl("get", "devicetaintrules,resourceclaims"))
