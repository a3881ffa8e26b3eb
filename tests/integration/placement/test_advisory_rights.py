"""An operator and a person whose ClusterRole lacks the kinds that only improve the choice of a node."""

import json

import pytest
from harness.builders import volumes as v
from harness.cli.health import doctor
from harness.control_plane.operator import (
    ACCOUNT,
    MERGE,
    QUICK_RETRY,
    RBAC,
    Site,
    command,
    eventually,
    install,
    running,
)

from sharing_affinity.kube.kinds import ADVISORY

pytestmark = pytest.mark.integration


def grant(cluster, role, *verbs):
    """Leave a ClusterRole only these verbs on the advisory kinds."""
    path, advisory = f"{RBAC}/clusterroles/{role}", {kind.plural for kind in ADVISORY}
    rules = cluster.request("GET", path)["rules"]
    rules = [{**rule, "verbs": verbs} if advisory & set(rule["resources"]) else rule for rule in rules]
    cluster.request("PATCH", path, {"rules": rules}, content_type=MERGE)


@pytest.mark.parametrize("back_and_forth", [False, pytest.param(True, marks=pytest.mark.long)])
def test_operator_allocates_without_the_right_to_list_storage_classes_and_uses_them_once_granted(
    own_control_plane, back_and_forth
):
    cluster, site = own_control_plane, Site(own_control_plane, "default")
    kubeconfig = install(cluster)
    site.publish(site.node("n1"))
    cluster.apply(v.storage_class())

    def run(name):
        """Create a pod for which there is no volume. Only the StorageClass shows that."""
        cluster.apply(v.claim(name))
        site.run(name, volumes=v.mounts(name))

    def refused(name):
        return "no available PersistentVolume" in str(site.condition_of(name))

    def missing():
        return doctor(cluster.kubeconfig)["wrong"].get("role", "")

    grant(cluster, ACCOUNT, "get")
    with running(kubeconfig, "--fence-settle=0", *QUICK_RETRY) as operator:
        run("blind")
        eventually("the allocation", lambda: site.allocation("blind"))
        assert operator.said("list storageclasses.storage.k8s.io") == 1
        assert operator.get("/readyz")[0] == operator.get("/healthz")[0] == 200
        eventually("the finding", lambda: "list storageclasses.storage.k8s.io" in missing())

        if back_and_forth:
            grant(cluster, ACCOUNT, "list")
            eventually("the list", lambda: operator.said("watch storageclasses.storage.k8s.io"))
            run("listing")
            eventually("the refusal", lambda: refused("listing"))

            grant(cluster, ACCOUNT, "get")
            eventually("the class to be forgotten", lambda: site.allocation("listing"))

        grant(cluster, ACCOUNT, "list", "watch")
        eventually("the finding to end", lambda: not missing())
        run("watching")
        eventually("the refusal", lambda: refused("watching"))

        def explain(caller):
            return json.loads(command(caller, "explain", "pod", "watching", "-o", "json").stdout)

        person = site.caller("person", role="sharing-affinity-admin")
        answer = explain(person)
        assert (answer["node"], answer["unseen"]) == (None, [])
        grant(cluster, "sharing-affinity-admin", "get")
        eventually("fewer rights", lambda: explain(person)["unseen"])
        answer = explain(person)  # the last one may have listed some kinds with the old rights
        assert (answer["node"], answer["reported"]) == (None, True)
        assert "no available PersistentVolume" in answer["message"]
        needed = {kind.kind for kind in ADVISORY} - {"PodGroup", "PriorityClass"}
        assert {entry["kind"] for entry in answer["unseen"]} == needed
