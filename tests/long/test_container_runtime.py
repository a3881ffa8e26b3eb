"""A real kubelet, containerd and runc start containers from our CDI files, also in a user namespace.

The usual test nodes cannot run such pods: their runc may be too old, only root may enter their folders, and
their simulated boot ID covers a file in /proc, so that no user namespace may mount another /proc.
"""

import json
import os
import re
import sys

import pytest
from harness.driver.nic import allocate
from harness.machines import runc

from e2e import fixtures, images, local, node
from e2e.cluster import wait_for
from e2e.options import Options
from e2e.product import FPGA_DRIVER, Product

pytestmark = [pytest.mark.e2e, pytest.mark.local_nodes]
NODE = "node-a"
ZEROS = '"' + r"\x00" * 8 + '"'
RENAMING = """\
from affinity_driver.profiles import fpga
from affinity_driver.profiles.base import DeviceNode, Mount, ShareProfile


class Renaming(fpga.FpgaProfile, ShareProfile):
    def prepare_share(self, share, name):
        if share.device == "fpga0":
            return [DeviceNode("/dev/zero"), Mount("/dev/fpga0", "/dev/zero", read_only=False)]
        return [DeviceNode("/dev/fpga1", "/dev/zero")]
"""


@pytest.fixture(scope="module")
def cluster(request):
    text = node.CONTAINERD.replace("{node}/containerd/state", "/run/containerd/state")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(node, "CONTAINERD", f'{text}      BinaryName = "{runc.program()}"\n')
        patch.setattr(node, "MACHINE", re.sub(r"mount .*boot_id\n", "", node.MACHINE))
        for started in fixtures._started(request, Options(name=f"pytest-userns-{os.getpid()}", nodes=1)):
            local.wait_usable(started, "default")
            started.apply(
                {
                    "apiVersion": "resource.k8s.io/v1",
                    "kind": "DeviceClass",
                    "metadata": {"name": "fpga"},
                    "spec": {},
                }
            )
            yield started


@pytest.fixture
def start_driver(cluster):
    with Product(cluster) as product:

        def start(name, profile="fpga"):
            folders = cluster.node(NODE)
            argv = [
                *(sys.executable, "-m", "affinity_driver", "run", f"--profile={profile}"),
                *(f"--driver-name={name}", f"--node-name={NODE}", f"--kubeconfig={cluster.kubeconfig}"),
                *(f"--kubelet-root-dir={folders.kubelet_root}", f"--cdi-dir={folders.cdi}"),
                "--program-seconds=0",
            ]
            process = product._start(name, argv)
            wait_for("driver registered", lambda: b"registered with" in process.log.read_bytes())

        yield start
        cluster.kubectl("delete", "pods", "--all", timeout=120)


def create_pod(cluster, name, driver, device="fpga0", bitstream="codec", **spec):
    parameters = {"apiVersion": f"{FPGA_DRIVER}/v1", "kind": "FPGAConfig", "bitstream": bitstream}
    devices = {
        "requests": [{"name": "fpga", "exactly": {"deviceClassName": "fpga"}}],
        "config": [{"opaque": {"driver": driver, "parameters": parameters}}],
    }
    claims = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
    claim = cluster.request("POST", claims, {"metadata": {"name": name}, "spec": {"devices": devices}})
    allocate(cluster, claim, NODE, device, driver=driver)
    container = {
        "name": "main",
        "image": images.TEST,
        "resources": {"claims": [{"name": "fpga"}]},
        "securityContext": {"runAsUser": 1000},
    }
    spec |= {
        "containers": [container],
        "resourceClaims": [{"name": "fpga", "resourceClaimName": name}],
        "terminationGracePeriodSeconds": 1,
    }
    cluster.request("POST", "/api/v1/namespaces/default/pods", {"metadata": {"name": name}, "spec": spec})


def inside(cluster, pod, *command):
    return cluster.kubectl("exec", pod, "--", "/test", *command).strip()


def environment(cluster, pod):
    cluster.kubectl("wait", "--for=condition=Ready", f"pod/{pod}", "--timeout=120s", timeout=130)
    return dict(line.split("=", 1) for line in inside(cluster, pod, "env").splitlines())


def failure(cluster, pod):
    def messages():
        selector = f"--field-selector=involvedObject.name={pod},reason=Failed"
        return [
            event["message"]
            for event in json.loads(cluster.kubectl("get", "events", selector, "-ojson"))["items"]
        ]

    return wait_for(f"pod {pod} to fail", messages)[0]


def test_pods_with_and_without_a_user_namespace_share_the_mock_fpga(cluster, start_driver):
    start_driver(FPGA_DRIVER)
    pods = {"mapped": False, "usual": True}
    for pod, host_users in pods.items():
        create_pod(cluster, pod, FPGA_DRIVER, hostUsers=host_users)
    for pod in pods:
        seen = environment(cluster, pod)
        assert inside(cluster, pod, "open", seen["FPGA_DEVICE_FILE"]) == f"Dc{ZEROS}"
        assert inside(cluster, pod, "open", f"/dev/{seen['FPGA_DEVICE']}") == ZEROS
        assert inside(cluster, pod, "open", f"/run/fpga/{seen['FPGA_SHARE_ID']}/bitstream") == r'"codec\n"'
    assert len(list(cluster.node(NODE).kubelet_root.glob("pods/*/userns"))) == 1


def test_a_renamed_device_stops_only_pods_in_a_user_namespace(cluster, start_driver, tmp_path):
    """The list for user namespaces in the docstring of affinity_driver.profiles.base."""
    (tmp_path / "renaming.py").write_text(RENAMING)
    start_driver("renaming.example.com", str(tmp_path / "renaming.py"))
    for device in ("fpga0", "fpga1"):
        create_pod(cluster, f"mapped-{device}", "renaming.example.com", device, hostUsers=False)
        create_pod(cluster, f"usual-{device}", "renaming.example.com", device)
    assert "failed to set MOUNT_ATTR_IDMAP on /dev/zero" in failure(cluster, "mapped-fpga0")
    assert "no such file or directory" in failure(cluster, "mapped-fpga1")
    for pod in ("usual-fpga0", "usual-fpga1"):
        assert (
            inside(cluster, pod, "open", f"/dev/{environment(cluster, pod)['FPGA_DEVICE']}") == f"Dc{ZEROS}"
        )


@pytest.mark.parametrize(
    ("driver", "bitstream"), [("5g.example.com", "codec"), ("text.example.com", "é\U0001f680\U00020bb7")]
)
def test_a_name_or_value_that_needs_another_form_in_cdi(cluster, start_driver, driver, bitstream):
    start_driver(driver)
    pod = driver.partition(".")[0]
    create_pod(cluster, pod, driver, bitstream=bitstream)
    assert environment(cluster, pod)["FPGA_BITSTREAM"] == bitstream
