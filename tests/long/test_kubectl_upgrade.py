"""Upgrade 0.1.0-c with kubectl, roll it back, and install again, while pods use the NIC."""

import json

import pytest
from compatibility import manual
from harness.control_plane.admission import refusals, tolerant
from harness.control_plane.history import History, subnet_of
from harness.control_plane.operator import STEADY_LEASE
from harness.nodes.own_nodes import own_nodes
from harness.nodes.pods import Pods

from e2e import backends, demo, revisions
from e2e.cluster import wait_for
from e2e.errors import ClusterError
from e2e.installation import AsPods
from e2e.product import MANIFESTS, NIC_DRIVER

pytestmark = pytest.mark.e2e

FLAGS = (*STEADY_LEASE, "--fence-settle=1")


@pytest.fixture
def cluster():
    """Other tests leave today's policies in the session's cluster, and the old release must not have them."""
    with own_nodes(backends.of_tests(), "kubectl") as made:
        yield made


def test_upgrade_roll_back_and_install_again(cluster, tmp_path):
    namespace = "default"
    node, pods = cluster.nodes()[0], Pods(cluster, namespace)
    release = "adbb6aa"  # the steps after the rollback delete policies that later releases need
    old, new = AsPods(cluster, node, revisions.extract(release, tmp_path), release), AsPods(cluster, node)
    template = demo.claim_template("nic-tolerant", "b")
    template["metadata"]["namespace"] = namespace
    tolerant(template["spec"]["spec"])

    def is_refused():
        try:
            cluster.kubectl("create", "--dry-run=server", "-f", "-", stdin=json.dumps(template))
        except ClusterError as error:
            return "must not tolerate every taint" in str(error)
        return False

    def serves(name):
        pods.start(name, "a")
        pods.running(name)
        pods.undisturbed("holder")
        assert (pods.device(name), pods.device("waiter")) == ("eth1", None)

    cluster.apply(template | {"kind": "ResourceClaim", "spec": template["spec"]["spec"]})
    try:
        old.driver("--fence-settle=1", "--devices=1")
        old.operators(*FLAGS)
        with History(cluster.kubeconfig, namespace) as history:
            pods.start("holder", "a")
            pods.running("holder")
            pods.start("waiter", "b")
            wait_for("the old policy", is_refused)
            for name, product, steps in (
                ("upgraded", new, []),
                ("rolled-back", old, manual.steps("After a rollback without Helm")),
                ("upgraded-again", new, []),
            ):
                product.operators(*FLAGS)
                manual.run(cluster, *steps)
                assert is_refused()
                serves(name)
            manual.run(cluster, *manual.steps("Finish the upgrade"))
            cluster.kubectl("delete", "-k", str(MANIFESTS / "overlays/default"), timeout=120)
            new.operators(*FLAGS)
            serves("installed-again")
            wait_for("the new policy", is_refused)
            pods.start("tolerant", "b", resourceClaims=[{"name": "nic", "resourceClaimName": "nic-tolerant"}])
            wait_for("the second fence", lambda: refusals(cluster, namespace, "tolerant"))
        assert history.violations(NIC_DRIVER, 16, subnet_of) == []
    finally:
        pods.end(*pods.names())
        old.stop()
