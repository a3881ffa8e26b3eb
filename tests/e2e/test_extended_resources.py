"""A Deployment that was written for a device plugin shares a NIC on real kubelets, before and after the
adoption of its driver."""

import json

import pytest
from harness.control_plane import extended as x
from harness.control_plane.adopted import adoptable
from harness.control_plane.operator import STEADY_LEASE, command
from harness.nodes.pods import Pods

from e2e import demo, images
from e2e.cluster import wait_for
from e2e.product import NIC_DRIVER

CLASSES = {"a": "nic-a.example.com", "b": "nic-b.example.com"}
DRIVER = {
    "apiVersion": "sharingaffinity.dev/v1alpha1",
    "kind": "SharingAffinityDriver",
    "metadata": {"name": NIC_DRIVER},
    "spec": {"sharingAffinity": [{"name": "subnet", "expression": "parameters.subnet"}]},
}


def device_class(subnet):
    (config,) = demo.claim_template("", subnet)["spec"]["spec"]["devices"]["config"]
    spec = {
        "selectors": [{"cel": {"expression": f'device.driver == "{NIC_DRIVER}"'}}],
        "config": [{"opaque": config["opaque"]}],
        "extendedResourceName": f"example.com/nic-{subnet}",
    }
    metadata = {"name": CLASSES[subnet]}
    return {"apiVersion": "resource.k8s.io/v1", "kind": "DeviceClass", "metadata": metadata, "spec": spec}


def container(name, subnet, run="pause", amount=1):
    limits = {f"example.com/nic-{subnet}": amount}
    return x.container(limits, name, image=images.TEST, imagePullPolicy="Never", command=["/test", run])


def workload(kind, name, *containers, pod=(), **spec):
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": containers, **dict(pod)},
    }
    version = "batch/v1" if kind == "Job" else "apps/v1"
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name},
        "spec": {"template": template, **spec},
    }


def seen(output):
    """The device and the subnet in the environment of a container."""
    variables = dict(line.split("=", 1) for line in output.splitlines())
    return tuple(variables[name] for name in ("NIC_DEVICE", "NIC_SUBNET") if name in variables)


@pytest.fixture
def installed(two_nodes, namespace):
    with adoptable(two_nodes, namespace) as made:
        try:
            made.driver("--no-affinity", "--devices=2")
            wait_for(
                "the second NIC", lambda: "eth2" in two_nodes.kubectl("get", "resourceslices", "-o", "json")
            )
            made.operators(*STEADY_LEASE, "--fence-settle=1", "--cool-down=2", overlay="extended-resources")
            two_nodes.apply(*map(device_class, CLASSES))
            yield made
        finally:
            two_nodes.kubectl("delete", "deployments,jobs", "--all", "--namespace", namespace)
            two_nodes.kubectl("delete", "deviceclasses", *CLASSES.values(), "--ignore-not-found")
            x.turn_off(two_nodes)


def test_a_deployment_keeps_its_manifest(two_nodes, installed, namespace, tmp_path):
    pods = Pods(two_nodes, namespace)

    def kubectl(*arguments, **options):
        return two_nodes.kubectl("--namespace", namespace, *arguments, **options)

    def serve(replicas):
        """Apply the Deployment. Returns its pods, and the devices and subnets that their containers see."""
        selector = {"matchLabels": {"app": "web"}}
        manifest = workload("Deployment", "web", container("main", "a"), replicas=replicas, selector=selector)
        kubectl("apply", "-f", "-", stdin=json.dumps(manifest))
        names = wait_for("the replicas", lambda: len(found := pods.names()) == replicas and found)
        pods.running(*names)
        return names, {seen(kubectl("exec", name, "--", "/test", "env")) for name in names}

    first, shared = serve(2)
    ((device, subnet),) = shared
    assert subnet == "a"

    file = tmp_path / "driver.json"
    file.write_text(json.dumps(DRIVER))
    assert command(two_nodes.kubeconfig, "preflight", "-f", str(file)).returncode == 1
    for name in CLASSES.values():
        x.label(two_nodes, name, namespace)
    checked = command(two_nodes.kubeconfig, "preflight", "-f", str(file))
    assert checked.returncode == 0, checked.stdout
    assert serve(3)[1] == shared

    kubectl("apply", "-f", str(file))
    kubectl(
        "wait", "--for=condition=Ready", f"sharingaffinitydriver/{NIC_DRIVER}", "--timeout=100s", timeout=110
    )
    assert serve(4)[1] == shared
    pods.undisturbed(*first)

    inner = {"restartPolicy": "Never", "initContainers": [container("init", "b", "env")]}
    job = workload("Job", "job", container("main", "b", "env"), container("plain", "b", "env", 0), pod=inner)
    kubectl("apply", "-f", "-", stdin=json.dumps(job))
    kubectl("wait", "--for=condition=Complete", "job/job", "--timeout=100s", timeout=110)
    init, main, plain = (seen(kubectl("logs", "job/job", "-c", name)) for name in ("init", "main", "plain"))
    (other,) = {"eth1", "eth2"} - {device}
    assert (init, main, plain) == ((other, "b"), (other, "b"), ())
