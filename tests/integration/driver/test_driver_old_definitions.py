"""A driver with an optional key runs while the custom resource definitions are upgraded and restored."""

import yaml
from harness.driver.nic import driver_options, pool_objects, publish_again, running

from affinity_driver.publish import publisher
from e2e.cluster import wait_for
from e2e.product import DRIVER_NAMESPACES, ROOT, Product

NODE = "node-a"
DEFINITION = ROOT / "crds/sharingaffinity.dev_sharingaffinityslices.yaml"


def test_an_optional_key_is_never_published_without_its_default(own_control_plane, root, monkeypatch):
    cluster, old = own_control_plane, yaml.safe_load(DEFINITION.read_text())
    spec = old["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"]
    del spec["properties"]["sharingAffinity"]["items"]["properties"]["default"]
    cluster.kubectl("delete", "-f", str(DEFINITION))
    cluster.apply(old)
    Product(cluster).install("driver-nic")
    cluster.add_node(NODE)
    kubeconfig = cluster.service_account_kubeconfig(DRIVER_NAMESPACES["nic"], "affinity-driver-nic", NODE)
    monkeypatch.setattr(publisher, "CALM_WINDOW", 0.0)

    def after_a_pass():
        publish_again(made.driver)
        _, (metadata,) = pool_objects(cluster, NODE)
        keys = {key["name"]: key.get("default") for key in metadata["spec"]["sharingAffinity"]}
        return keys, metadata["status"]["conditions"][0]["reason"], metadata["spec"]["pool"]["generation"]

    with running(driver_options(root, NODE), kubeconfig) as made:
        wait_for("the pool", lambda: all(pool_objects(cluster, NODE)))
        assert after_a_pass() == after_a_pass() == ({"subnet": None}, "DroppedFields", 1)
        events = cluster.kubectl("get", "events", "--field-selector=reason=DroppedFields")
        assert "drops the default of key pkey; upgrade the operator" in events

        cluster.apply(DEFINITION)
        wait_for("the key", lambda: after_a_pass() == ({"pkey": "0xffff", "subnet": None}, "AsWanted", 2))

        cluster.apply(old)
        wait_for("the rollback", lambda: after_a_pass()[:2] == ({"subnet": None}, "DroppedFields"))
