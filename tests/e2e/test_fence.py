"""An adopted driver on real kubelets: a pod with another subnet waits through an administrator's mistakes,
and ``doctor`` and ``explain`` say what is true at each step."""

import json

import pytest
from harness.cli.health import doctor, explain
from harness.control_plane.adopted import adoptable
from harness.control_plane.operator import STEADY_LEASE
from harness.nodes.pods import Pods

from e2e.cluster import wait_for
from e2e.errors import ClusterError
from e2e.installation import OPERATOR
from e2e.product import NAMESPACE, NIC_DRIVER

RULE = f"devicetaintrule/sharing-affinity-{NIC_DRIVER}"
DRIVER = f"sharingaffinitydriver/{NIC_DRIVER}"


@pytest.fixture
def installed(two_nodes, namespace):
    with adoptable(two_nodes, namespace) as made:
        made.operators(*STEADY_LEASE, "--fence-settle=1", "--cool-down=2")
        yield made


def test_a_third_pod_waits_until_the_holders_end(two_nodes, installed, namespace):
    kubectl, admin, pods = two_nodes.kubectl, two_nodes.kubeconfig, Pods(two_nodes, namespace)

    def declare(expression):
        spec = {"sharingAffinity": [{"name": "subnet", "expression": expression}]}
        kind = {"apiVersion": "sharingaffinity.dev/v1alpha1", "kind": "SharingAffinityDriver"}
        kubectl(
            "apply", "-f", "-", stdin=json.dumps({**kind, "metadata": {"name": NIC_DRIVER}, "spec": spec})
        )

    def waits(wrong=(), causes=("LOCKED",)):
        wait_for(f"doctor finds {wrong or 'nothing'}", lambda: set(doctor(admin)["wrong"]) == set(wrong))
        code, _, found = explain(admin, namespace, "third")
        assert (code, found, pods.device("third")) == (1, set(causes), None)
        pods.undisturbed("first", "second")

    declare("parameters.subnet")
    kubectl("wait", "--for=condition=Ready", DRIVER, "--timeout=50s")
    pods.start("first", "a")
    pods.start("second", "a")
    pods.running("first", "second")
    assert pods.device("first") == pods.device("second") == "eth1"
    pods.start("third", "b")
    waits()

    for attempt in (("delete", RULE), ("patch", RULE, "-p", '{"spec":{"taint":{"effect":"None"}}}')):
        with pytest.raises(ClusterError, match="To renew the rule"):
            kubectl(*attempt)
    with pytest.raises(ClusterError, match="compilation failed"):
        declare("parameters.(")
    waits()

    declare("parameters.subnett")
    kubectl("wait", "--for=condition=ExtractorsHealthy=False", DRIVER, "--timeout=50s")
    waits(["object", "devices"], ["FAILED_EXTRACTOR"])
    declare("parameters.subnet")
    installed.kill_leader()
    waits()

    kubectl("scale", "deployment", OPERATOR, "--namespace", NAMESPACE, "--replicas=0")
    kubectl(
        "wait", "--for=delete", "pods", "-l", f"app.kubernetes.io/name={OPERATOR}", "--namespace", NAMESPACE
    )
    waits(["leader"], ["LOCKED", "NO_LEADER"])
    pods.end("first", "second")
    assert explain(admin, namespace, "third") == (1, "OperatorUnavailable", {"NO_LEADER"})
    kubectl("scale", "deployment", OPERATOR, "--namespace", NAMESPACE, "--replicas=1")
    pods.running("third")
