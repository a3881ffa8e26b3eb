"""Installed, removed and installed again: pods of two subnets compete for one NIC on a real kubelet, and
never share it."""

import json

import pytest
from harness.control_plane.admission import refusals, tolerant
from harness.control_plane.adopted import adoptable
from harness.control_plane.history import History, subnet_of
from harness.control_plane.operator import STEADY_LEASE, command
from harness.control_plane.scheduler import BLIND, UNLISTED, blind_scheduler
from harness.nodes.pods import Pods

from e2e import demo
from e2e.cluster import wait_for
from e2e.errors import ClusterError
from e2e.installation import OPERATOR
from e2e.product import MANIFESTS, NAMESPACE, NIC_DRIVER

DRIVER = f"sharingaffinitydriver/{NIC_DRIVER}"
FLAGS = (*STEADY_LEASE, "--fence-settle=1", "--cool-down=2", f"--scheduler-names=default-scheduler,{BLIND}")


@pytest.fixture
def product(two_nodes, namespace):
    with adoptable(two_nodes, namespace) as made:
        made.operators(*FLAGS)
        two_nodes.kubectl("delete", "-k", str(MANIFESTS / "overlays/default"), timeout=120)
        made.operators(*FLAGS)
        yield made


def tolerating(namespace, name):
    """The manifest of a template for subnet b that tolerates every taint."""
    template = demo.claim_template(f"nic-{name}", "b")
    template["metadata"]["namespace"] = namespace
    tolerant(template["spec"]["spec"])
    return json.dumps(template)


@pytest.mark.local_nodes  # its further scheduler would have to be compiled
def test_two_subnets_never_share_the_nic(two_nodes, product, namespace, tmp_path):
    kubectl, pods = two_nodes.kubectl, Pods(two_nodes, namespace)

    def is_stopped(name):
        wait_for(f"the policy stops {name}", lambda: refusals(two_nodes, namespace, name))
        return pods.device(name) is None

    def scale(replicas):
        kubectl("scale", "deployment", OPERATOR, "--namespace", NAMESPACE, f"--replicas={replicas}")

    # A claim from before the adoption, which the policy on tolerations cannot refuse.
    early = json.loads(tolerating(namespace, "early"))
    two_nodes.apply(early | {"kind": "ResourceClaim", "spec": early["spec"]["spec"]})
    spec = {"sharingAffinity": [{"name": "subnet", "expression": "parameters.subnet"}]}
    kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
    kubectl("apply", "-f", "-", stdin=json.dumps({**kind, "metadata": {"name": NIC_DRIVER}, "spec": spec}))
    kubectl("wait", "--for=condition=Ready", DRIVER, "--timeout=50s")

    with History(two_nodes.kubeconfig, namespace) as history, blind_scheduler(two_nodes, tmp_path):
        pods.start("holder", "a")
        pods.running("holder")
        with pytest.raises(ClusterError, match="must not tolerate every taint"):
            kubectl("apply", "-f", "-", stdin=tolerating(namespace, "late"))
        pods.start("blind", "b", schedulerName=BLIND)
        pods.start("unlisted", "b", schedulerName=UNLISTED)
        pods.start("tolerant", "b", resourceClaims=[{"name": "nic", "resourceClaimName": "nic-early"}])
        assert all(map(is_stopped, ("blind", "unlisted", "tolerant")))

        scale(0)
        kubectl("wait", "--for=delete", "pods", "-l", f"app.kubernetes.io/name={OPERATOR}", "-n", NAMESPACE)
        done = command(two_nodes.kubeconfig, "cleanup", "--yes")
        assert (done.returncode, "first delete" in " ".join(done.stdout.split())) == (1, True)
        pods.start("after-cleanup", "b", schedulerName=BLIND)
        assert is_stopped("after-cleanup")
        scale(1)

        kubectl("wait", "--for=condition=Ready", DRIVER, "--timeout=50s")
        pods.undisturbed("holder")
        pods.end("holder")
        pods.running("blind", "tolerant", "after-cleanup")
    assert history.violations(NIC_DRIVER, 16, subnet_of) == []
    assert pods.device("unlisted") is None
    assert "scheduler unlisted places the pod" in kubectl("events", "-n", namespace, "--for=pod/unlisted")
    assert "FenceBreached" not in kubectl("events", "-n", namespace)
