"""Upgrade 0.1.0-c with kubectl, roll it back, and install again, while pods use the NIC."""

import json

from compatibility import manual
from harness.admission import refusals, tolerant
from harness.history import History, subnet_of
from harness.operator import STEADY_LEASE
from harness.pods import Pods

from e2e import demo, revisions
from e2e.cluster import wait_for
from e2e.errors import ClusterError
from e2e.installation import AsPods
from e2e.product import MANIFESTS, NIC_DRIVER

FLAGS = (*STEADY_LEASE, "--fence-settle=1")


def test_upgrade_roll_back_and_install_again(two_nodes, namespace, tmp_path):
    node, pods = two_nodes.nodes()[0], Pods(two_nodes, namespace)
    release = "adbb6aa"  # the steps after the rollback delete policies that later releases need
    old, new = AsPods(two_nodes, node, revisions.extract(release, tmp_path), release), AsPods(two_nodes, node)
    template = demo.claim_template("nic-tolerant", "b")
    template["metadata"]["namespace"] = namespace
    tolerant(template["spec"]["spec"])

    def is_refused():
        try:
            two_nodes.kubectl("create", "--dry-run=server", "-f", "-", stdin=json.dumps(template))
        except ClusterError as error:
            return "must not tolerate every taint" in str(error)
        return False

    def serves(name):
        pods.start(name, "a")
        pods.running(name)
        pods.undisturbed("holder")
        assert (pods.device(name), pods.device("waiter")) == ("eth1", None)

    two_nodes.apply(template | {"kind": "ResourceClaim", "spec": template["spec"]["spec"]})
    try:
        old.driver("--fence-settle=1", "--devices=1")
        old.operators(*FLAGS)
        with History(two_nodes.kubeconfig, namespace) as history:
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
                manual.run(two_nodes, *steps)
                assert is_refused()
                serves(name)
            manual.run(two_nodes, *manual.steps("Finish the upgrade"))
            two_nodes.kubectl("delete", "-k", str(MANIFESTS / "overlays/default"), timeout=120)
            new.operators(*FLAGS)
            serves("installed-again")
            wait_for("the new policy", is_refused)
            pods.start("tolerant", "b", resourceClaims=[{"name": "nic", "resourceClaimName": "nic-tolerant"}])
            wait_for("the second fence", lambda: refusals(two_nodes, namespace, "tolerant"))
        assert history.violations(NIC_DRIVER, 16, subnet_of) == []
    finally:
        pods.end(*pods.names())
        old.stop()
