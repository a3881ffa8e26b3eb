"""``affinity-driver metadata-sidecar`` with the rights that it was released with, beside today's policies."""

import pytest
import yaml
from compatibility import manual
from harness.control_plane import adopted, operator
from harness.control_plane.operator import SUBNET, eventually
from harness.driver.nic import complete, pool_objects

from affinity_driver.cli import main
from e2e.errors import ApiError

READ, WRITE = ["list", "watch"], ["list", "watch", "create", "update"]
RIGHTS = [
    {"apiGroups": ["resource.k8s.io"], "resources": ["resourceslices"], "verbs": READ},
    {"apiGroups": ["resource.k8s.io"], "resources": ["devicetaintrules"], "verbs": WRITE},
    {
        "apiGroups": ["sharingaffinity.dev"],
        "resources": ["sharingaffinityslices"],
        "verbs": [*WRITE, "delete"],
    },
    {"apiGroups": [""], "resources": ["events"], "verbs": ["create"]},
]


@pytest.fixture(scope="module")
def kubeconfig(control_plane):
    return operator.install(control_plane)


@pytest.fixture
def node(site):
    name = site.node("n1")
    site.publish(name, extractors=None, fenced=False)
    return name


@pytest.fixture
def command(site, root, kubeconfig):
    (root / "keys.yaml").write_text(yaml.dump({"sharingAffinity": [SUBNET]}, explicit_start=True))
    account = site.caller("sidecar", rules=RIGHTS)
    flags = [f"--extractors={root}/keys.yaml", f"--kubeconfig={account}", "--fence-settle=1"]
    return ["metadata-sidecar", f"--driver={site.driver}", *flags]


def withdraw(site, command):
    return main([*command, "--withdraw", f"--kubeconfig={site.cluster.kubeconfig}"])


def metadata(site, node):
    return pool_objects(site.cluster, node, site.driver)[1]


def is_protected(site):
    try:
        site.cluster.request("DELETE", f"{adopted.RULES}/sharing-affinity-{site.driver}?dryRun=All")
    except ApiError as error:
        return "unprotected" in str(error)
    return False


def test_fence_follow_and_withdraw(site, node, command, start):
    selects_nothing = {"metadata": {"name": site.driver}, "spec": {"taint": operator.FENCE}}
    site.create_cluster(adopted.RULES, selects_nothing)
    sidecar = start(*command, "--all-nodes")
    generation = complete(site.cluster, node, site.driver)
    eventually("the pool", generation)
    assert adopted.rule(site)["spec"]["deviceSelector"] == {"driver": site.driver}
    site.publish(node, extractors=None, fenced=False)
    eventually("the next generation", lambda: generation() == 2)
    sidecar.terminate()
    assert sidecar.wait(120) == 0
    assert [item["spec"]["sharingAffinity"] for item in metadata(site, node)] == [[SUBNET]]

    eventually("the policy", lambda: is_protected(site))
    assert main([*command, "--withdraw"]) == 3  # its own account may not delete rules
    assert is_protected(site)
    assert withdraw(site, command) == 0
    assert (adopted.rule(site), metadata(site, node)) == (None, [])


def test_an_affinity_driver_without_a_rule_is_refused(site, node, command, start):
    site.declare(SUBNET)
    assert start(*command, f"--kubeconfig={site.cluster.kubeconfig}", NODE_NAME=node).wait(120) == 2
    assert (adopted.rule(site), metadata(site, node)) == (None, [])


def test_move_to_an_affinity_driver(site, node, command, start, kubeconfig, root, capfd):
    sidecar = start(*command, NODE_NAME=node)
    patient = ("--lease-duration=60", "--renew-deadline=40")
    with operator.running(kubeconfig, "--fence-settle=1", "--cool-down=1", *patient):
        eventually("the pool", complete(site.cluster, node, site.driver))
        for subnet in "ab":
            site.run(subnet, subnet)
            site.until_bound(subnet)
        site.run("waiter", "c")
        eventually("the refusal", lambda: site.condition_of("waiter"))
        before = adopted.rule(site)
        sidecar.terminate()
        sidecar.wait(120)
        try:
            (script,) = manual.steps("Replace a metadata-sidecar")
            manual.run(site.cluster, script, DRIVER=site.driver, FILE=str(root / "keys.yaml"))
            site.run("joiner", "b")
            site.until_bound("joiner")
            assert site.allocation("joiner") == site.allocation("b") != site.allocation("a")
            assert site.allocation("waiter") is None

            eventually("the rule's owner", lambda: adopted.rule(site)["metadata"]["ownerReferences"])
            assert start(*command, NODE_NAME=node).wait(120) == 2
            assert "has a SharingAffinityDriver" in capfd.readouterr().err
            assert withdraw(site, command) == 2
            after = adopted.rule(site)
            assert (after["metadata"]["uid"], after["spec"]) == (before["metadata"]["uid"], before["spec"])
            assert metadata(site, node) == []
        finally:
            site.cluster.kubectl("delete", "--ignore-not-found", "sharingaffinitydriver", site.driver)
