"""Each tool deletes the installation, first in vain while a driver is adopted, and then for good."""

import math
from contextlib import ExitStack, contextmanager

import pytest
from harness.control_plane import deployers, rights
from harness.control_plane.adopted import contend, rule
from harness.control_plane.history import History
from harness.control_plane.operator import ACCOUNT, APPLY, RBAC, SYSTEM, Site, command, eventually, running

from e2e.errors import ApiError
from e2e.product import MANIFESTS

IN_USE = "sharing-affinity-in-use"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
PATHS = {
    rights.POLICY: f"{ADMISSION}/validatingadmissionpolicies",
    rights.POLICY_BINDING: f"{ADMISSION}/validatingadmissionpolicybindings",
    **{
        kind: f"{RBAC}/{kind.lower()}s"
        for kind in ("Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding")
    },
}


def key_of(kind, stored):
    return kind, stored["metadata"].get("namespace", ""), stored["metadata"]["name"]


def existing(cluster):
    return {
        key_of(kind, one) for kind, path in PATHS.items() for one in cluster.request("GET", path)["items"]
    }


@contextmanager
def no_right_outlives_its_policy(cluster, objects):
    """Compare the deletions in the block by their resourceVersions, which are revisions of one etcd."""
    before = existing(cluster)
    with ExitStack() as stack:
        histories = {
            kind: stack.enter_context(History(cluster.kubeconfig, "", path=path))
            for kind, path in PATHS.items()
        }
        yield
        gone, deleted = before - existing(cluster), {}

        def has_seen_all():
            for kind, history in histories.items():
                deleted.update(
                    {key_of(kind, one): at for at, what, one in history.events if what == "DELETED"}
                )
            return deleted.keys() >= gone

        eventually("the deletions to be watched", has_seen_all)

    def end(*keys):
        return min(deleted.get(key, math.inf) if key in before else 0 for key in keys)

    assert {
        f"{right.verb} {right.resource} of {right.account}"
        for right, name in rights.limited(objects)
        if end(right.role, right.binding) > end((rights.POLICY, "", name), (rights.POLICY_BINDING, "", name))
    } == set()


def is_protected(cluster):
    try:
        cluster.request("DELETE", f"/apis/apps/v1/namespaces/{SYSTEM}/deployments/{ACCOUNT}?dryRun=All")
    except ApiError as error:
        return IN_USE in error.message
    return False


def operating(cluster):
    return running(cluster.service_account_kubeconfig(SYSTEM, ACCOUNT), "--fence-settle=0")


def adopt(cluster):
    cluster.kubectl("delete", "validatingwebhookconfigurations", "--all")  # no node runs the webhooks
    site = Site(cluster, "default")
    with operating(cluster):
        contend(site)
        eventually("the adoption to protect the operator", lambda: is_protected(cluster))
    return site


def our_policies(cluster):
    return {key for key in existing(cluster) if "Policy" in key[0] and key[2].startswith("sharing-affinity-")}


@pytest.mark.parametrize(
    "deployer",
    [
        deployers.Kubectl,
        deployers.Helm,
        deployers.ArgoCdOrder,
        deployers.FluxOrder,
        pytest.param(deployers.Flux, marks=pytest.mark.long),
    ],
)
def test_a_tool_removes_the_operator_only_after_the_adoption(own_control_plane, tmp_path, deployer):
    cluster = own_control_plane
    tool = deployer(cluster, tmp_path)
    tool.install()
    site = adopt(cluster)

    with no_right_outlives_its_policy(cluster, tool.objects):
        assert IN_USE in tool.delete()
        # Only kubectl deletes the protection itself, and it does not retry.
        if deployer is not deployers.Kubectl:
            assert (rights.POLICY_BINDING, "", IN_USE) in existing(cluster)
            assert IN_USE in tool.delete()

        assert ACCOUNT in cluster.kubectl("get", "deployments", "--namespace", SYSTEM)
        assert rule(site)
        with operating(cluster):
            site.run("neighbour", "subnet-a")
            site.until_bound("neighbour")
        assert site.allocation("waiter") is None

        site.delete_pods()
        cluster.kubectl("delete", "sharingaffinitydrivers", "--all")
        eventually("the protection to end", lambda: rule(site) is None and not is_protected(cluster))
        assert tool.delete() == ""
        eventually("cleanup", lambda: command(cluster.kubeconfig, "cleanup", "--yes").returncode == 0)

    assert our_policies(cluster) == set()


def test_autoscaling_goes_with_its_right_while_a_driver_is_adopted(own_control_plane, tmp_path):
    cluster, component = own_control_plane, str(MANIFESTS / "components/autoscaling")
    tool = deployers.Kubectl(cluster, tmp_path)
    tool.install()
    adopt(cluster)
    with no_right_outlives_its_policy(cluster, tool.objects):
        cluster.kubectl("delete", "--wait=false", "--ignore-not-found", "-k", component)
    assert is_protected(cluster)


def test_cleanup_keeps_the_policies_while_the_operator_has_a_right(own_control_plane):
    cluster = own_control_plane
    for folder in ("overlays/local", "components/autoscaling"):
        cluster.kubectl(*APPLY, "--force-conflicts", "-k", str(MANIFESTS / folder))
    installed = our_policies(cluster)
    for kind in ("clusterrolebindings", "rolebindings"):
        assert command(cluster.kubeconfig, "cleanup", "--yes").returncode == 0
        assert our_policies(cluster) == installed
        cluster.kubectl(
            "delete", kind, "--all-namespaces", "-l", "app.kubernetes.io/part-of=sharing-affinity"
        )
    assert IN_USE in command(cluster.kubeconfig, "cleanup").stdout
